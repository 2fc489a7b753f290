"""The prompts with which an inviter and a newcomer compare confirmation codes."""

from __future__ import annotations

from assent.cli.common.call import Call
from assent.cli.joining.screen import code_lines
from assent.cli.joining.terminal_owner import ask_for_code
from cluster.features.pairing.protocol.admission.steps import Compare

__all__ = ["TerminalCodes"]


class TerminalCodes:
    """Shows this device's code, and asks for the other's. Implements `CodeReader`."""

    def __init__(self, call: Call) -> None:
        self._call = call

    def show_codes(self, comparison: Compare) -> None:
        """Print the common words and this device's code."""
        advice = "Take the other code only from the other screen, or from its user in person or on a call."
        self._call.output.talk("\n".join(["", *code_lines(comparison), "", advice]))

    def confirmation_code(self, name: str, *, is_retry: bool) -> str | None:
        """Prompt for the confirmation code that the device `name` shows. Return None if the user types `no`."""
        return ask_for_code(self._call.output, name, is_retry=is_retry)
