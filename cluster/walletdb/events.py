"""What happened to a wallet, as a numbered list that never changes: readers go on where they stopped."""

from __future__ import annotations

import json
from collections.abc import Iterator
from sqlite3 import Connection

from cluster.walletdb.database import WalletDb

_TABLES = """
CREATE TABLE IF NOT EXISTS event (number INTEGER PRIMARY KEY AUTOINCREMENT, depth INTEGER, facts TEXT) STRICT;
CREATE INDEX IF NOT EXISTS event_depth ON event (depth, number);
CREATE TABLE IF NOT EXISTS told (depth INTEGER, txid BLOB, PRIMARY KEY (depth, txid)) STRICT, WITHOUT ROWID;
"""

_NEW = """
SELECT txid, height, at_s, fee FROM tx WHERE height <= ?2 AND NOT EXISTS
    (SELECT 1 FROM told WHERE depth = ?1 AND told.txid = tx.txid) ORDER BY height, at_s, txid
"""

_UNDONE = """
SELECT txid FROM told WHERE depth = ? AND NOT EXISTS
    (SELECT 1 FROM tx WHERE tx.txid = told.txid AND height IS NOT NULL) ORDER BY txid
"""
"""One that a reorganisation only moved to a later block has not gone."""


class Events:
    """The events of one wallet, once they have so many confirmations; each such depth has a list of its own."""

    def __init__(self, book: WalletDb, depth: int) -> None:
        self._book, self._depth = book, depth
        book.lay_out(_TABLES)

    def gather(self, height: int) -> None:
        """Write down what is new, once the book has read all blocks up to this height; else nothing."""
        with self._book.writing() as db:
            if self._book.height != height:  # another command reads blocks again, and has not come to the end
                return
            gone = db.execute(_UNDONE, (self._depth,)).fetchall()
            for (txid,) in gone:
                db.execute("DELETE FROM told WHERE depth = ? AND txid = ?", (self._depth, txid))
                self._tell(db, {"event": "undone", "txid": txid[::-1].hex()})
            for txid, at, at_s, fee in db.execute(_NEW, (self._depth, height - self._depth + 1)).fetchall():
                db.execute("INSERT INTO told VALUES (?, ?)", (self._depth, txid))
                for facts in self._of(db, txid, fee):
                    self._tell(db, {**facts, "txid": txid[::-1].hex(), "height": at, "time": at_s})

    def _of(self, db: Connection, txid: bytes, fee: int | None) -> Iterator[dict[str, object]]:
        """What a transaction did: each coin that came, and what left."""
        query = "SELECT vout, place, sats FROM coin WHERE txid = ? AND branch = 0 ORDER BY vout"
        for vout, place, sats in db.execute(query, (txid,)).fetchall():
            yield {"event": "received", "index": vout, "address_index": place, "sats": sats}
        query = (
            "SELECT sum(c.sats) - (SELECT coalesce(sum(sats), 0) FROM coin WHERE txid = ?1)"
            " FROM spend s JOIN coin c ON c.txid = s.txid AND c.vout = s.vout WHERE s.by = ?1"
        )
        [(left,)] = db.execute(query, (txid,)).fetchall()
        if left is not None:
            yield {"event": "sent", "sats": left, "fee_sats": fee}

    def _tell(self, db: Connection, facts: dict[str, object]) -> None:
        db.execute("INSERT INTO event (depth, facts) VALUES (?, ?)", (self._depth, json.dumps(facts)))

    def after(self, cursor: int) -> Iterator[tuple[int, dict[str, object]]]:
        """Those with a higher number, in order."""
        query = "SELECT number, facts FROM event WHERE depth = ? AND number > ? ORDER BY number"
        for number, facts in self._book.rows(query, self._depth, cursor):
            yield number, json.loads(facts)
