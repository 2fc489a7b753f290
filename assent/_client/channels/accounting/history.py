"""Deletes a client's old requests and unpaid invoices (`keep_channel_history`), and lets the host delete its own."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from enum import Enum, auto
from sqlite3 import Connection
from typing import Any

from assent._client.channels.kept import indexed_height, is_kept_to, keep_ledger
from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.invoices import is_channel_final
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.payments import MAX_BATCH, ConfirmBooked, News
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.client.payments import ChannelRequestRecord, InvoiceRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.snapshots import HistoryDeleted, packed
from cluster.protocol.records.table import read

__all__ = ["HistoryUpkeep", "delete_old"]

AT_ONCE = 512
WAIT_MS = 3_600_000
"""How long less than a full batch waits, so that a payment causes no commit of its own."""

_EVERY_S, _ANSWER_S = 1.0, 60.0


class _Fate(Enum):
    DELETE = auto()
    KEEP = auto()
    UNDECIDED = auto()


class HistoryUpkeep:
    """Tells the host which results are booked, and deletes what is old, a batch at a time."""

    def __init__(self, ledger: Ledger, line: NewsLine) -> None:
        self._ledger, self._line = ledger, line
        self._call: HostCall | None = None
        self._told: list[tuple[Any, ...]] = []
        self._height: int | None = None
        """While the results in `_told` wait for the state store, a height of the log that includes them."""
        self._look_at = 0.0

    def step(self) -> None:
        """Do what is due, without waiting for the host."""
        with suppress(ClusterError):
            if self._call is not None and self._take(self._line.answer(self._call)):
                self._look_at = 0.0
        if time.monotonic() < self._look_at:
            return
        if self._call is not None:
            self._call.end()
        self._call = None if (asks := self._untold()) is None else self._line.send(asks)
        self._look_at = time.monotonic() + (_EVERY_S if asks is None else _ANSWER_S)
        delete_old(self._ledger)

    def run_once(self, timeout_s: float) -> None:
        """Do one batch of each, for a client without a service. Raise ClusterError if the host does not answer."""
        delete_old(self._ledger)
        asks = self._untold()
        if self._height is not None:
            keep_ledger(self._ledger)
            asks = self._untold()
        if asks is not None:
            self._take(self._line.ask(asks, timeout_s))

    def _untold(self) -> ConfirmBooked | None:
        query = "SELECT number, id, is_invoice, at_ms FROM untold_booking ORDER BY number LIMIT ?"
        if self._height is None:
            self._told = self._ledger.book.rows(query, MAX_BATCH)
        rows = self._told
        if not rows or (len(rows) < MAX_BATCH and self._ledger.now_ms() - rows[0][3] < WAIT_MS):
            return None
        if not self._line.has_greeted:
            return None
        # The host may delete what it is told of, and a standby could then never learn it.
        self._height = self._height or indexed_height(self._ledger)
        if not is_kept_to(self._ledger, self._height):
            return None
        self._height = None
        return ConfirmBooked(
            tuple(row[1] for row in rows if not row[2]), tuple(row[1] for row in rows if row[2])
        )

    def _take(self, answer: News | None) -> bool:
        if answer is None or answer.refused is not None:
            return False
        with self._ledger.book.writing() as db:
            db.executemany(
                "DELETE FROM untold_booking WHERE number = ? AND id = ?", (row[:2] for row in self._told)
            )
        return True


def delete_old(ledger: Ledger) -> None:
    """Delete the next batch of what is older than `keep_channel_history`. A repeat completes an interrupted one."""
    party, now_ms = ledger.party, ledger.now_ms()
    if party is None or not (keep_ms := party.config.keep_channel_history_ms):
        return
    query, before_ms = (
        "SELECT * FROM side_record WHERE since_ms < ? ORDER BY since_ms LIMIT ?",
        now_ms - keep_ms,
    )
    due = ledger.book.rows(query, before_ms, AT_ONCE)
    if not due or (len(due) < AT_ONCE and before_ms - due[0][0] < min(keep_ms, WAIT_MS)):
        return
    with ledger.locked():
        due, archived = ledger.book.rows(query, before_ms, AT_ONCE), party.store.snapshot.height
        entries = {height: read(party.store.at(height)[0]) for _, height in due}
        fates = {
            at: _fate(ledger, entry) if at < archived else _Fate.UNDECIDED for at, entry in entries.items()
        }
        if gone := sorted(height for height, fate in fates.items() if fate is _Fate.DELETE):
            ledger.append([HistoryDeleted(now_ms, packed(gone))])
        again_ms = before_ms + min(keep_ms, 24 * WAIT_MS)
        with ledger.book.writing() as db:
            _delete_copies(db, [entries[height] for height in gone])
            db.executemany("DELETE FROM side_record WHERE since_ms = ? AND height = ?", due)
            later = ((again_ms, height) for height, fate in fates.items() if fate is _Fate.UNDECIDED)
            db.executemany("INSERT OR IGNORE INTO side_record VALUES (?, ?)", later)


def _fate(ledger: Ledger, entry: Body) -> _Fate:
    if isinstance(entry, InvoiceRecord):
        # An invoice is watched until the host has called it unpaid well after its expiry.
        query = "SELECT paid IS NOT NULL, is_watched FROM own_invoice WHERE hash = ?"
        [(is_paid, is_watched)] = ledger.book.rows(query, entry.payment_hash)
        is_over = not is_watched and entry.expires_ms < ledger.now_ms()
        return _Fate.KEEP if is_paid else _Fate.DELETE if is_over else _Fate.UNDECIDED
    payment = ledger.index.load(entry.payment) if isinstance(entry, ChannelRequestRecord) else None
    if payment is None or payment.channel is None:
        return _Fate.KEEP
    return _Fate.DELETE if is_channel_final(payment.channel, payment.stop) else _Fate.UNDECIDED


def _delete_copies(db: Connection, entries: Sequence[Body]) -> None:
    """Reduce the wallet database's copies of records to what remains of them."""
    invoices = [(encode(it.remains()), it.payment_hash) for it in entries if isinstance(it, InvoiceRecord)]
    db.executemany("UPDATE own_invoice SET body = ? WHERE hash = ?", invoices)
    db.executemany("DELETE FROM app_transaction WHERE hash = ? AND NOT is_sent", (it[1:] for it in invoices))
    _repack(db, "own_invoice", "hash", {row[1] for row in invoices})
    requests = [
        (encode(it.remains()), it.payment, it.request_id)
        for it in entries
        if isinstance(it, ChannelRequestRecord)
    ]
    db.executemany("UPDATE channel_payment SET request = ? WHERE payment = ? AND request_id = ?", requests)
    _repack(db, "channel_payment", "payment", {row[1] for row in requests})


def _repack(db: Connection, table: str, column: str, keys: set[bytes]) -> None:
    """Write rows anew, since SQLite frees no page when rows only shrink."""
    query = f"DELETE FROM {table} WHERE {column} = ? RETURNING *"  # noqa: S608
    for row in sorted(row for key in keys for row in db.execute(query, (key,)).fetchall()):
        db.execute(f"INSERT INTO {table} VALUES ({', '.join('?' * len(row))})", row)  # noqa: S608
