"""Interleaved timing: the implementations being compared take turns, and their medians are reported."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from statistics import median


def interleaved(rivals: Mapping[str, Callable[[], Callable[[], object]]], *, turns: int) -> dict[str, float]:
    """Return the median CPU time of each rival, in microseconds.

    A rival is a function that does one turn's untimed setup and returns the function to time. Every rival runs
    once per turn, in rotating order, so that clock speed changes and background load affect all alike.
    """
    names = list(rivals)
    taken: dict[str, list[int]] = {name: [] for name in names}
    for turn in range(-max(3, turns // 20), turns):  # the first few warm up
        shift = turn % len(names)
        for name in names[shift:] + names[:shift]:
            timed = rivals[name]()
            started = time.thread_time_ns()
            timed()
            spent = time.thread_time_ns() - started
            if turn >= 0:
                taken[name].append(spent)
    return {name: median(values) / 1000 for name, values in taken.items()}


def percentile(values: list[float], share: float) -> float:
    """Return the nearest-rank percentile of `values`, for `share` from 0 to 1."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]
