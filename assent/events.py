"""Typed progress events. Workflows report them to a callback, and each front end decides how to show them."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import ClassVar

from msgspec import Struct

__all__ = ["Event", "Level", "Progress", "ignore"]


class Level(Enum):
    """How prominent an event is. The command line colours by it, and shows DETAIL only with `--verbose`."""

    DETAIL = "detail"
    INFO = "info"
    APPROVAL = "approval"
    WARNING = "warning"
    REFUSAL = "refusal"


class Event(Struct, frozen=True):
    """Something that happened while a workflow ran. A subclass holds the facts as fields."""

    level: ClassVar[Level] = Level.INFO

    def describe(self) -> str:
        """Return the event in plain English, without colour."""
        raise NotImplementedError

    def describe_fully(self) -> str:
        """Act as `describe`, but sum nothing up. The command line shows this with `--verbose`."""
        return self.describe()


Progress = Callable[[Event], None]
"""Receives each event as it happens."""


def ignore(event: Event) -> None:
    """Discard an event. Pass this where nobody watches the progress."""
