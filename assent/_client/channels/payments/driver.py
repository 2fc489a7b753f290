"""Drives payments through channels: makes their requests, repeats them, and stores what the host proves.

Any number of processes may drive the same payment. Each record is decided and stored under the client's lock, and
before anything is sent for it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Sequence
from contextlib import suppress

from assent._client.channels.news_line import NewsLine
from assent._client.channels.payments.jams import Jams
from assent._client.channels.payments.proofs import trouble_of
from assent._client.channels.payments.requests import expiry, next_to_request, request_or_stop
from assent._client.channels.payments.results import has_results, store_results
from assent._client.channels.payments.store_gate import StoreGate
from assent._client.channels.payments.verdicts import VerdictWatch
from assent._client.payment_state.database.channel_index import Requested
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.rules.by_channel import UNDECIDED
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.authority import Authority
from assent._client.payments.errors import trouble_error
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.payments import (
    MAX_BATCH,
    AskInvoices,
    AskQuote,
    News,
    PayInvoices,
    PayTrouble,
)
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.messages.types import SignedMessage
from lightning.values import MAX_HTLCS

__all__ = ["REPEAT_S", "PaymentDriver"]

FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 4_000, 32_000
"""The pause before a request is repeated. The host forgets one that it has not stored after two minutes."""

MOST_UNANSWERED = 256
"""No request is sent while so many await an answer, unless it is newly withdrawn."""

MOST_REPEATED, ROUND_MS = 32, 1_000
"""The most repeats in this time. They take under half of a link of 50 kB/s."""

Key = tuple[bytes, bool]

REPEAT_S = FIRST_PAUSE_MS / 1000
"""How often a command repeats its one request, whose answer says what the payment waits for."""

_GATHER_S = 1.0
"""While the host has a queue, new requests wait this long to be stored and sent with the next results."""

_ASK_READY_S = 2.0
_MOST_BYTES = 400_000
"""The most bytes of requests in one message."""

_ABOUT_ONE_INVOICE = frozenset(PayTrouble) - {PayTrouble.BUSY}
"""The refusals of a quote that do not stop the host from taking payments, and from proving their failure."""


class PaymentDriver:
    """Drives all of a wallet's payments through channels, or `only` one. Call `step` again and again.

    `holds_back` returns True for a payment that must not get a request yet. While `is_checking()`, the client may
    still turn out to be an old copy, so no payment gets a request or expires without one.
    """

    def __init__(
        self,
        wallet: SyncedWallet,
        line: NewsLine,
        client: ClientSession,
        *,
        only: bytes = b"",
        holds_back: Callable[[Payment], bool] = lambda payment: False,
        is_checking: Callable[[], bool] = lambda: False,
    ) -> None:
        self._ledger, self._index = wallet.ledger, wallet.ledger.index
        self._line, self._only, self._holds_back = line, only, holds_back
        self._authority = Authority.of(client, wallet.ledger.wallet_id)
        self._keys = client.keys
        self._is_checking = is_checking
        self._verdicts = VerdictWatch(wallet, line, reports=bool(only))
        self._repeats = Repeats(FIRST_PAUSE_MS if only else LONGEST_PAUSE_MS)
        self._connection_mark = line.connection_mark
        self._held: set[bytes] = set()
        self._jams = Jams(self._index.channels, line)
        self._calls: dict[HostCall, list[Requested]] = {}
        self._question: HostCall | None = None
        self._ask_at = self._stored_at = 0.0
        self.gate = StoreGate(wallet.ledger, line)
        self.is_busy = False
        """True while an answer of the host is expected soon."""
        self.has_queue = False
        """True while the host has more payments waiting than one commitment holds."""
        self.is_ready = False
        """True once the host has shown that it takes payments. Only it can end a request, so none is made earlier."""
        self.obstacle: ClusterError | None = None
        """Why no request can be made, if the host or its release is the reason."""

    @property
    def has_calls(self) -> bool:
        """True while a message is repeated that a later `step` must end."""
        return self._jams.is_asking or any(call.awaited for call in self._calls)

    def step(self, arrived: Sequence[News]) -> bool:
        """Store what has arrived, make the requests that are due, and send them. Return True if a record was added."""
        has_stored = False
        self._jams.hear(arrived)
        for said in (said for news in arrived for said in news.payments):
            (self._held.add if said.is_held else self._held.discard)(said.id)
        requested = self._requested()
        if has_results(self._ledger, requested, arrived) or self._has_work():
            with self._ledger.locked():
                has_stored = store_results(self._ledger, self._line, self._requested(), arrived)
                has_stored |= self._store_requests()
                Reporter(self._ledger).report_channels()
            requested = self._requested()
            self._stored_at = time.monotonic()
        if any(news.refused for news in arrived):
            self._note_refusals()
        self._held &= {row.request_id for row in requested}
        self.is_busy = self._question is not None or any(row.progress != UNDECIDED for row in requested)
        queued = (row for row in requested if not row.is_paid and row.request_id not in self._held)
        self.has_queue = sum(row.progress != UNDECIDED for row in queued) > MAX_HTLCS
        self._send(self.gate.passing(requested))
        if not self._only:
            self._jams.ask({row.payment for row in requested})
        self._verdicts.step(requested)
        return has_stored

    def _requested(self) -> list[Requested]:
        if not self._only:
            return self._index.channels.requested()
        # Unlike the service, a command also asks about a payment that has ended without a receipt.
        payment = self._index.load(self._only)
        channel = None if payment is None else payment.channel
        if payment is None or channel is None or channel.request is None or not channel.can_succeed:
            return []
        if not channel.request.request.letter:  # it is final, and its request was deleted
            return []
        facts = channel.order.token, channel.progress, payment.stop is not None, bool(channel.preimage)
        return [Requested(payment.id, channel.request.request_id, *facts, bool(channel.verdicts))]

    def _due(self) -> list[Payment]:
        """Return the payments that may get a request now."""
        ids = [self._only] if self._only else next_to_request(self._ledger, self._held, self._jams)
        loaded = (payment for payment in map(self._index.load, ids) if payment is not None)
        waiting = (
            p for p in loaded if p.stop is None and p.channel is not None and p.channel.request is None
        )
        return [payment for payment in waiting if not payment.is_doubted and not self._holds_back(payment)]

    def _has_work(self) -> bool:
        if self._is_checking():
            return False
        if self._index.channels.overdue(self._ledger.now_ms()):
            return True
        if self.has_queue and time.monotonic() < self._stored_at + _GATHER_S:
            return False
        due = self._due()
        return bool(due) and self._latest(due[0]) is not None

    # Requests.

    def _store_requests(self) -> bool:
        if self._is_checking():
            return False
        now_ms = self._ledger.now_ms()
        if stops := [expiry(payment_id, now_ms) for payment_id in self._index.channels.overdue(now_ms)]:
            self._ledger.append(stops)
        due = self._due()
        if not due or (latest := self._latest(due[0])) is None:
            return bool(stops)
        self._ledger.append(
            [
                request_or_stop(self._ledger, self._line, self._authority, self._keys, p, p.channel, latest)
                for p in due
                if p.channel
            ]
        )
        return True

    def _latest(self, first: Payment) -> News | None:
        """Return news from which requests can be made. If there is none, ask the host, and return None."""
        if self._question is not None:
            self._read_answer(self._question)
        if self.is_ready and (fresh := self._line.fresh) is not None:
            if fresh.tip:
                return fresh
            self.is_ready = False  # the refusal of a quote says why
        if self._question is None and time.monotonic() >= self._ask_at and first.channel is not None:
            order = first.channel.order
            quote = AskQuote(order.invoice, order.max_fee_msat, msat=order.amount_msat)
            asks = AskInvoices(()) if self.is_ready else quote
            self._question, self._ask_at = self._line.send(asks), time.monotonic() + _ASK_READY_S
        return None

    def _read_answer(self, question: HostCall) -> None:
        try:
            news = self._line.answer(question)
            if news is None and time.monotonic() < self._ask_at + REPEAT_S:
                return
            if news is None:
                raise self._line.silence()
            if news.refused is not None and news.refused.tag not in _ABOUT_ONE_INVOICE:
                raise trouble_error(news.refused.tag, trouble_of(news.refused))
        except ClusterError as error:
            self.is_ready, self.obstacle = False, error
            self._index.channels.store_obstacle(str(error))
        else:
            self.is_ready, self.obstacle = True, None
        question.end()
        self._question = None

    def _send(self, requested: Sequence[Requested]) -> None:
        """Send the requests that are new or newly withdrawn, and those whose pause is over."""
        if self._connection_mark != self._line.connection_mark:
            self._connection_mark = self._line.connection_mark
            self._repeats.end_pauses()
        self._end_calls(requested)
        unanswered = {key_of(row) for rows in self._calls.values() for row in rows}
        due = self._repeats.take(requested, unanswered, self._held, time.monotonic_ns() // 1_000_000)
        for is_stopped in (True, False):
            rows = [row for row in due if row.is_stopped == is_stopped]
            for batch in _batches(self._with_requests(rows)):
                call = self._line.send(PayInvoices(tuple(batch.values()), are_withdrawn=is_stopped))
                self._calls[call] = list(batch)

    def _end_calls(self, requested: Sequence[Requested]) -> None:
        """Keep only the unanswered calls that still hold. An old one could start a payment that is withdrawn."""
        current = set(map(key_of, requested)) if self._calls else set()
        for call, rows in list(self._calls.items()):
            if call.awaited != [self._line.host.identity] or not current.issuperset(map(key_of, rows)):
                call.end()
                del self._calls[call]

    def _with_requests(self, rows: Sequence[Requested]) -> Iterator[tuple[Requested, SignedMessage]]:
        for row in rows:
            if (
                channel := self._index.channels.load(row.payment)
            ) is not None and channel.request is not None:
                yield row, channel.request.request

    def _note_refusals(self) -> None:
        """Store why the host has refused a whole message. Its payments stay open, since it may still have them."""
        for call, rows in self._calls.items():
            with suppress(ClusterError):
                if (news := self._line.answer(call)) is not None and news.refused is not None:
                    trouble = trouble_of(news.refused)
                    self._index.channels.store_trouble([row.payment for row in rows], trouble)


def _batches(requests: Iterable[tuple[Requested, SignedMessage]]) -> Iterator[dict[Requested, SignedMessage]]:
    batch, size = dict[Requested, SignedMessage](), 0
    for row, request in requests:
        if len(batch) == MAX_BATCH or size + len(request.letter) > _MOST_BYTES:
            yield batch
            batch, size = {}, 0
        batch[row] = request
        size += len(request.letter)
    if batch:
        yield batch


# Chooses the open requests that go to the host next. It sends news unasked, so a repeat only makes up for a loss.


def key_of(row: Requested) -> Key:
    """Return what the host must learn of a request: its id, and whether it is withdrawn."""
    return row.request_id, row.is_stopped


class Repeats:
    """Each request has a pause that doubles up to `longest_ms`."""

    def __init__(self, longest_ms: int) -> None:
        self._longest_ms = longest_ms
        self._backoffs: dict[Key, Backoff] = {}
        self._round_at_ms = 0

    def end_pauses(self) -> None:
        """Go back to the first pause, after a reconnection."""
        for backoff in self._backoffs.values():
            backoff.reset()

    def take(
        self, requested: Sequence[Requested], unanswered: Collection[Key], held: Container[bytes], now_ms: int
    ) -> list[Requested]:
        """Return the requests to send now. The `held` ones are repeated last, since the host has stored them."""
        rows = {key_of(row): row for row in requested}
        backoffs = self._backoffs = {key: backoff for key, backoff in self._backoffs.items() if key in rows}
        new = [key for key in rows if key not in backoffs]
        due = []
        if now_ms >= self._round_at_ms:
            due = [key for key in backoffs if backoffs[key].is_due(now_ms) and key not in unanswered]
            due.sort(key=lambda key: (rows[key].request_id in held, backoffs[key].due_ms))
        if due:
            self._round_at_ms = now_ms + ROUND_MS
        withdrawn = [key for key in new if rows[key].is_stopped]
        others = [key for key in new if not rows[key].is_stopped] + due[:MOST_REPEATED]
        chosen = withdrawn + others[: max(0, MOST_UNANSWERED - len(unanswered))]
        for key in chosen:
            backoffs.setdefault(key, Backoff(FIRST_PAUSE_MS, self._longest_ms)).sent(now_ms)
        return [rows[key] for key in chosen]
