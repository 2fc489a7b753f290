"""What `assent start` and `assent join` share: the device that is made or gone on with, and how they end."""

from __future__ import annotations

import fcntl
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import click
from msgspec.structs import replace

from assent._device.datadir import kdf_cost, unused_datadir
from assent._device.joining.device import Device, clear_half_made
from assent._device.joining.finish import Made
from assent._device.joining.progress import PROGRESS_VERSION, Invited, Progress, keep, kept
from assent.cli.call import Call
from assent.cli.joining.seed_phrase import written_down
from cluster.errors import StateError, UsageError
from cluster.joining.plan import could_be_words
from cluster.keys.seed import Seed
from cluster.process.config import BESIDE, read_config
from cluster.roster.roster import NAME
from cluster.storage.datadir import DataDir

__all__ = [
    "alone",
    "asked_name",
    "device_here",
    "device_name",
    "give_address",
    "need_terminal",
    "on_paper",
    "place_here",
]


def need_terminal() -> None:
    """UsageError where nobody could compare words."""
    if not sys.stdin.isatty():
        raise UsageError(
            "this command asks a person at a terminal; scripts use the single commands (assent pages the-long-way)"
        )
    if not sys.stderr.isatty():
        raise UsageError(
            "this command shows the 24 words, which no file may hold: let it write to the terminal alone (no `2>`)"
        )


def place_here(call: Call, network: str) -> DataDir:
    """Where the new device lives, or the one with which an interrupted command goes on; StateError if it is taken."""
    datadir = DataDir.locate(call.datadir, network)
    if kept(datadir, "node", Progress) is None:
        for taken in (datadir, *map(datadir.beside, BESIDE)):
            if taken.config_file.exists():
                known = read_config(taken)
                raise StateError(
                    f"{taken.path}: here is {known.role} {known.name} already, and nothing was changed; "
                    "--datadir names another place for a new device"
                )
        unused_datadir(call.datadir, network)
    return datadir


@contextmanager
def alone(datadir: DataDir, command: str) -> Iterator[None]:
    """Keep any second `start` or `join` of this device out, at once or later: it would write over what this one began.

    Raises:
        StateError: one goes on now, or the other of the two was interrupted here.
    """
    made = [one for one in (datadir.path, datadir.root) if not one.exists()]
    try:
        for directory in (datadir.root, datadir.path):
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(datadir.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise StateError(f"{datadir.path}: cannot be made ({(error.strerror or '').lower()})") from None
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            raise StateError(
                f"{datadir.path}: `assent start` or `assent join` goes on here already"
            ) from None
        _check_command(datadir, command)
        yield
    finally:
        os.close(descriptor)
        with suppress(OSError):  # something came of it
            for directory in made:
                directory.rmdir()


def _check_command(datadir: DataDir, command: str) -> None:
    progress = kept(datadir, "node", Progress)
    has_begun = kept(datadir.beside("coordinator"), "coordinator", Invited) is not None
    other = "join" if command == "start" else "start"
    if progress is not None and (has_begun if other == "start" else progress.invitation and not has_begun):
        raise StateError(
            f"{datadir.path}: `assent {other}` was interrupted here, and goes on when it is given again; "
            "--datadir names another place for a new device"
        )


def device_name(datadir: DataDir, proposed: str, most: int = 31) -> str:
    """What the device is called: as it was made, or as its owner says now."""
    return read_config(datadir).name if datadir.seed_file.exists() else asked_name(proposed, most)


def asked_name(proposed: str, most: int = 31) -> str:
    """The name that the owner types; UsageError for one that no device may have."""
    name: str = click.prompt("What is this device called", default=proposed, err=True)
    if not NAME.fullmatch(name) or len(name) > most:
        raise UsageError(f"a name is a-z, 0-9 and -, starts with a letter or digit, at most {most}")
    if could_be_words(name):
        raise UsageError(
            f"{name} could be taken for the two words that a screen shows: take a name of one word"
        )
    return name


def device_here(
    call: Call, datadir: DataDir, role: str, name: str, kdf_memory: int | None, roles: tuple[str, ...] = ()
) -> tuple[Device, Progress]:
    """The device with its seed unlocked, made now if it is new."""
    cost, progress = kdf_cost(kdf_memory), kept(datadir, role, Progress)
    if progress is not None and datadir.seed_file.exists():
        passphrase, seed = call.open_seed(datadir)
        device = Device(datadir, read_config(datadir).role, name, seed, passphrase, cost)
    else:
        if progress is not None and progress.on_paper:
            raise StateError(
                f"{datadir.seed_file}: is missing: restore it from its seed phrase, or make this device again "
                "with `assent recover`; --datadir names another place for a new device"
            )
        passphrase = call.passphrase.read("A passphrase for this device", confirm=True)
        if progress is not None:
            clear_half_made(datadir)
        datadir.create()
        progress = Progress(PROGRESS_VERSION)
        keep(datadir, role, progress)  # first, so that what an interruption leaves is known for what it is
        device = Device(datadir, role, name, Seed(os.urandom(32)), passphrase, cost)
        device.make(roles=roles)
    return device, progress


def on_paper(call: Call, device: Device, progress: Progress) -> Progress:
    """The sheet, shown until two of its words were typed back."""
    if not progress.on_paper:
        written_down(call, device.name, device.seed)
        progress = replace(progress, on_paper=True)
        keep(device.datadir, device.role, progress)
    return progress


def give_address(call: Call, device: Device, made: Made) -> None:
    """The end: the first address, and what is left to do."""
    call.output.talk(
        f"\nThe wallet {made.wallet} is ready. This device goes on in the background; after a restart: `assent run`."
        f"\nKeep a copy of {made.backup}\noutside of all devices, best with one of the papers: it is not secret, but "
        "private.\n\nIts first address. Send money there once every one of these devices shows the same:\n"
    )
    facts = {
        "wallet": made.wallet,
        "network": device.datadir.network,
        "name": device.name,
        "address": made.address,
        "backup": str(made.backup),
        "datadir": str(device.datadir.path),
    }
    call.output.give(facts, made.address)
