"""The log of a running node, coordinator or wallet service: lines of `key=value` pairs, or of JSON, on stderr."""

from __future__ import annotations

import sys
from contextlib import suppress
from datetime import UTC, datetime

__all__ = ["FORMAT_VARIABLE", "Log", "entry_of"]

FORMAT_VARIABLE = "ASSENT_LOG_FORMAT"


def entry_of(level: str, event: str, role: str, facts: dict[str, object]) -> dict[str, object]:
    """Return the fields of a log line that is written now."""
    timestamp = datetime.now(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")
    return {"timestamp": timestamp, "level": level, "event": event, "role": role, **facts}


class Log:
    """Writes log lines. Values are printed with `repr`, so that none can inject terminal escapes or forge a field."""

    def __init__(self, role: str) -> None:
        self._role = role

    def info(self, event: str, **facts: object) -> None:
        """Log a normal event."""
        _write(entry_of("info", event, self._role, facts))

    def warning(self, event: str, **facts: object) -> None:
        """Log an event that needs the owner's attention."""
        _write(entry_of("warning", event, self._role, facts))


def _write(entry: dict[str, object]) -> None:
    with suppress(OSError):  # a full disk must not end the thread that reports it
        if hasattr(sys.stderr, "write_entry"):  # `assent._device.processes.json_log` has replaced it
            sys.stderr.write_entry(entry)
        else:
            # One write, including the newline, so that lines from two threads do not interleave.
            line = " ".join(f"{key}={value!r}" for key, value in entry.items())
            print(f"{line}\n", end="", file=sys.stderr, flush=True)
