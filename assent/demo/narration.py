"""Tells what a demo does: numbered steps with notes below them."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import wrap

__all__ = ["Narration"]

WIDTH = 110


@dataclass(slots=True)
class Narration:
    """The account of a demo with this many `steps`. `tell` receives each line."""

    tell: Callable[[str], None]
    steps: int
    _step: int = 0
    _started: float = field(default_factory=time.monotonic)

    @property
    def seconds(self) -> float:
        """The time since the demo began."""
        return round(time.monotonic() - self._started, 1)

    def step(self, text: str) -> None:
        """Announce the next step."""
        self._step += 1
        self.tell(f"[{self._step}/{self.steps}] {text}")

    def note(self, text: str) -> None:
        """Tell a result of the current step. Leading spaces indent it further."""
        margin = " " * (6 + len(text) - len(text.lstrip()))
        for line in wrap(text.strip(), WIDTH, initial_indent=margin, subsequent_indent=margin + "  "):
            self.tell(line)

    def end(self, root: Path, *commands: str) -> None:
        """Say where the files are, and which commands to try next."""
        self.tell("")
        self.tell(f"Done in {self.seconds:.0f} s. The demo's files remain in")
        self.tell(f"  {root}")
        self.tell("Try next:")
        for command in commands:
            self.tell(f"  {command}")
