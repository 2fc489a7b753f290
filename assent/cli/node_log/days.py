"""Reads the days that `assent node log` is asked for."""

from __future__ import annotations

from datetime import date, timedelta

from cluster.errors import UsageError
from policy.profile.wording import read_day, shown

__all__ = ["day_of"]

_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")


def day_of(text: str | None, option: str, today: date) -> date | None:
    """Parse YYYY-MM-DD, `today`, `yesterday` or a weekday, which means the last one, today included."""
    if text is None:
        return None
    days_ago = {"today": 0, "yesterday": 1}
    for number, name in enumerate(_WEEKDAYS):
        days_ago[name] = days_ago[name[:3]] = (today.weekday() - number) % 7
    if text.lower() in days_ago:
        return today - timedelta(days=days_ago[text.lower()])
    try:
        return read_day(text, is_lenient=True)
    except ValueError:
        raise UsageError(
            f"{option}: '{shown(text, 40)}' is no day; write YYYY-MM-DD, today, yesterday or a weekday",
            code="invalid-period",
        ) from None
