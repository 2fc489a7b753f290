"""Compares a channel wallet's records with what the client's state store has confirmed."""

from __future__ import annotations

from assent._client.keeping import is_kept, keep, must_keep
from assent._client.payment_state.ledger import Ledger
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import read

__all__ = ["has_store", "indexed_height", "is_kept_to", "keep_ledger", "never_confirmed"]


def has_store(ledger: Ledger) -> bool:
    """Return True if the wallet's client has a state store."""
    return ledger.party is not None and must_keep(ledger.party.datadir)


def indexed_height(ledger: Ledger) -> int:
    """Return a height of the log that covers everything read from the index before this call."""
    return next((height for (height,) in ledger.book.rows("SELECT height FROM payment_log")), 0)


def is_kept_to(ledger: Ledger, height: int) -> bool:
    """Return `is_kept` for the wallet's client. This never waits."""
    return ledger.party is None or is_kept(ledger.party.datadir, height)


def keep_ledger(ledger: Ledger, *, fresh: bool = False) -> None:
    """Wait as `keep` does, also for the records that other processes have indexed."""
    if ledger.party is not None and has_store(ledger):
        ledger.party.enter()
        keep(ledger.party, fresh=fresh)


def never_confirmed(ledger: Ledger, kind: str) -> list[Body]:
    """Return the records of a kind that the store has confirmed to no process here. This needs no keys or network."""
    if ledger.party is None or not has_store(ledger):
        return []
    from cluster.io.state_store.mark_file import marked_height

    with ledger.locked():
        log = ledger.party.store
        records = log.read(min(marked_height(ledger.party.datadir.path), log.height))
        return [read(record) for record in records if record.kind == kind]
