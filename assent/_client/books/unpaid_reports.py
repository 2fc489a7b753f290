"""Lets a lookup or an export say that something was not paid only after a fresh answer of the state store."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager

from assent._client.keeping import NotKept, keep_all, must_keep
from assent._client.syncing.state import SyncedWallet
from assent._client.takeover.starting import prepare
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir

__all__ = ["confirmed_export", "confirming_absence"]


@contextmanager
def confirming_absence(datadir: DataDir) -> Iterator[None]:
    """Replace the block's `unknown-payment` with NotKept, unless this is the writer. Open the client inside it."""
    try:
        yield
    except UsageError as error:
        if error.code == "unknown-payment":
            try:
                _confirm(datadir, "this computer knows no such payment, but another writer might")
            except NotKept as pending:
                if pending.code == "log-replaced":
                    prepare(datadir)  # so that the next try has the store's log
                raise
        raise


def confirmed_export(wallet: SyncedWallet, lines: Generator[str]) -> Generator[str]:
    """Yield the `csv_lines` of an export with unpaid payments, or raise NotKept before the first."""
    with closing(lines):
        header = next(lines)  # this takes the snapshot
        if (party := wallet.ledger.party) is not None and must_keep(party.datadir):
            party.leave()
            _confirm(party.datadir, "the books can now be exported only without the unpaid payments")
        yield header
        yield from lines


def _confirm(datadir: DataDir, consequence: str) -> None:
    try:
        keep_all(datadir, fresh=True)
    except NotKept as error:
        raise NotKept(f"{consequence}: {error}", code=error.code) from None
