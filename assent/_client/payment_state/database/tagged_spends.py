"""The index of the spends that were requested for each payment's tag, by this copy of the client or by a later one."""

from __future__ import annotations

from collections.abc import Iterable
from sqlite3 import Connection

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.changes.tags import MAX_EARLIER
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.tags import SpendShown

__all__ = [
    "TAG_TABLES",
    "can_be_mined",
    "earlier_spends",
    "index_shown",
    "index_tagged",
    "note_missed",
    "shown_for",
    "unrecorded_shown",
]

TAG_TABLES = """
CREATE TABLE IF NOT EXISTS tagged_spend (tag BLOB, txid BLOB, height INTEGER, is_shown INTEGER,
    PRIMARY KEY (tag, txid)) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS shown_spend (payment BLOB, txid BLOB, body BLOB, is_recorded INTEGER,
    PRIMARY KEY (payment, txid)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS shown_unrecorded ON shown_spend (txid) WHERE NOT is_recorded;
"""
"""`is_recorded` is set once a `missed-spend` record holds the payment for which a node has shown the spend."""


def index_tagged(db: Connection, tags: Iterable[bytes], psbt_hash: bytes, height: int) -> None:
    """Store that the attempt with this PSBT was requested with these tags."""
    for (txid,) in db.execute(
        "SELECT txid FROM payment_attempt WHERE psbt_hash = ?", (psbt_hash,)
    ).fetchall():
        db.executemany("REPLACE INTO tagged_spend VALUES (?, ?, ?, 0)", ((tag, txid, height) for tag in tags))


def index_shown(db: Connection, entry: SpendShown, body: bytes, height: int) -> None:
    """Store a spend that a node has shown. Unless the log has its request, the refused payment must be held."""
    own = "SELECT 1 FROM tagged_spend WHERE tag = ? AND txid = ? AND NOT is_shown"
    lost = [tag for tag in entry.tags if not db.execute(own, (tag, entry.txid)).fetchone()]
    db.executemany(
        "REPLACE INTO tagged_spend VALUES (?, ?, ?, 1)", ((tag, entry.txid, height) for tag in lost)
    )
    if lost:
        db.execute(
            "INSERT OR IGNORE INTO shown_spend SELECT a.payment, ?, ?, 0"
            " FROM payment_request r CROSS JOIN payment_attempt a USING (psbt_hash) WHERE r.id = ?",
            (entry.txid, body, entry.refused),
        )


def note_missed(db: Connection, txid: bytes, payment_ids: Iterable[bytes]) -> None:
    """Store that a record holds these payments because of a spend."""
    statement = "UPDATE shown_spend SET is_recorded = 1 WHERE payment = ? AND txid = ?"
    db.executemany(statement, ((payment_id, txid) for payment_id in payment_ids))


def unrecorded_shown(book: WalletDb) -> list[tuple[bytes, SpendShown]]:
    """Return the shown spends that hold nothing yet, each after the id of the payment that was refused for it."""
    rows = book.rows("SELECT payment, body FROM shown_spend WHERE NOT is_recorded")
    return [(payment_id, decode(body, SpendShown)) for payment_id, body in rows]


def shown_for(book: WalletDb, payment_id: bytes) -> list[SpendShown]:
    """Return the spends that nodes have shown for a payment, or for the batches that this one replaces."""
    query = """
    WITH RECURSIVE line (id) AS (
        SELECT ? UNION SELECT p.replaces FROM line CROSS JOIN payment_record p USING (id)
        WHERE EXISTS (SELECT 1 FROM batch_member WHERE batch = p.id))
    SELECT body FROM line CROSS JOIN shown_spend ON payment = id
    """
    return [decode(body, SpendShown) for (body,) in book.rows(query, payment_id)]


def earlier_spends(book: WalletDb, payment_id: bytes, tags: Iterable[bytes]) -> tuple[bytes, ...]:
    """Return the txids of the newest spends that were requested with any of a payment's tags.

    To name a spend that a node has shown is to pay in spite of it, so those count only once the owner has decided.
    """
    is_held = "SELECT 1 FROM payment_doubt WHERE payment = ? UNION ALL SELECT 1 FROM shown_spend WHERE NOT is_recorded"
    with_shown = not book.rows(is_held, payment_id)
    query = "SELECT height, txid FROM tagged_spend WHERE tag = ? AND (? OR NOT is_shown)"
    rows = sorted({row for tag in tags for row in book.rows(query, tag, with_shown)}, reverse=True)
    return tuple(dict.fromkeys(txid for _, txid in rows))[:MAX_EARLIER]


def can_be_mined(book: WalletDb, spend: SpendShown, depth: int) -> bool:
    """Return False if another transaction with `depth` confirmations has spent one of its coins."""
    query = (
        "SELECT 1 FROM spend s CROSS JOIN tx t ON t.txid = s.by"
        " WHERE s.txid = ? AND s.vout = ? AND s.by <> ? AND t.height <= ?"
    )
    return not any(book.rows(query, *coin, spend.txid, book.height + 1 - depth) for coin in spend.inputs)
