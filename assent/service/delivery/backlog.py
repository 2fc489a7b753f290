"""The next events for one subscription in one wallet, read ahead from the event log."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable

from assent._client.deliveries.store import DeliveryStore, Position
from assent._client.keeping import NotKept
from assent._client.payment_state.events.event_log import EventLog, WalletEvent
from assent._client.store_gate import StoreGate, says_not_paid
from cluster.errors import StateError

__all__ = ["READ_AHEAD", "Backlog", "Warn", "now_ms"]

Warn = Callable[[str, str], None]
"""Logs a warning about a destination, given its code and its text."""

READ_AHEAD = 1024
_PAGE = 256
_STORE_RETRY_S = 1.0

_SAVE_EVERY_S = 1.0
"""Each write makes the wallet's worker load its payments again. After a kill, the unsaved events are sent again."""


def now_ms() -> int:
    """Return the current Unix time in milliseconds."""
    return int(time.time() * 1000)


class Backlog:
    """Holds in `events` the oldest wanted events that are not done with, and stores the position before them."""

    def __init__(
        self, store: DeliveryStore, is_wanted: Callable[[WalletEvent], bool], warn: Warn, gate: StoreGate
    ) -> None:
        self._gate = gate
        self._ask_store_at = 0.0
        self._store, self._is_wanted, self._warn = store, is_wanted, warn
        self._log, self._saved, self._save_at = EventLog(store.book), store.position(), 0.0
        self._done, self.failing_since_ms = self._saved or Position(self._log.before(store.since_ms))
        self._read = self._done
        self.events: deque[WalletEvent] = deque()

    @property
    def is_done(self) -> bool:
        """True if the log has no event left to send, and the position is stored."""
        is_saved = self._saved == Position(self._read, self.failing_since_ms)
        return is_saved and not self.events and self._log.latest() == self._read

    def read(self, *, only_kept: bool = True) -> None:
        """Add new events from the log, until there are `READ_AHEAD` or no more. `only_kept` applies `is_kept`."""
        while len(self.events) < READ_AHEAD and (page := self._next_page()):
            if only_kept and not self.is_kept(page):
                return
            self.events.extend(filter(self._is_wanted, page))
            self._read = page[-1].cursor

    def pop(self) -> WalletEvent:
        """Mark the oldest event as done with, and return it."""
        event = self.events.popleft()
        self._done = event.cursor
        return event

    def save(self, *, at_once: bool = False) -> None:
        """Store the position if it has changed, at most once a second unless `at_once`."""
        if not self.events:
            self._done = self._read
        position = Position(self._done, self.failing_since_ms)
        if position != self._saved and (at_once or time.monotonic() >= self._save_at):
            self._store.store_position(position)
            self._saved, self._save_at = position, time.monotonic() + _SAVE_EVERY_S

    def is_kept(self, events: list[WalletEvent]) -> bool:
        """Wait for the state store, and return True if it confirms the records behind these events."""
        if time.monotonic() < self._ask_store_at:
            return False
        try:
            self._gate.kept(fresh=any(map(says_not_paid, events))).result()
        except NotKept:
            self._ask_store_at = time.monotonic() + _STORE_RETRY_S
            return False
        return True

    def _next_page(self) -> list[WalletEvent]:
        try:
            return self._log.after(self._read, _PAGE)
        except StateError as error:
            if error.code != "cursor-expired":
                raise
        self._warn("cursor-expired", "the wallet's event log was rebuilt; continuing from its start")
        self._read = self._log.before(self._store.since_ms)
        return self._log.after(self._read, _PAGE)
