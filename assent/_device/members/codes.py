"""Has the user of an inviter or a newcomer compare confirmation codes."""

from __future__ import annotations

from typing import Protocol

from cluster.features.pairing.protocol.admission.steps import Compare, Comparing

__all__ = ["CodeReader", "compare"]


class CodeReader(Protocol):
    """The prompts for comparing codes. A front end implements them."""

    def show_codes(self, comparison: Compare) -> None:
        """Show the common words and this device's confirmation code."""

    def confirmation_code(self, name: str, *, is_retry: bool) -> str | None:
        """Ask for the confirmation code that the device `name` shows. Return None if the user declines."""


def compare(machine: Comparing, comparison: Compare, reader: CodeReader) -> None:
    """Ask for the other device's code until the admission is confirmed or rejected."""
    reader.show_codes(comparison)
    is_retry = False
    while not machine.is_rejected and not machine.is_confirmed:
        typed = reader.confirmation_code(comparison.other, is_retry=is_retry)
        if typed is None:
            machine.reject()
        else:
            machine.enter_code(typed)
        is_retry = True
