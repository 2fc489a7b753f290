"""Tells people, through one channel, of a wallet's requests that need their reply, and of other chosen events."""

from __future__ import annotations

import time
from collections import Counter, deque
from collections.abc import Callable

from assent._client.deliveries.posting import NotDelivered
from assent._client.deliveries.store import DeliveryStore
from assent._client.payment_state.events.event_log import EventType, WalletEvent
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment
from assent._client.settings.service_config import NotifyConfig
from assent._client.store_gate import StoreGate
from assent.events import ignore
from assent.service.delivery.backlog import Backlog, Warn, now_ms
from assent.service.delivery.notices import (
    Asking,
    Notice,
    asked_in,
    event_notice,
    late_deposit_notice,
    request_notice,
    still_asking,
)
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["Notifier"]

_GRACE_MS = 2_000
"""How long a request waits for the other nodes' verdicts, so that one notification can name all who are asked."""

_AUTOMATIC_MS = 60_000
"""How long a request waits if other nodes may sign it by themselves. Their conditions can still prevent that."""

_CATCH_UP_MS = 15_000
"""How long a request from before the start waits, so that the service can learn whether it was answered."""

_STALE_MS = 3_600_000
"""The age from which an event is no news. A request is news for as long as it is open."""

_LOOK_EVERY_S = 1.0
_PAUSES_S = (5, 10, 20, 40, 60)

_RECENT_BATCH_NEWS = 256

_COMMAND_TRIES = 3
"""A command that fails may have notified somebody all the same, so it is not repeated for long."""


class Notifier:
    """Chooses the events of one wallet to tell of, and passes them to `send`. Call `step` again and again."""

    def __init__(
        self,
        config: NotifyConfig,
        send: Callable[[Notice], None],
        wallet: Wallet,
        store: DeliveryStore,
        warn: Warn,
        is_moved: Callable[[], bool],
        gate: StoreGate,
    ) -> None:
        self._is_moved = is_moved
        self._config, self._send, self._wallet, self._store, self._warn = config, send, wallet, store, warn
        self._ledger = Ledger(store.book, wallet.wallet_id, None, ignore)
        self._backlog = Backlog(store, self._is_wanted, warn, gate)
        self._started_ms, self._resume_at, self._failures = now_ms(), 0.0, 0
        self._done: set[str] = set()
        self._tries: Counter[str] = Counter()
        self._batch_news: deque[tuple[str | None, ...]] = deque(maxlen=_RECENT_BATCH_NEWS)

    @property
    def is_at_rest(self) -> bool:
        """True if only a new event can give `step` work."""
        return self._backlog.is_done

    def step(self) -> bool:
        """Send the next notification that is due, requests first. Return True if one was sent."""
        if time.monotonic() < self._resume_at:
            return False
        backlog = self._backlog
        # A request that nodes ask about has left already. If it is a cancellation, it must not wait for the store.
        backlog.read(only_kept=False)
        waiting = (event for event in backlog.events if event.cursor not in self._done)
        has_sent = False
        try:
            has_sent = any(map(self._handle, sorted(waiting, key=lambda event: not asked_in(event))))
        except NotDelivered as error:
            self._warn(error.code, f"a notification was not delivered: {error}")
            self._resume_at = time.monotonic() + _PAUSES_S[min(self._failures, len(_PAUSES_S) - 1)]
            self._failures += 1
        else:
            self._resume_at = 0.0 if has_sent else time.monotonic() + _LOOK_EVERY_S
        while backlog.events and backlog.events[0].cursor in self._done:
            cursor = backlog.pop().cursor
            self._done.remove(cursor)
            del self._tries[cursor]
        backlog.save(at_once=has_sent)
        return has_sent

    def _is_wanted(self, event: WalletEvent) -> bool:
        return bool(asked_in(event)) or (self._is_news(event) and not self._repeats_batch_news(event))

    def _repeats_batch_news(self, event: WalletEvent) -> bool:
        """Return True if another payment of the same batch has had the same event."""
        payment = event.payment
        if payment is None or payment.batch in (None, payment.id):
            return False
        if (news := (event.type, payment.batch, payment.txid)) in self._batch_news:
            return True
        self._batch_news.append(news)
        return False

    def _is_news(self, event: WalletEvent) -> bool:
        is_recent = now_ms() - event.time_ms < _STALE_MS
        is_warning = event.leaf is not None or self._is_late_deposit(event)
        return is_recent and (event.type in self._config.only.events or is_warning)

    def _is_late_deposit(self, event: WalletEvent) -> bool:
        return event.type is EventType.DEPOSIT_CONFIRMED and self._is_moved()

    def _handle(self, event: WalletEvent) -> bool:
        """Tell of an event, skip it, or leave it for later. Return True if a notification was sent."""
        is_early = event.time_ms < self._started_ms
        due_ms = self._started_ms + _CATCH_UP_MS if is_early else event.time_ms + _GRACE_MS
        if asked_in(event) and now_ms() < due_ms:
            return False
        if (asking := self._unannounced(event)) is not None:
            if self._may_sign_by_itself(asking) and now_ms() < due_ms + _AUTOMATIC_MS:
                return False
            self._announce(event, asking)
            return True
        if self._is_news(event):
            if not self._backlog.is_kept([event]):
                return False
            notice_of = late_deposit_notice if self._is_late_deposit(event) else event_notice
            self._deliver(notice_of(event, amounts=self._config.amounts))
            return True
        self._done.add(event.cursor)
        return False

    def _unannounced(self, event: WalletEvent) -> Asking | None:
        """Return an event's request, if that still waits for a person and nobody has been told."""
        reported = event.payment
        if not asked_in(event) or reported is None or self._store.was_notified(reported.request_id or ""):
            return None
        payment_id = bytes.fromhex(reported.id)
        state = self._ledger.state_of(payment_id)
        payment = state.payments.get(payment_id)
        asking = None if payment is None else _asking(state, payment)
        if asking is None or not still_asking(event, asking):
            return None
        is_open = asking.request_id.hex() == reported.request_id and asking.expires_ms > now_ms()
        return asking if is_open else None

    def _announce(self, event: WalletEvent, asking: Asking) -> None:
        self._deliver(request_notice(event, asking, amounts=self._config.amounts))
        self._store.store_notified(asking.request_id.hex(), asking.expires_ms, now_ms())

    def _may_sign_by_itself(self, asking: Asking) -> bool:
        """Return True if the nodes that approve, and the connected ones that have yet to answer, are enough."""
        nodes = (verdict for verdict in asking.verdicts if not verdict.approver)
        willing = sum(v.decision == "approve" or (v.decision is None and v.reach == "online") for v in nodes)
        return willing >= self._wallet.routes[asking.leaf].approvals

    def _deliver(self, notice: Notice) -> None:
        cursor = notice.event.cursor
        self._tries[cursor] += 1
        if self._config.command and self._tries[cursor] >= _COMMAND_TRIES:
            self._done.add(cursor)
        self._send(notice)
        self._done.add(cursor)
        self._failures = 0


def _asking(state: PaymentState, payment: Payment) -> Asking | None:
    if (channel := payment.channel) is not None:
        is_open = channel.open_request_id and payment.stop is None
        return (
            Asking(channel.open_request_id, payment.record.deadline_ms, channel.verdicts) if is_open else None
        )
    attempt = state.to_request(payment)
    if attempt is None or (request := attempt.request) is None:
        return None
    return Asking(request.id, request.expires_ms, attempt.verdicts, attempt.record.role, attempt.record.leaf)
