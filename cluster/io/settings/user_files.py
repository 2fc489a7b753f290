"""Reads every file that a user supplies, from a path or from standard input.

Editors, shells, chat and mail programs wrap text in a byte order mark, quotes, backtick fences or `> ` prefixes. These
wrappers are removed. No binary format starts like one, so binary data comes back unchanged.
"""

from __future__ import annotations

import os
import re
import stat
from codecs import BOM_UTF8
from contextlib import suppress
from pathlib import Path

from cluster.errors import StateError

__all__ = ["STANDARD_INPUT", "read_user_file", "unwrapped"]

STANDARD_INPUT = Path("-")
"""The path that means standard input."""

_UTF_16 = re.compile(rb"\xff\xfe|\xfe\xff|\0?(?:[\t-~]\0){4}")
"""Matches only to name the cause, which a format's own error would not."""
_IN_QUOTES = tuple(
    re.compile(rf"\s*+{start}((?:(?!{start}|{end}).)*+){end}\s*+".encode(), re.DOTALL)
    for start, end in ('""', "''", "“”", "‘’")
)
_MAIL_QUOTED = re.compile(rb"\s*+>")
_NOT_QUOTED = re.compile(rb"^[ \t]*+[^>\s]", re.MULTILINE)
_QUOTE_MARKS = re.compile(rb"^(?:[ \t]*+> ?)++", re.MULTILINE)
_FENCED = re.compile(rb"\s*+```[^\n`]*+\n((?:[^`]++|`(?!``))*+)```\s*+")


def read_user_file(path: Path, *, max_bytes: int) -> bytes:
    """Read a user-supplied file. Text is unwrapped, but not decoded.

    Raises:
        StateError: the file is missing, unreadable, not a regular file, larger than `max_bytes`, or UTF-16.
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
    return unwrapped(data, str(path))


def unwrapped(data: bytes, name: str) -> bytes:
    """Strip a byte order mark, enclosing quotes, code fences and `> ` prefixes. Raise StateError for UTF-16."""
    if _UTF_16.match(data):
        from cluster.protocol.inputs.text import SAVE_AS_UTF_8

        raise StateError(f"{name}: {SAVE_AS_UTF_8}", code="file-not-utf-8")
    data = data.removeprefix(BOM_UTF8)
    if _MAIL_QUOTED.match(data) and _is_all_quoted(data):
        data = _QUOTE_MARKS.sub(b"", data)
    for wrapper in (_FENCED, *_IN_QUOTES):
        if wrapped := wrapper.fullmatch(data):
            data = wrapped[1]
    return data


def _is_all_quoted(data: bytes) -> bool:
    from cluster.protocol.inputs.text import has_too_many_lines

    return not has_too_many_lines(data) and not _NOT_QUOTED.search(data)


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
