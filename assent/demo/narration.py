"""Tells what a demo does: numbered steps with notes below them."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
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
    _has_told: bool = False

    @property
    def seconds(self) -> float:
        """The time since the demo began."""
        return round(time.monotonic() - self._started, 1)

    def step(self, text: str) -> None:
        """Announce the next step."""
        self._step, self._has_told = self._step + 1, True
        self.tell(f"[{self._step}/{self.steps}] {text}")

    def note(self, text: str) -> None:
        """Tell a result of the current step. Leading spaces indent it further."""
        self._has_told = True
        margin = " " * (6 + len(text) - len(text.lstrip()))
        for line in wrap(text.strip(), WIDTH, initial_indent=margin, subsequent_indent=margin + "  "):
            self.tell(line)

    @contextmanager
    def reassuring(self, every_s: float = 8.0) -> Iterator[None]:
        """During a `with` block, say that the demo still runs after each `every_s` seconds without a line."""
        done = threading.Event()

        def watch() -> None:
            while not done.wait(every_s):
                if not self._has_told:
                    self.note(f"  still working ({self.seconds:.0f} s)")
                self._has_told = False

        thread = threading.Thread(target=watch, daemon=True)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def end(self, root: Path, *commands: str) -> None:
        """Say where the files are, and which commands to try next."""
        self.tell("")
        self.tell(f"Done in {self.seconds:.0f} s. The demo's files remain in")
        self.tell(f"  {root}")
        self.tell("Try next:")
        for command in commands:
            self.tell(f"  {command}")
