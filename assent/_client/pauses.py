"""The pauses between the questions of whoever waits for an answer."""

from __future__ import annotations

__all__ = ["pause_after"]


def pause_after(waited_s: float, shortest_s: float, longest_s: float) -> float:
    """Return a pause that grows with the wait so far, so that it delays an answer by at most a fifth."""
    return min(max(shortest_s, waited_s / 5), longest_s)
