"""What the workflows about stores and standbys report."""

from __future__ import annotations

from assent.events import Event, Level

__all__ = ["Caution", "Step"]


class Step(Event, frozen=True):
    """Something that may take a while has begun."""

    text: str

    def describe(self) -> str:
        """Return what it is."""
        return self.text


class Caution(Step, frozen=True):
    """The command goes on, but leaves something for the owner to do."""

    level = Level.WARNING
