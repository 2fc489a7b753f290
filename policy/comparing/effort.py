"""Limits the work spent on proving one policy stricter than another, so a hostile policy cannot stall a node."""

from __future__ import annotations

from dataclasses import dataclass


class TooHard(Exception):
    """Comparing two policies took too many steps, so neither is proved to be stricter."""


@dataclass(slots=True)
class Effort:
    """The number of steps left for comparing two policies. One step is roughly one comparison of two conditions."""

    left: int

    def spend(self, steps: int) -> None:
        """Use up `steps`, raising TooHard if that exceeds the limit."""
        self.left -= steps
        if self.left < 0:
            raise TooHard
