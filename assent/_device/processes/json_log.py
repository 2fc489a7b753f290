"""Make every line that a long-running process writes on stderr one JSON object, whoever writes it."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, redirect_stderr
from io import TextIOBase
from itertools import pairwise
from threading import local
from typing import TextIO, cast

from assent.log import entry_of
from cluster.errors import ClusterError

__all__ = ["as_text", "json_stderr"]

_ERROR_PREFIX = "assent: "

_ROLES = {
    "run": "device",
    "node run": "node",
    "coordinator run": "coordinator",
    "service run": "service",
    "notify run": "notifier",
    "serve-wallets": "service",
}


@contextmanager
def json_stderr(arguments: Sequence[str], default_format: str) -> Iterator[None]:
    """Turn stderr into JSON lines for a `with` block, if the command line is that of a process that should log so.

    This looks at the raw arguments, so that it also covers an error in parsing them.
    """
    role = _ROLES.get(" ".join(arguments[:1])) or _ROLES.get(" ".join(arguments[:2]))
    if role is None or _chosen_format(arguments, default_format) != "json":
        yield
        return
    with _JsonLines(sys.stderr, role) as lines, redirect_stderr(cast("TextIO", lines)):
        yield


def as_text(line: str) -> str:
    """Return a fatal error's JSON line as the text format has it, and any other line unchanged."""
    try:
        entry = json.loads(line)
        return f"{_ERROR_PREFIX}{entry['message']}" if entry["level"] == "error" else line
    except (ValueError, KeyError, TypeError):
        return line


def _chosen_format(arguments: Sequence[str], default: str) -> str:
    words = [part for argument in arguments for part in argument.split("=", 1)]
    values = [value for option, value in pairwise(words) if option == "--log-format"]
    return values[-1] if values else default


class _JsonLines(TextIOBase):
    """Stands in for stderr. `Log` calls `write_entry`; any other text becomes the `message` of an entry."""

    def __init__(self, stream: TextIO, role: str) -> None:
        self._stream, self._role = stream, role
        self._unfinished = local()

    def write_entry(self, entry: Mapping[str, object]) -> None:
        line = json.dumps({**entry, "message": entry.get("message") or entry["event"]}, default=str)
        self._stream.write(f"{line}\n")
        self._stream.flush()

    def write(self, text: str) -> int:
        *lines, self._unfinished.text = (self._take_unfinished() + text).split("\n")
        for line in filter(str.strip, lines):
            self._write_line(line)
        return len(text)

    def flush(self) -> None:
        """Write the unfinished line. At a terminal that is the passphrase prompt, which stays as it is."""
        text = self._take_unfinished()
        if text and self._stream.isatty():
            self._stream.write(text)
            self._stream.flush()
        elif text.strip():
            self._write_line(text)

    def _take_unfinished(self) -> str:
        text, self._unfinished.text = getattr(self._unfinished, "text", ""), ""
        return text

    def _write_line(self, line: str) -> None:
        if not line.startswith(_ERROR_PREFIX):
            self.write_entry(entry_of("info", "output", self._role, {"message": line}))
            return
        error = sys.exception()  # a front end prints an error while it handles it
        if isinstance(error, KeyboardInterrupt):
            self.write_entry(entry_of("info", "interrupted", self._role, {}))
            return
        code = {"code": error.code} if isinstance(error, ClusterError) else {}
        facts: dict[str, object] = {**code, "message": line.removeprefix(_ERROR_PREFIX)}
        self.write_entry(entry_of("error", "fatal error", self._role, facts))
