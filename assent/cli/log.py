"""The log of a running process: lines of key=value on stderr."""

from __future__ import annotations

import sys
from datetime import UTC, datetime

__all__ = ["Log"]


class Log:
    """Says what happens, each value as Python writes it, so that none can repaint what stands around it."""

    def __init__(self, role: str) -> None:
        self._role = role

    def info(self, event: str, **facts: object) -> None:
        """Something that is as it should be."""
        self._write("info", event, facts)

    def warning(self, event: str, **facts: object) -> None:
        """Something that the owner should look at."""
        self._write("warning", event, facts)

    def _write(self, level: str, event: str, facts: dict[str, object]) -> None:
        timestamp = datetime.now(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")
        line = {"timestamp": timestamp, "level": level, "event": event, "role": self._role, **facts}
        # One piece with its end, so that lines of two threads do not mix.
        print(
            " ".join(f"{key}={value!r}" for key, value in line.items()) + "\n",
            end="",
            file=sys.stderr,
            flush=True,
        )
