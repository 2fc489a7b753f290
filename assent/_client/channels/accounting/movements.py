"""Books each receipt and payment of the wallet's other members once, from the lists of present and former hosts."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import NamedTuple

from msgspec import msgpack
from msgspec.structs import replace

from assent._client.channels.host_search import known_change
from assent._client.channels.invoice_proofs import paid_record, received_msat
from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import Ledger
from cluster.devices.queries.host_call import HostCall
from cluster.features.channels.protocol.clients.movements import (
    AskMovements,
    ListedMovement,
    MovementCursor,
    MovementPage,
)
from cluster.features.channels.protocol.clients.payments import InvoiceNews, News
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.records.client.channel_accounts import MovementRecord
from cluster.protocol.records.client.payments import InvoicePaidRecord
from lightning.log.state import State
from lightning.log.steps import MAX_STEPS
from lightning.preimages import hash_of
from lightning.values import decode, encode

__all__ = ["MovementWatch"]

_IS_OWN = "SELECT 1 FROM channel_payment WHERE request_id = ? AND (moved_ms IS NOT NULL OR NOT ?)"
"""The host tells the end of an own payment, but it may not know of one that ended under a former host."""


class _Place(NamedTuple):
    """The cursor in a host's list, with the client's time and the channel log's height when it last read to the end."""

    cursor: MovementCursor = MovementCursor()
    read_ms: int = 0
    height: int = -1


class _Question(NamedTuple):
    call: HostCall
    at_ms: int
    height: int


class MovementWatch:
    """Follows the lists without waiting. They are the hosts' word, and the books compare them with the balances."""

    def __init__(self, ledger: Ledger, line: NewsLine) -> None:
        self._ledger, self._line = ledger, line
        self._state, self._status_ms = State(), 0
        self._questions: dict[bytes, _Question] = {}
        self._read: set[bytes] = set()
        """The former hosts whose lists are booked."""
        self._booked = 0
        self._is_ahead = False

    def ask(self, status: Status) -> None:
        """Ask for what may have moved until a verified status. Nothing moves without a new entry in the log."""
        self._state, self._status_ms = status.state, self._ledger.now_ms()
        host = self._line.host.identity
        self._read.discard(host)
        self._begin_list(host)
        for former in self._line.former_hosts() - self._read:
            self._ask(former)
        if (place := self._place(host)).height == status.state.height:
            self._store(host, place._replace(read_ms=self._status_ms))
        else:
            self._ask(host)

    def has_read(self, status: Status) -> bool:
        """Return True if the host's list is booked up to a status."""
        return self._place(self._line.host.identity).height == status.state.height

    def catch_up(self, status: Status, timeout_s: float, *, extends: bool = True) -> bool:
        """Book the lists until they end, or for `timeout_s`, which news `extends`. Return what `step` does."""
        end_s, is_ahead, questions = time.monotonic() + timeout_s, False, self._questions
        self.ask(status)
        while questions and (left_s := end_s - time.monotonic()) > 0:
            self._line.connection.wait(lambda: any(it.call.replies for it in questions.values()), left_s)
            before = self._booked
            is_ahead |= self.step()
            if extends and self._booked != before:
                end_s = time.monotonic() + timeout_s
        while questions:
            questions.popitem()[1].call.end()
        return is_ahead

    def step(self) -> bool:
        """Store the pages that have arrived. Return True if one had a movement that the last status may lack."""
        for host in [host for host, question in self._questions.items() if question.call.replies]:
            question, page = self._questions.pop(host), None
            with suppress(ValueError):
                page = decode(next(iter(question.call.replies.values())), News).movements
            if page is not None and self._has_room():
                self._take(host, page, question)
        is_ahead, self._is_ahead = self._is_ahead, False
        return is_ahead

    def _begin_list(self, host: bytes) -> None:
        """Let a new host date nothing in the time for which the books were complete before its appointment."""
        if self._ledger.book.rows("SELECT 1 FROM channel_sum LIMIT 1"):
            return  # they are not complete, and this may be a returning host that has the missing rows
        read_ms = dict(self._ledger.book.rows("SELECT host, read_ms FROM movement_list"))
        if host not in read_ms and (change := known_change(self._line.connection, self._line.wallet)):
            self._store(host, _Place(read_ms=min(change.at_ms, max(read_ms.values(), default=0))))

    def _has_room(self) -> bool:
        """Return False once more is booked than the certified log can have had, so that a host cannot fill the disk."""
        booked = self._ledger.book.scalar("SELECT coalesce(max(number), 0) FROM movement")
        return booked <= MAX_STEPS * self._state.height

    def _take(self, host: bytes, page: MovementPage, question: _Question) -> None:
        place = self._place(host)
        self._book(page, place.read_ms, is_former=host != self._line.host.identity)
        if page.has_more:
            self._store(host, place._replace(cursor=page.after))
            if page.after != place.cursor:
                self._ask(host)
            return
        self._store(host, _Place(page.after, question.at_ms, question.height))
        if host != self._line.host.identity:
            self._read.add(host)

    def _book(self, page: MovementPage, read_ms: int, *, is_former: bool) -> None:
        ledger = self._ledger
        if not any(self._record(movement, read_ms, is_former=is_former) for movement in page.movements):
            return
        with ledger.locked():
            listed = {it.request_id or it.payment_hash: it for it in page.movements}.values()
            records = [record for it in listed if (record := self._record(it, read_ms, is_former=is_former))]
            ledger.append(records)
            Reporter(ledger).report_channels()
        self._booked += len(records)
        unpaid = {it.invoice.payment_hash for it in self._state.accepted if not it.preimage}
        self._is_ahead |= any(it.at_ms >= self._status_ms or it.payment_hash in unpaid for it in listed)

    def _record(
        self, movement: ListedMovement, read_ms: int, *, is_former: bool
    ) -> MovementRecord | InvoicePaidRecord | None:
        """Return the record that is due, or None if the movement is booked, a payment of our own, or unproven."""
        ledger, payment_hash, now_ms = self._ledger, movement.payment_hash, self._ledger.now_ms()
        key, is_sent = movement.request_id or payment_hash, movement.request_id is not None
        # What the list lacked when it was last read to its end has moved since, so no closed period gains a row.
        moved_ms = min(now_ms, max(movement.at_ms, read_ms + 1))
        for (body,) in ledger.book.rows("SELECT body FROM movement WHERE id = ?", key):
            return _completed(msgpack.decode(body, type=MovementRecord), movement, moved_ms)
        if is_sent and ledger.book.rows(_IS_OWN, key, is_former):
            return None
        preimage, total_msat = b"", movement.total_msat
        if not is_sent:
            if movement.preimage is None or hash_of(movement.preimage) != payment_hash:
                return None
            if (own := ledger.index.invoices.with_hash(payment_hash)) is not None:
                news = InvoiceNews(payment_hash, "", movement.preimage, total_msat, movement.at_ms)
                return None if own.paid else paid_record(news, own.record, now_ms)
            preimage, total_msat = movement.preimage, received_msat(movement.msat, total_msat)
        texts = movement.member, movement.note
        return MovementRecord(
            now_ms, moved_ms, key, payment_hash, preimage, movement.msat, total_msat, *texts
        )

    def _ask(self, host: bytes) -> None:
        if self._line.connection.client.has_greeted(host) and host not in self._questions:
            call = self._line.send(AskMovements(self._place(host).cursor), host)
            self._questions[host] = _Question(call, self._ledger.now_ms(), self._state.height)

    def _place(self, host: bytes) -> _Place:
        query = "SELECT cursor, read_ms, height FROM movement_list WHERE host = ?"
        for cursor, read_ms, height in self._ledger.book.rows(query, host):
            return _Place(decode(cursor, MovementCursor), read_ms, height)
        return _Place()

    def _store(self, host: bytes, place: _Place) -> None:
        with self._ledger.book.writing() as db:
            row = host, encode(place.cursor), place.read_ms, place.height
            db.execute("REPLACE INTO movement_list VALUES (?, ?, ?, ?)", row)


def _completed(booked: MovementRecord, listed: ListedMovement, moved_ms: int) -> MovementRecord | None:
    """Add what only its own host knows to a receipt that the next host took from the log. The amounts stay."""
    if booked.member or not listed.member or listed.preimage != booked.preimage:
        return None
    return replace(booked, moved_ms=min(booked.moved_ms, moved_ms), member=listed.member, note=listed.note)
