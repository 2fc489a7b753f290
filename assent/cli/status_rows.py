"""Marks the lines of `assent status` that are alarms or warnings."""

from __future__ import annotations

from assent.events import Level
from cluster.errors import one_line

__all__ = ["Row", "alarm", "row", "warning"]


class Row(str):
    """A line with the level that gives it its colour. A plain string is only information."""

    level: Level


def row(text: str, *, is_alarm: object = False, is_warning: object = False) -> Row:
    """Return an escaped line, with the highest level whose condition holds."""
    made = Row(one_line(text))
    made.level = Level.REFUSAL if is_alarm else Level.WARNING if is_warning else Level.INFO
    return made


def alarm(text: str) -> Row:
    """Return a line about something that stops signing, or can lose coins."""
    return row(text, is_alarm=True)


def warning(text: str) -> Row:
    """Return a line about something that needs the owner."""
    return row(text, is_warning=True)
