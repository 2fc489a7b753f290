"""The options that commands share, and the `Call` that gives a command its data directory and passphrase."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from functools import partial, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from msgspec import Struct, field

from assent._device.directory.locating import NETWORKS, find_datadir
from assent.cli.common.output import Output
from assent.events import Level
from cluster.errors import ClusterError, UsageError, WrongPassphrase
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private
from cluster.process.hardening import conceal_process

if TYPE_CHECKING:
    from cluster.protocol.keys.seed import Seed

__all__ = ["NETWORKS", "Call", "PassphraseSource", "common", "passphrase_options", "person_rescue"]

MAX_PASSPHRASE_BYTES = 4096
TRIES = 3

_EASY_TO_GUESS = (
    "This passphrase is very easy to guess, and whoever copies this disk can try without limit. "
    "It is accepted; change it with `assent passphrase`, to five or more random words."
)


class PassphraseSource(Struct, frozen=True):
    """The source of the passphrase: a file, an inherited file descriptor, or a prompt at the terminal."""

    file: Path | None = None
    descriptor: int | None = None
    kept: list[bytes] = field(default_factory=list)
    """The passphrase, once `Call.keep_passphrase` has verified it."""

    def __repr__(self) -> str:
        return "PassphraseSource(...)"

    @property
    def asks(self) -> bool:
        """True if the passphrase will be prompted for."""
        return self.file is None and self.descriptor is None

    def read(self, prompt: str = "Passphrase", *, confirm: bool = False) -> bytes:
        """Read or prompt for the passphrase. Raise UsageError if that is impossible."""
        if self.kept and not confirm:
            return self.kept[0]
        if self.file is not None:
            return _normalised(read_private(self.file, max_bytes=MAX_PASSPHRASE_BYTES))
        if self.descriptor is not None:
            return _normalised(_read_descriptor(self.descriptor))
        if not sys.stdin.isatty():
            raise UsageError(
                "cannot prompt for the passphrase without a terminal; use --passphrase-file or --passphrase-fd",
                code="passphrase-required",
            )
        from cluster.protocol.keys.sealed import passphrase_bytes

        text = click.prompt(prompt, hide_input=True, confirmation_prompt=confirm, err=True)
        return passphrase_bytes(text)


def _normalised(data: bytes) -> bytes:
    """Return the passphrase as if it had been typed: without the final newline that editors add."""
    from cluster.protocol.keys.sealed import passphrase_bytes

    try:
        text = data.decode()
    except UnicodeDecodeError:
        raise UsageError("the passphrase is not valid UTF-8; save it as UTF-8 text") from None
    return passphrase_bytes(text.removesuffix("\n").removesuffix("\r"))


def _read_descriptor(descriptor: int) -> bytes:
    try:
        data = b""
        while len(data) <= MAX_PASSPHRASE_BYTES:
            piece = os.read(descriptor, MAX_PASSPHRASE_BYTES + 1 - len(data))
            if not piece:
                return data
            data += piece
    except OSError as error:
        reason = (error.strerror or "").lower()
        raise UsageError(f"--passphrase-fd {descriptor}: cannot read the passphrase ({reason})") from None
    raise UsageError(
        f"--passphrase-fd {descriptor}: the passphrase is longer than {MAX_PASSPHRASE_BYTES} bytes"
    )


class Call(Struct, frozen=True):
    """The context passed to a command: where to print, and the chosen data directory, network and passphrase source."""

    output: Output
    datadir: Path | None
    network: str | None
    passphrase: PassphraseSource = field(default_factory=PassphraseSource)

    def locate(self, role: str = "", *, may_be_pending: bool = False) -> DataDir:
        """Return the data directory that `--datadir` and `--network` select.

        A device may keep separate directories for its client and its coordinator. Pass `client` or
        `coordinator` as `role` to get that directory if it exists.

        Unless it `may_be_pending`, a newcomer's device first becomes a member, or raises Waiting if it cannot yet.
        """
        datadir = find_datadir(self.datadir, self.network, role)
        if role == "client" and exists(datadir.store_role_file):
            from assent.cli.common.at_standby import acting_party

            datadir = acting_party(self.datadir, datadir)
        if role == "client" and exists(datadir.control_socket):
            from cluster.process.control_socket import check_release

            check_release(datadir.control_socket)  # a wallet service shares the client's files
        if not may_be_pending and exists(datadir.pending_file):
            from assent._device.newcomers.pending import require_member

            require_member(datadir, self.keep_passphrase, self.output.report)
        return datadir

    def locate_running(self, *, may_be_pending: bool = False) -> DataDir:
        """Like `locate`, but accept a newer release's directory while a process runs on it. Write nothing there."""
        from cluster.process.control_socket import process_at

        datadir = find_datadir(self.datadir, self.network, any_release=True)
        parties = (datadir, datadir.beside("coordinator"), datadir.beside("client"))
        if not datadir.is_readable() and any(process_at(party.control_socket) for party in parties):
            return datadir
        return self.locate(may_be_pending=may_be_pending)

    def keep_passphrase(self, datadir: DataDir) -> Seed:
        """Like `unlock`, but the rest of this command does not read the passphrase again."""
        passphrase, seed = self.open_seed(datadir)
        self.passphrase.kept[:] = [passphrase]
        return seed

    def locate_if_any(self, role: str = "") -> DataDir | None:
        """Return the selected data directory, or None if `--datadir` was omitted and no default directory exists."""
        networks = NETWORKS if self.network is None else (self.network,)
        if self.datadir is None and not any(exists(DataDir.locate(None, name).path) for name in networks):
            return None
        return self.locate(role)

    def new_passphrase(self, prompt: str = "New passphrase", source: PassphraseSource | None = None) -> bytes:
        """Read a new passphrase, twice at a prompt, and warn if it is very weak."""
        passphrase = (source or self.passphrase).read(prompt, confirm=True)
        if sys.stderr.isatty():  # a log must not tell a thief which disk is worth the effort
            from assent._device.keys.weak_passphrase import is_very_weak

            if is_very_weak(passphrase):
                self.output.talk(_EASY_TO_GUESS, Level.WARNING)
        return passphrase

    def unlock(self, datadir: DataDir) -> Seed:
        """Read the passphrase and return the decrypted seed. At a terminal, the user gets three tries."""
        return self.open_seed(datadir)[1]

    def open_seed(self, datadir: DataDir) -> tuple[bytes, Seed]:
        """Return the passphrase and the decrypted seed, for a command whose subprocesses need the passphrase."""
        from cluster.process.party import unseal_seed

        tried = 1
        while True:
            try:
                passphrase = self.passphrase.read()
                return passphrase, _shared_with_store(datadir, unseal_seed(datadir, passphrase))
            except WrongPassphrase as wrong:
                if not self.passphrase.asks or tried == TRIES:
                    raise
                self.output.talk(f"{wrong}; try again in {tried} s", Level.WARNING)
                time.sleep(tried)
                tried += 1


def _shared_with_store(datadir: DataDir, seed: Seed) -> Seed:
    """Let the command write to a client's state store, also after it has wiped `seed`."""
    if exists(datadir.store_role_file):
        from assent._client.keeping import unlock_store

        unlock_store(datadir, seed.copy().keys(datadir.network))
    return seed


def _store_of(call: Call) -> AbstractContextManager[None]:
    if click.get_current_context().info_name == "run":  # a node must load no client code
        return nullcontext()
    try:
        datadir = find_datadir(call.datadir, call.network, "client")
        if not exists(datadir.store_role_file):
            return nullcontext()
    except (ClusterError, OSError):  # the command needs no data directory, or reports this itself
        return nullcontext()
    from assent.cli.common.at_standby import acting_party
    from assent.cli.common.stored_client import using_store

    if acting_party(call.datadir, datadir) is not datadir:
        return nullcontext()
    asks = call.passphrase.asks
    unlock = partial(call.unlock if asks else call.keep_passphrase, datadir)
    return using_store(datadir, unlock, call.output.report, asks=asks)


def common(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options that all commands share, and pass the command a `Call` as its first argument."""

    @wraps(command)
    def wrapped(**options: Any) -> None:
        output = click.get_current_context().find_object(Output)
        assert output is not None  # `run` passes one to the root group
        output.as_json = options.pop("as_json")
        output.verbose = options.pop("verbose")
        options.pop("debug")  # `run` reads it from the arguments, so that it also covers earlier failures
        if "passphrase_file" in options:
            conceal_process()
        source = PassphraseSource(options.pop("passphrase_file", None), options.pop("passphrase_fd", None))
        call = Call(output, options.pop("datadir"), options.pop("network"), source)
        with _store_of(call):
            command(call, **options)

    return _with_last_options(
        wrapped,
        click.Option(
            ["--datadir"],
            type=click.Path(path_type=Path),
            help="Data directory (default: $XDG_DATA_HOME/assent or ~/.local/share/assent).",
        ),
        click.Option(
            ["--network"],
            type=click.Choice(NETWORKS, case_sensitive=False),
            help=(
                "Bitcoin network to use. After set-up, this is needed only if the data directory has data for "
                "several networks."
            ),
        ),
        click.Option(["--json", "as_json"], is_flag=True, help="Print one JSON object on stdout."),
        click.Option(["--verbose", "-v"], is_flag=True, help="Print details of the progress."),
        click.Option(["--debug"], is_flag=True, help="Print a traceback after an internal error."),
    )


def passphrase_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options that supply the passphrase. Without them the command prompts for it."""
    return _with_last_options(
        command,
        click.Option(
            ["--passphrase-file"],
            type=click.Path(path_type=Path),
            help="Read the passphrase from this file, which must have mode 600.",
        ),
        click.Option(
            ["--passphrase-fd"], type=click.IntRange(0), help="Read the passphrase from this file descriptor."
        ),
    )


def _with_last_options(command: Callable[..., None], *options: click.Option) -> Callable[..., None]:
    """Add `options` to a command so that `--help` lists them last.

    click stores options in reverse order, so they go to the front of its list.
    """
    parameters = [*reversed(options), *getattr(command, "__click_params__", ())]
    command.__click_params__ = parameters  # type: ignore[attr-defined]
    return command


def person_rescue(command: Callable[..., None]) -> Callable[..., None]:
    """Add the `--rescue` option, for approving an emergency sweep when no coordinator is available."""
    return click.option(
        "--rescue",
        "gatherer",
        default="",
        help=(
            "For an approver's device only. Connect directly to the device that runs `assent rescue --listen` "
            "(an emergency sweep). Give its roster name and address as NAME=tcp://HOST:PORT."
        ),
    )(command)
