"""Decides which of a client's open signing requests to send again, and which to ask about."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence

from cluster.devices.client_views import ENDED, SigningView
from cluster.protocol.machine.pacing import FIRST_PAUSE_MS, LONGEST_PAUSE_MS, Backoff
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.window import Window
from cluster.protocol.messages.states import StatusState

PLACES = 16
"""How many messages about requests without a status may be unanswered."""

PER_ROUND, FOR_NEWEST = 8, 2
"""The most requests in a round, and how many of those places go to the newest, for which somebody may be waiting."""


def needs_resend(view: SigningView, coordinator: bytes, wall_ms: int) -> bool:
    """Return True if a coordinator may lack a request. Once that has expired, only its status can be queried.

    A client that waits changes its coordinator twice a minute, and must not send its whole backlog each time.
    """
    is_unknown = view.state == StatusState.UNSENT and coordinator not in view.open_at
    return is_unknown and view.may_send and view.asked.expires_at_ms >= wall_ms


class Following:
    """Asks a coordinator as fast as it answers about requests without a status, and polls the others in turn."""

    def __init__(self, views: Mapping[bytes, SigningView]) -> None:
        self._views = views
        self._window = Window(PLACES)
        self._unsent: deque[bytes] = deque()
        self._polling = Polling()
        self._rescues = Polling(longest_ms=FIRST_PAUSE_MS)

    def begin_round(self, coordinator: bytes, now: Now) -> list[SigningView]:
        """Return the requests to poll now, and queue the others that are due for `take_queued`."""
        rescues, polled, unsent = [], [], []
        for request_id, view in self._views.items():
            if view.final is not None or view.state in ENDED:
                continue
            if view.subject.claims_rescue:
                if view.backoff.is_due(now.monotonic_ms):
                    rescues.append(request_id)
            elif not _lacks_status(view, coordinator):
                polled.append(request_id)
            elif view.backoff.is_due(now.monotonic_ms):
                unsent.append(request_id)
        self._unsent = deque(sorted(unsent, key=lambda key: _turn_of(self._views[key], coordinator)))
        chosen = self._rescues.choose(rescues, now.monotonic_ms)
        for view in (self._views[request_id] for request_id in chosen):
            view.backoff.reset()
            view.backoff.sent(now.monotonic_ms, _size(view, coordinator, now))
        chosen += self._polling.choose(polled, now.monotonic_ms)
        for request_id in chosen:
            self._views[request_id].asked_at.add(coordinator)
        return [self._views[request_id] for request_id in chosen]

    def take_queued(self, coordinator: bytes, now: Now) -> list[SigningView]:
        """Return the queued requests that the window allows."""
        views, now_ms = [], now.monotonic_ms
        while self._unsent and self._window.has_room(now_ms):
            request_id = self._unsent.popleft()
            view = self._views.get(request_id)
            if view and _lacks_status(view, coordinator) and not self._window.awaits(request_id, now_ms):
                view.backoff.sent(now_ms, _size(view, coordinator, now))
                self._window.sent(request_id, _size(view, coordinator, now), now_ms)
                view.asked_at.add(coordinator)
                views.append(view)
        return views

    def answered(self, view: SigningView, coordinator: bytes, now_ms: int, *, is_news: bool) -> None:
        """Note that a coordinator has reported on a request."""
        request_id = view.subject.request_id
        self._window.answered(request_id, now_ms)
        view.backoff.reset()
        if view.open and view.state != StatusState.UNSENT:
            view.open_at.add(coordinator)
        else:
            view.open_at.clear()  # the others must confirm a failure without waiting for its turn
        if is_news:
            self._polling.hurry(request_id)

    def reset(self) -> None:
        """End all pauses, after a reconnection or a failover."""
        self._window.clear()
        self._polling.reset()
        for view in self._views.values():
            view.backoff.reset()


def _lacks_status(view: SigningView, coordinator: bytes) -> bool:
    return view.state in {StatusState.UNSENT, StatusState.ASKED_BEFORE} and coordinator not in view.open_at


def _size(view: SigningView, coordinator: bytes, now: Now) -> int:
    return len(view.request.letter) if needs_resend(view, coordinator, now.wall_ms) else 0


def _turn_of(view: SigningView, coordinator: bytes) -> tuple[bool, int]:
    return coordinator in view.asked_at, view.backoff.sent_ms or 0


# Chooses the few open requests about which a device asks in one round. Coordinators send most news unasked.


class Polling:
    """Takes requests in turn, each with a growing pause."""

    def __init__(self, longest_ms: int = LONGEST_PAUSE_MS) -> None:
        self._longest_ms = longest_ms
        self._backoffs: dict[bytes, Backoff] = {}

    def choose(self, request_ids: Sequence[bytes], now_ms: int) -> list[bytes]:
        """Return the requests to ask about now, out of all open ones, which are listed oldest first.

        One is chosen even if none is due, because its reply shows that the coordinator is alive.
        """
        self._backoffs = backoffs = {
            request_id: self._backoffs.get(request_id) or Backoff(longest_ms=self._longest_ms)
            for request_id in request_ids
        }
        due = [request_id for request_id in request_ids if backoffs[request_id].is_due(now_ms)]
        chosen = self._in_turn(due[:-FOR_NEWEST])[: PER_ROUND - FOR_NEWEST] + due[-FOR_NEWEST:]
        chosen = chosen or self._in_turn(request_ids)[:1]
        for request_id in chosen:
            backoffs[request_id].sent(now_ms)
        return chosen

    def hurry(self, request_id: bytes) -> None:
        """End the pause of a request that has news."""
        if request_id in self._backoffs:
            self._backoffs[request_id].reset()

    def reset(self) -> None:
        """End all pauses after a reconnection. The order of turns stays."""
        for backoff in self._backoffs.values():
            backoff.reset()

    def _in_turn(self, request_ids: Sequence[bytes]) -> list[bytes]:
        return sorted(request_ids, key=lambda request_id: self._backoffs[request_id].sent_ms or 0)
