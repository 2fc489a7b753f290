"""Looks up payments in the wallet database, and stores what the driver learns about their attempts."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Any

from assent._client.payment_state.database.channel_index import ChannelIndex, InvoiceIndex
from assent._client.payment_state.database.intents import NEXT_INTENT
from assent._client.payment_state.database.listed_spends import LISTED_TABLE, ListedSpends
from assent._client.payment_state.database.queue import PaymentQueue, Stage
from assent._client.payment_state.database.tables import TABLES
from assent._client.payment_state.database.unrecorded import note_answers, verdicts_column, verdicts_in
from assent._client.payment_state.rules.model import (
    REQUEST_DIGITS,
    Attempt,
    OpenRequest,
    Payment,
    Queued,
    fingerprint,
)
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    PaymentKind,
    PaymentRecord,
    QueuedRecord,
    SettledRecord,
    StopRecord,
)
from cluster.protocol.requests.service.payment_results import NodeVerdict

__all__ = ["PaymentIndex"]

_HEX = re.compile(r"[0-9a-f]{1,64}")

_CACHED, _CACHED_BYTES = 1_024, 4_096
"""A command loads every open payment several times, so this many records of up to this size stay decoded."""

_PAYMENT = f"""
SELECT p.body, p.number, p.stop, p.settled, {NEXT_INTENT}, p.id IN (SELECT payment FROM payment_doubt),
    (SELECT ms FROM deadline_shift WHERE id = p.id), q.body, q.stage, q.batch, t.is_revoked, q.obstacle
FROM payment_record p LEFT JOIN payment_queue q ON q.payment = p.id LEFT JOIN payment_token t ON t.id = q.token
WHERE p.id = ?
"""  # noqa: S608

_ACTIVE = """
SELECT id FROM payment_record p WHERE NOT is_closed AND NOT (stop IS NULL
    AND EXISTS (SELECT 1 FROM payment_queue WHERE number = p.number)
    AND (SELECT count(*) = 1 AND count(t.txid) = 1 AND max(a.has_evidence OR t.height IS NOT NULL)
        FROM payment_attempt a LEFT JOIN tx t USING (txid) WHERE a.payment = p.id))
"""

_DISTURBANCES = """
SELECT (SELECT stops FROM stop_count), max(a.number), count(*) FILTER (WHERE a.raw <> x'')
FROM payment_record p CROSS JOIN payment_attempt a ON a.payment = p.id WHERE NOT p.is_closed
    AND (NOT EXISTS (SELECT 1 FROM payment_queue WHERE number = p.number)
        OR EXISTS (SELECT 1 FROM payment_attempt WHERE payment = p.id AND number < a.number))
"""

_ATTEMPTS = """
SELECT a.body, a.number, a.stop, a.raw, a.was_offered, a.was_broadcast, a.has_evidence, a.checked, a.verdicts,
    a.is_delayed, (SELECT ms FROM deadline_shift WHERE id = a.txid), i.signed, r.id, r.height, r.expires_ms
FROM payment_attempt a
LEFT JOIN payment_intent i ON i.height =
    (SELECT max(height) FROM payment_intent WHERE payment = a.payment AND txid = a.txid)
LEFT JOIN payment_request r ON r.id = (SELECT id FROM payment_request
    WHERE psbt_hash = a.psbt_hash AND is_open AND height > coalesce(i.height, -1) ORDER BY height DESC LIMIT 1)
WHERE a.payment = ? ORDER BY a.number
"""
"""A request from before an attempt's intent does not carry that intent, so it is not resumed."""

_VERDICTS_OF_REQUEST = """
SELECT a.txid, a.verdicts FROM payment_request r CROSS JOIN payment_attempt a USING (psbt_hash) WHERE r.id = ?
"""


class PaymentIndex:
    """The payment tables of one wallet database. `Ledger` keeps them up to date with the record log."""

    def __init__(self, book: WalletDb) -> None:
        self._book, self.queue = book, PaymentQueue(book)
        self.channels, self.invoices = ChannelIndex(book), InvoiceIndex(book)
        self.listed = ListedSpends(book)
        book.lay_out(TABLES + LISTED_TABLE)

    def load(self, payment_id: bytes) -> Payment | None:
        """Return the payment with this id, or None. A member of a batch has no attempts of its own."""
        for body, number, stop, settled, next_intent, is_doubted, shift_ms, *queued in self._book.rows(
            _PAYMENT, payment_id
        ):
            record = _cached_payment(body) if len(body) <= _CACHED_BYTES else decode(body, PaymentRecord)
            return Payment(
                record,
                number,
                tuple(map(_attempt, self._book.rows(_ATTEMPTS, payment_id))),
                stop and decode(stop, StopRecord),
                settled and decode(settled, SettledRecord),
                queued=_queued(*queued) if queued[0] else None,
                channel=self.channels.load(payment_id) if record.kind is PaymentKind.INVOICE else None,
                next_intent=next_intent and decode(next_intent, SignedMessage),
                is_doubted=bool(is_doubted),
                shift_ms=shift_ms or 0,
            )
        return None

    def members(self, batch_id: bytes) -> list[bytes]:
        """Return the ids of a batch's members in the order of its outputs. Any other payment has none."""
        return self.queue.members(batch_id)

    def unclosed(self) -> list[bytes]:
        """Return the ids of the payments whose result is not known to be final, except waiting ones and members."""
        return self._ids("SELECT id FROM payment_record WHERE NOT is_closed")

    def active(self) -> list[bytes]:
        """Return `unclosed` without the queued payments whose only attempt is on the network or in a block."""
        return self._ids(_ACTIVE)

    def disturbances(self) -> tuple[object, ...]:
        """Return a value that changes with each stop, and each attempt or signature except a queued payment's first."""
        return self._book.rows(_DISTURBANCES)[0]

    def count_broadcast(self) -> int:
        """Return the number of unconfirmed attempts that have evidence."""
        query = "SELECT count(*) FROM tx CROSS JOIN payment_attempt USING (txid) WHERE height IS NULL AND has_evidence"
        return self._book.scalar(query)

    def owner(self, txid: bytes) -> bytes | None:
        """Return the id of the payment that has an attempt with this txid, or None."""
        return next(iter(self._ids("SELECT payment FROM payment_attempt WHERE txid = ?", txid)), None)

    def with_key(self, key: str) -> bytes | None:
        """Return the id of the payment that has this idempotency key, or None. A retry may have taken it over."""
        query = "SELECT id FROM payment_record WHERE key = ? AND key <> '' ORDER BY number DESC LIMIT 1"
        return next(iter(self._ids(query, key)), None)

    def keys_of(self, payment_ids: Iterable[bytes]) -> list[tuple[bytes, str]]:
        """Return the id and the idempotency key, or "", of each of these payments."""
        query = "SELECT id, key FROM payment_record WHERE id = ?"
        return [row for payment_id in payment_ids for row in self._book.rows(query, payment_id)]

    def stop_of(self, payment_id: bytes) -> StopRecord | None:
        """Return the stop of the payment with this id, or None if there is no such payment or it has none."""
        rows = self._book.rows(
            "SELECT stop FROM payment_record WHERE id = ? AND stop IS NOT NULL", payment_id
        )
        return decode(rows[0][0], StopRecord) if rows else None

    def replacement(self, payment_id: bytes) -> bytes | None:
        """Return the id of the payment that replaces this one, or None."""
        query = "SELECT id FROM payment_record WHERE replaces = ? AND replaces <> x'' ORDER BY number DESC"
        return next(iter(self._ids(query, payment_id)), None)

    def retry_elsewhere(self, payment_id: bytes) -> bytes | None:
        """Return the id of another wallet's payment that retries this one, or None."""
        return next(iter(self._ids("SELECT retry FROM retry_elsewhere WHERE payment = ?", payment_id)), None)

    def equal(self, fingerprint: bytes) -> Iterator[bytes]:
        """Yield the ids of the payments with this fingerprint, newest first."""
        return self._newest_first("fingerprint = ?", fingerprint)

    def stopped(self, fingerprint: bytes) -> Iterator[bytes]:
        """Yield the ids of the stopped payments with this fingerprint that nothing replaces, newest first."""
        return self._newest_first("fingerprint = ? AND stop IS NOT NULL AND NOT is_replaced", fingerprint)

    def newest(self, *, unpaid: bool = False) -> Iterator[bytes]:
        """Yield the ids of all payments, newest first. `unpaid` omits members, and what is paid and final."""
        is_unpaid = "NOT is_paid AND NOT EXISTS (SELECT 1 FROM batch_member WHERE member = id)"
        return self._newest_first(is_unpaid if unpaid else "1")

    def named(self, prefix: str) -> list[bytes]:
        """Return the ids of a few payments whose id, or that of their attempt, request or swap, has this start."""
        prefix = prefix.strip().lower()
        if not _HEX.fullmatch(prefix):
            return []
        by_txid = "SELECT DISTINCT payment FROM payment_attempt WHERE shown_txid BETWEEN ? AND ? LIMIT 5"
        ids = self._ids(by_txid, prefix, prefix.ljust(64, "f"))
        if len(prefix) <= 32:
            bounds = (bytes.fromhex(prefix.ljust(32, digit)) for digit in "0f")
            ids += self._ids("SELECT id FROM payment_record WHERE id BETWEEN ? AND ? LIMIT 5", *bounds)
        if len(prefix) >= REQUEST_DIGITS and not ids:
            ids = [payment_id for payment_id, _ in self.requested(prefix)]
            by_order = "SELECT payment FROM channel_payment WHERE request_id BETWEEN ? AND ? LIMIT 5"
            ids += self._ids(by_order, *(bytes.fromhex(prefix.ljust(64, digit)) for digit in "0f"))
            ids = ids or list(self._funding_swaps(prefix))
        return list(dict.fromkeys(ids))

    def _funding_swaps(self, prefix: str) -> Iterator[bytes]:
        """Yield the id of the newest payment to each swap whose id has this start."""
        bounds = (bytes.fromhex("5120" + prefix.ljust(64, digit)) for digit in "0f")
        query = "SELECT script, hash FROM swap WHERE script BETWEEN ? AND ? LIMIT 5"
        for script, payment_hash in self._book.rows(query, *bounds):
            for payment in map(self.load, self.equal(fingerprint(PaymentKind.INVOICE, (), payment_hash))):
                if payment is not None and any(output.script == script for output in payment.record.outputs):
                    yield payment.id
                    break

    def newest_request(self, payment_id: bytes) -> bytes:
        """Return the id of a payment's newest request, open or not, or empty bytes."""
        query = (
            "SELECT r.id FROM payment_attempt a CROSS JOIN payment_request r USING (psbt_hash) WHERE a.payment = ?"
            " ORDER BY r.height DESC LIMIT 1"
        )
        by_order = "SELECT request_id FROM channel_payment WHERE payment = ? AND request_id IS NOT NULL"
        return next(iter(self._ids(query, payment_id) or self._ids(by_order, payment_id)), b"")

    def requested(self, prefix: str) -> list[tuple[bytes, bytes]]:
        """Return the payment's id and the txid of up to two attempts with a request whose id starts with `prefix`."""
        if not _HEX.fullmatch(prefix):
            return []
        query = (
            "SELECT DISTINCT a.payment, a.txid FROM payment_request r CROSS JOIN payment_attempt a USING (psbt_hash)"
            " WHERE r.id BETWEEN ? AND ? LIMIT 2"
        )
        return self._book.rows(query, *(bytes.fromhex(prefix.ljust(64, digit)) for digit in "0f"))

    def store_offered(self, txid: bytes, *, was_offered: bool) -> None:
        """Store whether a chain backend may have received a transaction. Another process's evidence outweighs a no."""
        statement = "UPDATE payment_attempt SET was_offered = max(was_broadcast, ?) WHERE txid = ?"
        self._write(statement, [(was_offered, txid)])

    def store_evidence(self, txid: bytes, checked: str, *, has_evidence: bool) -> None:
        """Store the result of a broadcast. `checked` names the chain backend and its tip."""
        self._write(
            "UPDATE payment_attempt SET has_evidence = ?1, was_offered = max(was_offered, ?1),"
            " was_broadcast = max(was_broadcast, ?1), checked = ?2 WHERE txid = ?3",
            [(has_evidence, checked, txid)],
        )

    def store_mined(self, txids: Iterable[bytes]) -> None:
        """Store that a block has had these transactions, so that they still count as broadcast after a reorg."""
        statement = "UPDATE payment_attempt SET was_offered = 1, was_broadcast = 1 WHERE txid = ?"
        self._write(statement, [(txid,) for txid in txids])

    def mark_unchecked(self, txids: Iterable[bytes]) -> None:
        """Store that the chain backend may have lost these transactions, so that they are broadcast again."""
        # An empty `checked` would mean that this database never saw a broadcast; see `lockup_failure`.
        statement = "UPDATE payment_attempt SET checked = 'outdated' WHERE txid = ? AND checked <> ''"
        self._write(statement, [(txid,) for txid in txids])

    def store_verdicts(self, txid: bytes, verdicts: Sequence[NodeVerdict], *, is_delayed: bool) -> None:
        """Store the latest verdicts on an attempt's request. `is_delayed` extends its deadline, and is never undone."""
        with self._book.writing() as db:
            note_answers(db, txid, verdicts, is_delayed=is_delayed)
            db.execute(
                "UPDATE payment_attempt SET verdicts = ?, is_delayed = max(is_delayed, ?) WHERE txid = ?",
                (verdicts_column(verdicts), is_delayed, txid),
            )

    def add_last_answers(self, request_id: bytes, answers: Sequence[NodeVerdict]) -> None:
        """Store the answers on a signed request. Those that only an earlier process has seen are kept."""
        for txid, stored in self._book.rows(_VERDICTS_OF_REQUEST, request_id) if answers else ():
            earlier = verdicts_in(stored)
            newest = {(said.approver, said.node): said for said in (*earlier, *answers)}
            self.store_verdicts(
                txid, sorted(newest.values(), key=lambda said: said.approver), is_delayed=False
            )

    def shift_deadlines(self, ids: Sequence[bytes], by_ms: int) -> None:
        """Move the deadlines of the payments and attempts with these ids or txids.

        They also move back, or a clock that is set back and then corrected would extend them by its whole error.
        """
        rows = [(id_, by_ms) for id_ in ids]
        with self._book.writing() as db:
            db.executemany(
                "INSERT INTO deadline_shift VALUES (?1, ?2) ON CONFLICT (id) DO UPDATE SET ms = ms + ?2", rows
            )
            db.executemany("UPDATE payment_queue SET deadline_ms = deadline_ms + ?2 WHERE payment = ?1", rows)

    def reopen(self, payment_ids: Iterable[bytes]) -> None:
        """Store that the result of these payments is no longer final."""
        rows = [(payment_id,) for payment_id in payment_ids]
        self._write("UPDATE payment_record SET is_closed = 0, is_paid = 0, settled = NULL WHERE id = ?", rows)

    def _write(self, statement: str, rows: Sequence[Sequence[object]]) -> None:
        if rows:
            with self._book.writing() as db:
                db.executemany(statement, rows)

    def _ids(self, query: str, *values: object) -> list[bytes]:
        return [payment_id for (payment_id,) in self._book.rows(query, *values)]

    def _newest_first(self, condition: str, *values: object) -> Iterator[bytes]:
        query = f"SELECT number, id FROM payment_record WHERE {condition} AND number < ? ORDER BY number DESC LIMIT 20"  # noqa: S608
        below = 2**62
        while page := self._book.rows(query, *values, below):
            yield from (payment_id for _, payment_id in page)
            below = page[-1][0]


@lru_cache(_CACHED)
def _cached_payment(body: bytes) -> PaymentRecord:
    return decode(body, PaymentRecord)


@lru_cache(_CACHED)
def _cached_attempt(body: bytes) -> AttemptRecord:
    return decode(body, AttemptRecord)


def _queued(body: bytes, stage: int, batch: bytes | None, is_revoked: int | None, obstacle: str) -> Queued:
    return Queued(
        decode(body, QueuedRecord), stage > Stage.UNSIGNED, batch or b"", bool(is_revoked), obstacle
    )


def _attempt(row: Sequence[Any]) -> Attempt:
    (
        body,
        number,
        stop,
        raw,
        was_offered,
        was_broadcast,
        has_evidence,
        checked,
        verdicts,
        is_delayed,
        shift_ms,
        intent,
        *request,
    ) = row
    return Attempt(
        _cached_attempt(body) if len(body) <= _CACHED_BYTES else decode(body, AttemptRecord),
        number,
        stop and decode(stop, StopRecord),
        raw,
        bool(was_offered),
        bool(was_broadcast),
        bool(has_evidence),
        checked,
        OpenRequest(*request) if request[0] and not raw else None,
        verdicts_in(verdicts),
        bool(is_delayed),
        intent and decode(intent, SignedMessage),
        OpenRequest(*request) if request[0] and raw else None,
        shift_ms or 0,
    )
