"""Delivers one wallet's events to one endpoint as Standard Webhooks, at least once and normally in order.

A failure does not tell whether the endpoint is down or rejects that one event. So the oldest event is tried again
together with one later event, at least once a minute. If the oldest is accepted, delivery goes on in order. If only
the later one is, those before it are postponed: each is retried by itself, at growing intervals. An endpoint that is
down thus costs two requests a minute and no writes, however long its backlog is.
"""

from __future__ import annotations

import base64
import hmac
import time

from assent._client.deliveries.posting import NotDelivered, Poster
from assent._client.deliveries.store import DeliveryStore, Postponed
from assent._client.payment_state.events.event_log import WalletEvent
from assent._client.settings.service_config import WebhookConfig
from assent._client.store_gate import StoreGate
from assent.service.delivery.backlog import READ_AHEAD, Backlog, Warn, now_ms
from assent.service.delivery.event_body import event_body

__all__ = ["WebhookSender"]

_MINUTE_S, _HOUR_S = 60, 3600

_RETRY_DELAYS_S = (
    5,
    _MINUTE_S,
    9 * _MINUTE_S,
    50 * _MINUTE_S,
    *(hours * _HOUR_S for hours in (2, 7, 14, 24, 24)),
)
"""The time before each retry of a postponed event. It adds up to three days."""

_PAUSES_S = (5, 10, 20, 40, 60)
"""The time between tries while an endpoint accepts nothing. The last is repeated."""

_GIVE_UP_MS = 72 * _HOUR_S * 1000

_TRIES_BEFORE_GIVING_UP = 15
"""After a long stop, the endpoint gets about ten minutes to start too."""

_TURN_S = 1.0
"""How long new events are sent before postponed ones, and other wallets, get their turn."""


class WebhookSender:
    """Sends a wallet's events to one endpoint. Call `step` again and again."""

    def __init__(
        self, config: WebhookConfig, poster: Poster, store: DeliveryStore, warn: Warn, gate: StoreGate
    ) -> None:
        self._secret, self._poster, self._store, self._warn = config.secret, poster, store, warn
        types = frozenset(config.only.events)
        self._backlog = Backlog(store, lambda event: not types or event.type in types, warn, gate)
        self._failures, self._resume_at = 0, 0.0

    @property
    def is_at_rest(self) -> bool:
        """True if only a new event can give `step` work."""
        return self._backlog.is_done and self._store.next_due(2**62) is None

    def step(self) -> bool:
        """Send what is due, for about a second. Return True if more can be sent at once."""
        if time.monotonic() < self._resume_at:
            return False
        self._backlog.read()
        has_sent = self._send_new()
        has_retried = self._send_postponed()
        self._backlog.save(at_once=bool(self._failures))
        if self._failures:
            self._resume_at = time.monotonic() + _PAUSES_S[min(self._failures, len(_PAUSES_S)) - 1]
        return has_sent or has_retried

    def _send_new(self) -> bool:
        backlog, end, has_sent = self._backlog, time.monotonic() + _TURN_S, False
        while backlog.events and time.monotonic() < end:
            if self._send(backlog.events[0]):
                backlog.pop()
            elif not self._overtake():
                self._note_failure()
                return False
            self._failures, backlog.failing_since_ms, has_sent = 0, None, True
        return has_sent

    def _overtake(self) -> bool:
        """Try a later event, and if it is accepted, postpone those before it.

        The distance doubles with each failure, because an endpoint may reject a whole run of similar events.
        """
        backlog = self._backlog
        distance = min(2 ** (self._failures % READ_AHEAD.bit_length()), len(backlog.events) - 1)
        if not distance or not self._send(backlog.events[distance]):
            return False
        due_ms = now_ms() + _RETRY_DELAYS_S[0] * 1000
        self._store.postpone([Postponed(backlog.pop(), 0, due_ms) for _ in range(distance)])
        backlog.pop()
        return True

    def _note_failure(self) -> None:
        backlog, limit_ms = self._backlog, now_ms() - _GIVE_UP_MS
        self._failures += 1
        backlog.failing_since_ms = backlog.failing_since_ms or now_ms()
        # The extra hour makes one warning cover an hour's events.
        is_overdue = max(backlog.failing_since_ms, backlog.events[0].time_ms) < limit_ms - _HOUR_S * 1000
        if is_overdue and self._failures >= _TRIES_BEFORE_GIVING_UP:
            self._drop_until(limit_ms)

    def _drop_until(self, limit_ms: int) -> None:
        backlog, count = self._backlog, 0
        first = last = backlog.events[0]
        while backlog.events and backlog.events[0].time_ms < limit_ms:
            last, count = backlog.pop(), count + 1
            backlog.read()
        if not backlog.events:
            self._failures, backlog.failing_since_ms = 0, None
        self._give_up(
            f"event {first.cursor}" if count == 1 else f"{count} events, {first.cursor} to {last.cursor},"
        )

    def _send_postponed(self) -> bool:
        """Retry the postponed events that are due; only one while the endpoint accepts nothing."""
        end, has_retried = time.monotonic() + _TURN_S, False
        while time.monotonic() < end and (due := self._store.next_due(now_ms())) is not None:
            self._retry(due)
            if self._failures:
                return False
            has_retried = True
        return has_retried

    def _retry(self, due: Postponed) -> None:
        event, retries = due.event, due.retries + 1
        if self._send(event):
            self._store.forget_postponed(event.cursor)
        elif retries < len(_RETRY_DELAYS_S):
            self._store.postpone([Postponed(event, retries, now_ms() + _RETRY_DELAYS_S[retries] * 1000)])
        else:
            self._give_up(f"event {event.cursor}")
            self._store.forget_postponed(event.cursor)

    def _give_up(self, what: str) -> None:
        self._warn(
            "webhook-given-up", f"gave up on {what} after three days; the event log still has every event"
        )

    def _send(self, event: WalletEvent) -> bool:
        body, timestamp = event_body(event), str(int(time.time()))
        signature = hmac.digest(self._secret, f"{event.cursor}.{timestamp}.".encode() + body, "sha256")
        headers = {
            "Content-Type": "application/json",
            "webhook-id": event.cursor,
            "webhook-timestamp": timestamp,
            "webhook-signature": f"v1,{base64.b64encode(signature).decode()}",
        }
        try:
            self._poster.post(body, headers)
        except NotDelivered as error:
            self._warn(error.code, f"an event was not delivered, and is tried again: {error}")
            return False
        return True
