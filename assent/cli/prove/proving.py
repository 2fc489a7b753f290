"""The forms of `assent prove` that ask the nodes."""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import NamedTemporaryFile

from msgspec.structs import asdict

from assent._client.datadir.records import wallet_of
from assent._client.parsing.values import duration_s
from assent._client.proofs.address import find_address, prove_address, withdraw_address
from assent._client.proofs.asking import Asking
from assent._client.proofs.events import counted
from assent._client.proofs.refusals import check_text, outer_space
from assent._client.proofs.reserves import check_challenge, prove_reserves, withdraw_reserves
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.cli.common.call import Call
from assent.cli.common.client import as_client
from assent.cli.common.psbt_files import need_free
from assent.cli.money.paying import is_started_by_hand
from assent.cli.open_proofs import print_withdrawn
from assent.events import Level
from cluster.admin.dates import local_date
from cluster.admin.signing.proof_shown import text_rows
from cluster.errors import UsageError, Waiting, one_line
from cluster.io.presence import exists, is_file
from cluster.io.storage.files import write_private
from cluster.process.party import Party

__all__ = ["address", "asking_of", "reserves", "withdraw"]

_INTERRUPTED = "run the same command again to resume, or add --withdraw to end the request"


def asking_of(timeout: str, expires: str, out: Path | None, *, bare: bool, again: bool) -> Asking:
    """Parse the options of a request. Raise UsageError if no file can be created at `out`."""
    timeout_s, life_s = duration_s(timeout, "--timeout"), duration_s(expires, "--expires")
    if out is not None:
        _check_writable(out)
    # A script that polls must see a refusal, or it would have people asked again after each one.
    renews = again or is_started_by_hand()
    # The file may exist if it holds this very proof, which is known only once no node has to be asked.
    return Asking(timeout_s, life_s, bare, again, before_asking=partial(need_free, out), renews=renews)


def address(call: Call, wallet: str, address: str, text: str, out: Path | None, asking: Asking) -> None:
    """Prove one address, and print its signature."""
    check_text(text)

    def check_address(party: Party) -> None:
        find_address(party, wallet, address)
        _show(call, "text", text)

    with as_client(call, before_unlock=check_address) as client, _waiting(call):
        proven = prove_address(client, wallet, address, text, asking)
    if out is not None:
        _write(out, proven.file())
        call.output.talk(f"proof: {one_line(str(out))}")
    call.output.give({**asdict(proven), "file": out and str(out)}, proven.signature)


def reserves(call: Call, wallet_name: str, challenge: str, out: Path, asking: Asking) -> None:
    """Prove the reserves, and write the proof to `out`."""
    check_challenge(challenge)
    with (
        as_client(call, before_unlock=lambda party: _show(call, "challenge", challenge)) as client,
        _opened(client, wallet_name) as wallet,
        _waiting(call),
    ):
        proven = prove_reserves(client, wallet, challenge, asking)
    _write(out, proven.content.encode())
    call.output.talk(
        f"proven: {proven.total_sats:_}sat on {counted(proven.addresses, 'address', 'addresses')} at block "
        f"{proven.height:,} of {local_date(proven.block_time_s * 1000)}",
        Level.APPROVAL,
    )
    facts = {name: value for name, value in asdict(proven).items() if name != "content"}
    call.output.give({**facts, "file": str(out)}, str(out))


def withdraw(call: Call, wallet_name: str, address: str | None, text: str) -> None:
    """Withdraw the proof of an address, or without `address` that of the reserves."""
    with as_client(call) as client:
        if address is not None:
            withdrawn = withdraw_address(client, wallet_name, address, text)
        else:
            with _opened(client, wallet_name) as wallet:
                withdrawn = withdraw_reserves(client, wallet, text)
    print_withdrawn(call, withdrawn)


def _show(call: Call, what: str, text: str) -> None:
    call.output.talk(f"the {what}, exactly as in the quotes:")
    print(*text_rows(text), sep="\n", file=sys.stderr)  # `talk` would rewrite amounts in the text
    if space := outer_space(text):
        call.output.talk(
            f"the {what} has {space}, which is signed too; if that is a mistake, press Ctrl-C", Level.WARNING
        )


@contextmanager
def _waiting(call: Call) -> Iterator[None]:
    """End a wait with a short line, since the progress lines above it have said who must act."""
    call.output.interruption_advice = _INTERRUPTED
    try:
        yield
    except Waiting as waiting:
        if waiting.code != "awaiting-approval":
            raise
        short = Waiting(f"the proof is not signed yet; {_INTERRUPTED}", code=waiting.code)
        short.facts.update(waiting.facts, waits_for=str(waiting))
        raise short from None


@contextmanager
def _opened(client: ClientSession, wallet_name: str) -> Iterator[SyncedWallet]:
    known = KnownWallet.of(wallet_of(client.book, wallet_name))
    with open_wallet(client.progress, client.party.datadir, known, client.party) as wallet:
        yield wallet


def _check_writable(out: Path) -> None:
    try:
        if os.path.lexists(out) and not is_file(out):
            raise FileExistsError(errno.EEXIST, "it exists, and is not a file")
        if not exists(out):
            NamedTemporaryFile(dir=out.parent, prefix=f".{out.name}.new").close()
    except OSError as error:
        raise UsageError(
            f"{out}: cannot be written ({(error.strerror or '').lower()}); choose another file with --out",
            code="write-failed",
        ) from None


def _write(out: Path, content: bytes) -> None:
    need_free(out, content)
    if not exists(out):
        write_private(out, content, replace=False)
