"""Runs a client's activity queries and requests about channels.

Each is sent to a coordinator once that has greeted, and never to one of another release.
"""

from __future__ import annotations

import math
from collections.abc import Container

from cluster.devices.activity import ActivitySearch
from cluster.devices.greetings import Greetings
from cluster.devices.host_call import HostCall
from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message

SEARCH_LIFE_MS = 60_000
"""How long a process retries an activity query. This includes connecting, and every page on a slow link."""

PER_ROUND = 16
"""The most queries and calls that are repeated at once."""

Exchange = ActivitySearch | HostCall


class Exchanges:
    """A client's unfinished exchanges, each with the monotonic time at which it is given up."""

    def __init__(self, greetings: Greetings) -> None:
        self._greetings = greetings
        self._until_ms: dict[Exchange, float] = {}
        self._backoffs: dict[Exchange, Backoff] = {}
        self._sent_to: dict[Exchange, set[bytes]] = {}

    def begin(self, exchange: Exchange, turn: Turn) -> list[bytes]:
        """Start an exchange. Return the coordinators that must be greeted first."""
        self._until_ms[exchange] = turn.now.monotonic_ms + _life_ms(exchange)
        self._backoffs[exchange] = Backoff(longest_ms=ATTENDED_PAUSE_MS)
        self._sent_to[exchange] = set()
        return self._send(turn)

    def repeat(self, turn: Turn) -> list[bytes]:
        """Resend the unanswered messages. Return the coordinators that must be greeted first."""
        now_ms = turn.now.monotonic_ms
        self._backoffs = backoffs = {
            item: backoff for item, backoff in self._backoffs.items() if item in self._until_ms
        }
        self._sent_to = {item: self._sent_to[item] for item in backoffs}
        due = [item for item in backoffs if item.awaited and backoffs[item].is_due(now_ms)]
        due.sort(key=lambda item: backoffs[item].due_ms)
        chosen = due[:PER_ROUND]
        for exchange in chosen:
            backoffs[exchange].sent(now_ms, _size(exchange))
        return self._send(turn, again=chosen)

    def reset(self) -> None:
        """End the pauses after a reconnection."""
        for backoff in self._backoffs.values():
            backoff.reset()

    def receive(self, message: Message, turn: Turn) -> None:
        """Pass a coordinator's greeting or reply to every exchange, and send what can be sent next."""
        for exchange in self._until_ms:
            exchange.receive(message)
        self._send(turn)

    def _send(self, turn: Turn, *, again: Container[Exchange] = ()) -> list[bytes]:
        now_ms, silent = turn.now.monotonic_ms, dict[bytes, None]()
        self._until_ms = {item: ms for item, ms in self._until_ms.items() if item.awaited and ms > now_ms}
        for exchange in self._until_ms:
            for coordinator in exchange.awaited:
                if self._greetings.is_refused(coordinator):
                    exchange.skip(coordinator)
                elif not self._greetings.has_greeted(coordinator):
                    silent[coordinator] = None
                else:
                    exchange.send(coordinator, turn, again=exchange in again)
                    self._note_first(exchange, coordinator, now_ms)
        return list(silent)

    def _note_first(self, exchange: Exchange, coordinator: bytes, now_ms: int) -> None:
        """Begin the pause with the first message to a coordinator, which may have waited for its greeting."""
        if coordinator not in self._sent_to[exchange]:
            self._sent_to[exchange].add(coordinator)
            self._backoffs[exchange].reset()
            self._backoffs[exchange].sent(now_ms, _size(exchange))


def _life_ms(exchange: Exchange) -> float:
    if isinstance(exchange, HostCall):
        return math.inf  # only its caller ends it, and may send no other until it is answered
    return SEARCH_LIFE_MS


def _size(exchange: Exchange) -> int:
    return len(exchange.payload) if isinstance(exchange, HostCall) else 0
