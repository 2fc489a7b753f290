"""A limit on work that does not depend on the speed or the load of the machine."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

_STUCK_CPU_S = 60
"""No count sees work inside one call of C, such as a backtracking pattern. Load does not use up CPU time."""


def _stuck(*_: object) -> None:
    raise AssertionError(f"still computing after {_STUCK_CPU_S} s of CPU")


@contextmanager
def _watchdog() -> Iterator[None]:
    previous = signal.signal(signal.SIGVTALRM, _stuck)
    signal.setitimer(signal.ITIMER_VIRTUAL, _STUCK_CPU_S)
    try:
        yield
    finally:
        left_s, _ = signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, previous)
    if not left_s:  # a parser has turned the error into a refusal
        _stuck()


@contextmanager
def at_most_calls(limit: int) -> Iterator[None]:
    """Fail if this thread calls more Python and built-in functions in the block, or is stuck in one."""
    calls = 0

    def count(frame: object, event: str, argument: object) -> None:
        nonlocal calls
        if event in {"call", "c_call"}:
            calls += 1

    previous = sys.getprofile()
    with nullcontext() if sys.platform == "emscripten" else _watchdog():
        sys.setprofile(count)
        try:
            yield
        finally:
            sys.setprofile(previous)
    assert calls <= limit, f"{calls:,} calls, and the limit is {limit:,}"
