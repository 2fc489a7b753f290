"""Formats a date for this device's owner."""

from __future__ import annotations

from datetime import UTC, datetime

__all__ = ["local_date"]

_LAST_S = 253_402_128_000
"""9999-12-30. A time that a peer reported may be later, which `datetime` cannot hold."""


def local_date(wall_ms: int, *, with_zone: bool = False) -> str:
    """Format a time in this device's time zone, rounded down to the minute."""
    local = datetime.fromtimestamp(min(wall_ms // 1000, _LAST_S), UTC).astimezone()
    return local.strftime("%Y-%m-%d %H:%M %Z" if with_zone else "%Y-%m-%d %H:%M")
