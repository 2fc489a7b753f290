# tier: quick
"""Handlers run when a timer expires or an event affects them, and not on other messages."""

from types import SimpleNamespace

from cluster.protocol.machine.scheduler import MAX_IDLE_MS, HandlerScheduler
from cluster.protocol.machine.step import Now


def test_handlers_rest_until_they_are_due_or_disturbed():
    rest, woken = HandlerScheduler(), []

    def wake(turn):
        woken.append(turn.now.monotonic_ms)
        return None, 50 if turn.now.monotonic_ms < 50 else None

    def tick(*moments):
        return [rest.tick(wake, SimpleNamespace(now=Now(0, ms))) for ms in moments]

    assert tick(0, 49, 50, 51) == [50, 50, None, None]
    rest.disturb()
    tick(60, 59 + MAX_IDLE_MS, 60 + MAX_IDLE_MS)
    assert woken == [0, 50, 60, 60 + MAX_IDLE_MS]
