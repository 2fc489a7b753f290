"""A work limit for proofs. Every node compares the profiles that it receives, and their author may be hostile."""

from __future__ import annotations

from dataclasses import dataclass


class TooHard(Exception):
    """A proof exceeded its step limit, so nothing is proved."""


@dataclass(slots=True)
class Effort:
    """The remaining steps of a proof. One step is roughly one comparison of two clauses."""

    left: int

    def spend(self, steps: int) -> None:
        """Use up `steps`, raising TooHard if that exceeds the limit."""
        self.left -= steps
        if self.left < 0:
            raise TooHard
