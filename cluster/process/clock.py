"""The system's clocks, as the state machines take them."""

from __future__ import annotations

import time

from cluster.protocol.machine.step import Now

__all__ = ["system_clock"]


def system_clock() -> Now:
    """Read the system's wall and monotonic clocks, and on Linux the time spent suspended."""
    wall_ms, monotonic_ms = time.time_ns() // 1_000_000, time.monotonic_ns() // 1_000_000
    if not hasattr(time, "CLOCK_BOOTTIME"):
        return Now(wall_ms, monotonic_ms)
    since_boot_ms = time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000
    return Now(wall_ms, monotonic_ms, since_boot_ms - monotonic_ms)
