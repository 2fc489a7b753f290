"""An append-only, numbered log of wallet events, from which readers resume with a cursor."""

from __future__ import annotations

import json
from collections.abc import Iterator
from sqlite3 import Connection

from cluster.io.walletdb.database import WalletDb

_TABLES = """
CREATE TABLE IF NOT EXISTS event (number INTEGER PRIMARY KEY AUTOINCREMENT, depth INTEGER, facts TEXT) STRICT;
CREATE INDEX IF NOT EXISTS event_depth ON event (depth, number);
CREATE TABLE IF NOT EXISTS told (depth INTEGER, txid BLOB, PRIMARY KEY (depth, txid)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS told_txid ON told (txid);
CREATE TABLE IF NOT EXISTS told_without (depth INTEGER, txid BLOB, vout INTEGER) STRICT;
CREATE TRIGGER IF NOT EXISTS late_coin AFTER INSERT ON coin
    WHEN NEW.branch = 0 AND EXISTS (SELECT 1 FROM tx WHERE txid = NEW.txid)
    BEGIN INSERT INTO told_without SELECT depth, txid, NEW.vout FROM told WHERE txid = NEW.txid; END;
"""
"""`told_without` holds the outputs that a rescan found in a transaction that had been reported already."""

_LATE = """
SELECT DISTINCT txid, vout, place, sats, height, at_s FROM told_without CROSS JOIN coin USING (txid, vout)
    CROSS JOIN tx USING (txid) WHERE depth = ? AND height IS NOT NULL ORDER BY height, txid, vout
"""

_NEW = """
SELECT txid, height, at_s, fee FROM tx WHERE height <= ?2 AND NOT EXISTS
    (SELECT 1 FROM told WHERE depth = ?1 AND told.txid = tx.txid) ORDER BY height, at_s, txid
"""

_UNDONE = """
SELECT txid FROM told WHERE depth = ? AND NOT EXISTS
    (SELECT 1 FROM tx WHERE tx.txid = told.txid AND height IS NOT NULL) ORDER BY txid
"""
"""A query for transactions that were reported as confirmed but no longer are, in any block."""


class Events:
    """A log of a wallet's transactions that have reached `depth` confirmations. Each `depth` has its own log."""

    def __init__(self, book: WalletDb, depth: int) -> None:
        self._database, self._depth = book, depth
        book.lay_out(_TABLES)

    def gather(self, height: int) -> None:
        """Log transactions confirmed or reorged out since the last call. Do nothing unless synced to block `height`."""
        with self._database.writing() as db:
            if self._database.height != height:  # another command is in the middle of a rescan
                return
            gone = db.execute(_UNDONE, (self._depth,)).fetchall()
            for (txid,) in gone:
                db.execute("DELETE FROM told WHERE depth = ? AND txid = ?", (self._depth, txid))
                self._append(db, {"event": "undone", "txid": txid[::-1].hex()})
            self._gather_late(db)
            for txid, at, at_s, fee in db.execute(_NEW, (self._depth, height - self._depth + 1)).fetchall():
                db.execute("INSERT INTO told VALUES (?, ?)", (self._depth, txid))
                for facts in self._events_of(db, txid, fee):
                    self._append(db, {**facts, "txid": txid[::-1].hex(), "height": at, "time": at_s})

    def _gather_late(self, db: Connection) -> None:
        for txid, vout, index, sats, height, at_s in db.execute(_LATE, (self._depth,)).fetchall():
            facts = {"event": "received", "index": vout, "address_index": index, "sats": sats}
            self._append(db, {**facts, "txid": txid[::-1].hex(), "height": height, "time": at_s})
        db.execute("DELETE FROM told_without WHERE depth = ?", (self._depth,))

    def _events_of(self, db: Connection, txid: bytes, fee: int | None) -> Iterator[dict[str, object]]:
        """Yield a transaction's events: one per received output, and one for the amount sent."""
        query = "SELECT vout, place, sats FROM coin WHERE txid = ? AND branch = 0 ORDER BY vout"
        for vout, index, sats in db.execute(query, (txid,)).fetchall():
            yield {"event": "received", "index": vout, "address_index": index, "sats": sats}
        query = (
            "SELECT sum(c.sats) - (SELECT coalesce(sum(sats), 0) FROM coin WHERE txid = ?1)"
            " FROM spend s JOIN coin c ON c.txid = s.txid AND c.vout = s.vout WHERE s.by = ?1"
        )
        [(sent_sats,)] = db.execute(query, (txid,)).fetchall()
        if sent_sats is not None:
            yield {"event": "sent", "sats": sent_sats, "fee_sats": fee}

    def _append(self, db: Connection, facts: dict[str, object]) -> None:
        db.execute("INSERT INTO event (depth, facts) VALUES (?, ?)", (self._depth, json.dumps(facts)))

    def after(self, cursor: int) -> Iterator[tuple[int, dict[str, object]]]:
        """Yield (number, event) for each event after `cursor`, in order."""
        query = "SELECT number, facts FROM event WHERE depth = ? AND number > ? ORDER BY number"
        for number, facts in self._database.rows(query, self._depth, cursor):
            yield number, json.loads(facts)
