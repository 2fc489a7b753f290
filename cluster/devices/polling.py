"""Chooses the few open requests about which a device asks in one round. Coordinators send most news unasked."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.protocol.machine.pacing import LONGEST_PAUSE_MS, Backoff

PER_ROUND, FOR_NEWEST = 8, 2
"""The most requests in a round, and how many of those places go to the newest, for which somebody may be waiting."""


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
