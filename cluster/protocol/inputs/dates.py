"""Parse a date that a user types."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

from cluster.errors import UsageError

__all__ = ["until_ms"]

_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def until_ms(text: str, option: str) -> int:
    """Parse a date such as `2027-01-31` into the Unix time, in ms, at which that day ends in UTC."""
    try:
        if not _DATE.fullmatch(text):
            raise ValueError
        day = datetime.strptime(text, "%Y-%m-%d").replace(tzinfo=UTC)
        return (day + timedelta(days=1) - _EPOCH) // timedelta(milliseconds=1)
    except (ValueError, OverflowError):
        raise UsageError(
            f"{option}: invalid date; write the last day, such as 2027-01-31", code="invalid-date"
        ) from None
