"""The log of a running node, coordinator or wallet service: lines of `key=value` pairs on stderr."""

from __future__ import annotations

import sys
from datetime import UTC, datetime

__all__ = ["Log"]


class Log:
    """Writes log lines. Values are printed with `repr`, so that none can inject terminal escapes or forge a field."""

    def __init__(self, role: str) -> None:
        self._role = role

    def info(self, event: str, **facts: object) -> None:
        """Log a normal event."""
        self._write("info", event, facts)

    def warning(self, event: str, **facts: object) -> None:
        """Log an event that needs the owner's attention."""
        self._write("warning", event, facts)

    def _write(self, level: str, event: str, facts: dict[str, object]) -> None:
        timestamp = datetime.now(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")
        line = {"timestamp": timestamp, "level": level, "event": event, "role": self._role, **facts}
        # One write, including the newline, so that lines from two threads do not interleave.
        print(
            " ".join(f"{key}={value!r}" for key, value in line.items()) + "\n",
            end="",
            file=sys.stderr,
            flush=True,
        )
