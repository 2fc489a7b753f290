"""Parse a date that a user types."""

from __future__ import annotations

from datetime import date, timedelta

from cluster.errors import UsageError
from policy.profile.wording import read_day

__all__ = ["until_ms"]

_EPOCH = date(1970, 1, 1)


def until_ms(text: str, option: str) -> int:
    """Parse a date such as `2027-01-31` into the Unix time, in ms, at which that day ends in UTC."""
    try:
        return (read_day(text) + timedelta(days=1) - _EPOCH) // timedelta(milliseconds=1)
    except (ValueError, OverflowError):
        raise UsageError(
            f"{option}: invalid date; write the last day, such as 2027-01-31", code="invalid-date"
        ) from None
