"""Reads every file that a user supplies, from a path or from standard input.

Editors, shells, chat and mail programs wrap text in byte order marks, UTF-16, quotes, backtick fences or `> `
prefixes. These wrappers are removed. The text itself, including its line endings, is preserved.
"""

from __future__ import annotations

import os
import re
import stat
from contextlib import suppress
from pathlib import Path

from cluster.errors import StateError

__all__ = ["STANDARD_INPUT", "read_user_file", "unwrapped"]

STANDARD_INPUT = Path("-")
"""The path that means standard input."""

_UTF_16 = ((re.compile(rb"\xff\xfe|[^\0]\0"), "utf-16-le"), (re.compile(rb"\xfe\xff|\0[^\0]"), "utf-16-be"))
"""Patterns that detect UTF-16 with or without a byte order mark. User-supplied text never contains a NUL."""
_QUOTES = ('""', "''", "“”", "‘’")
_NOT_QUOTED = re.compile(r"^[ \t]*[^>\s]", re.MULTILINE)
_QUOTED = re.compile(r"^[ \t]*> ?", re.MULTILINE)
_FENCED = re.compile(r"\s*```[^\n`]*\n((?:(?!```).)*)```\s*", re.DOTALL)


def read_user_file(path: Path, *, max_bytes: int) -> bytes:
    """Read a user-supplied file. Text is unwrapped and returned as UTF-8, and binary data is returned unchanged.

    Raises:
        StateError: the file is missing, unreadable, not a regular file, or larger than `max_bytes`.
    """
    try:
        data = _standard_input(max_bytes + 1) if path == STANDARD_INPUT else _file(path, max_bytes + 1)
    except (OSError, ValueError) as fault:
        if isinstance(fault, FileNotFoundError):
            raise StateError(f"{path}: no such file; check the path", code="file-not-found") from None
        reason = fault.strerror if isinstance(fault, OSError) and fault.strerror else "bad path"
        raise StateError(
            f"{path}: cannot be read ({reason}); check the path and its permissions", code="file-unreadable"
        ) from None
    if len(data) > max_bytes:
        raise StateError(
            f"{path}: is larger than {max_bytes // 1024} KiB; is it the right file?", code="file-too-large"
        )
    return unwrapped(data)


def unwrapped(data: bytes) -> bytes:
    """Strip byte order marks, enclosing quotes, code fences and `> ` prefixes from text. Leave binary data as is."""
    encoding = next((name for beginning, name in _UTF_16 if beginning.match(data)), "utf-8")
    try:
        text = data.decode(encoding).replace("\ufeff", "")
    except UnicodeDecodeError:
        return data
    while text.lstrip().startswith(">") and not _NOT_QUOTED.search(text):
        text = _QUOTED.sub("", text)
    fenced = _FENCED.fullmatch(text)
    text = text if fenced is None else fenced[1]
    inner = text.strip()
    if len(inner) > 1 and inner[0] + inner[-1] in _QUOTES and not set(inner[1:-1]) & {inner[0], inner[-1]}:
        text = inner[1:-1]
    return text.encode()


def _file(path: Path, size: int) -> bytes:
    # Check the type before opening, because opening a FIFO would block until it has a writer.
    if not stat.S_ISREG(path.stat().st_mode):
        raise StateError(
            f"{path}: is not a file; give the path of a file, or `-` for standard input", code="not-a-file"
        )
    with path.open("rb") as file:
        return file.read(size)


def _standard_input(size: int) -> bytes:
    with open(0, "rb", closefd=False) as file:
        data = file.read(size)
    # Standard input is used up, so reattach it to the terminal, if any, for later prompts.
    with suppress(OSError):
        terminal = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY | os.O_CLOEXEC)
        os.dup2(terminal, 0)
        os.close(terminal)
    return data
