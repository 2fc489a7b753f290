"""Waiting for another thread or process, with one deadline for all tests."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from time import monotonic, sleep  # bound here, because some tests replace them with a simulated clock

PATIENCE_S = 200
"""Long enough for a busy machine, and shorter than the timeout for hung tests."""


def eventually[Result](look: Callable[[], Result], message: object = "", *, pause_s: float = 0.1) -> Result:
    """Return the first true result of `look`. Fail at the deadline with `message`, which may be a function."""
    turns = polls(message, pause_s=pause_s)
    while True:
        next(turns)
        if result := look():
            return result


def polls(message: object = "", *, pause_s: float = 0.1) -> Iterator[None]:
    """Yield at once and after each pause, and fail at the deadline: `eventually` in the form of a loop."""
    deadline_s = monotonic() + PATIENCE_S
    while monotonic() < deadline_s:
        yield
        sleep(pause_s)
    raise AssertionError(f"gave up after {PATIENCE_S} s: {message() if callable(message) else message}")
