"""An index of who signed each request, so that the books need not hold the client's lock to read the record log."""

from __future__ import annotations

import sys

from assent._client.datadir.records import reading_records
from assent._client.payment_state.ledger import Ledger
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import Party
from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.charter_summary import participant_names

__all__ = ["index_signers", "signer_names", "signers_of"]

_TABLES = """
CREATE TABLE IF NOT EXISTS signer_log (only INTEGER PRIMARY KEY CHECK (only = 1), height INTEGER, hash BLOB) STRICT;
CREATE TABLE IF NOT EXISTS request_signer
    (request BLOB, participant INTEGER, PRIMARY KEY (request, participant)) STRICT, WITHOUT ROWID;
"""

_SIGNERS = """
SELECT s.request, s.participant FROM payment_attempt a CROSS JOIN payment_request r USING (psbt_hash)
    CROSS JOIN request_signer s ON s.request = r.id WHERE a.txid = ? ORDER BY r.height, s.participant
"""

_PAGE = 2_000
"""The most records that are read while the client's lock is held."""


def index_signers(ledger: Ledger, most_pages: int = sys.maxsize) -> bool:
    """Index the signatures that the record log has gained, and return False if `most_pages` did not hold them all.

    Call this outside `reading` and `writing`.
    """
    ledger.book.lay_out(_TABLES)
    party = ledger.party
    return party is None or any(_index_page(ledger, party) for _ in range(most_pages))


def signers_of(book: WalletDb, txid: bytes) -> list[int]:
    """Return the participant indexes of those who signed an attempt, or nothing if this client did not ask them."""
    rows = book.rows(_SIGNERS, txid)
    return [participant for request, participant in rows if request == rows[0][0]]


def signer_names(first: Charter, roster: Roster, roster_store: RosterStore | None) -> dict[int, str]:
    """Return the name for each participant index of the wallet with this first charter.

    A signature does not say which share epoch made it, so an index that has had two names is left out.
    """
    chain = None if roster_store is None else chain_of(roster_store.history, first)
    if chain is None or not chain.links:
        return dict(enumerate(participant_names(first, roster)))
    names: dict[int, set[str]] = {}
    for epoch in chain.epochs.values():
        for index, node in enumerate(epoch.target.nodes):
            names.setdefault(index, set()).add(node.name)
    return {index: found.pop() for index, found in names.items() if len(found) == 1}


def _index_page(ledger: Ledger, party: Party) -> bool:
    """Index some records, and return True if they were the last. Start again if the log is another one."""
    indexed = next((Head(*row) for row in ledger.book.rows("SELECT height, hash FROM signer_log")), Head())
    with ledger.locked():
        store = party.store
        if indexed == store.head:
            return True
        is_ours = indexed.height <= store.height and store.hash_at(indexed.height) == indexed.hash
        first = indexed.height if is_ours else 0
        end = min(first + _PAGE, store.height)
        store.verify(first, end)
        page = [record for record, _ in store.placed(first, end) if record.wallet_id == ledger.wallet_id]
        reached, is_last = store.hash_at(end), end == store.height
    with reading_records(party), ledger.book.writing() as db:
        db.executemany("INSERT OR IGNORE INTO request_signer VALUES (?, ?)", _signer_rows(page))
        db.execute("REPLACE INTO signer_log VALUES (1, ?, ?)", (end, reached))
    return is_last


def _signer_rows(records: list[Record]) -> list[tuple[bytes, int]]:
    entries = (read(record) for record in records if record.kind == "final")
    return [(e.request_id, signer) for e in entries if isinstance(e, FinalRecord) for signer in e.signers]
