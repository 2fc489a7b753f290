"""Formats a date for this device's owner."""

from __future__ import annotations

import time

__all__ = ["local_date"]


def local_date(wall_ms: int) -> str:
    """Format a time in this device's time zone, to the nearest minute."""
    return time.strftime("%Y-%m-%d %H:%M %Z", time.localtime((wall_ms + 30_000) // 1000))
