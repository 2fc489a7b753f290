"""The one door for every file that a person brings, however it was saved: from a path, or standard input.

Editors, shells, chats and mail programs wrap a text: into a byte order mark, UTF-16, quotes, a fence of backticks, or
`> ` before every line. The text that comes out is what was wrapped, its line ends included.
"""

from __future__ import annotations

import os
import re
import stat
from contextlib import suppress
from pathlib import Path

from cluster.errors import StateError

__all__ = ["STANDARD_INPUT", "read_brought", "unwrapped"]

STANDARD_INPUT = Path("-")
"""The path that stands for it."""

_UTF_16 = ((re.compile(rb"\xff\xfe|[^\0]\0"), "utf-16-le"), (re.compile(rb"\xfe\xff|\0[^\0]"), "utf-16-be"))
"""How such a text begins, with its mark or without: none that a person brings has a NUL."""
_QUOTES = ('""', "''", "“”", "‘’")
_NOT_QUOTED = re.compile(r"^[ \t]*[^>\s]", re.MULTILINE)
_QUOTED = re.compile(r"^[ \t]*> ?", re.MULTILINE)
_FENCED = re.compile(r"\s*```[^\n`]*\n((?:(?!```).)*)```\s*", re.DOTALL)


def read_brought(path: Path, *, max_bytes: int) -> bytes:
    """What a person brings: a text unwrapped and in UTF-8, all else byte for byte.

    Raises:
        StateError: it is missing, no file, larger, or cannot be read.
    """
    try:
        data = _standard_input(max_bytes + 1) if path == STANDARD_INPUT else _file(path, max_bytes + 1)
    except (OSError, ValueError) as fault:
        if isinstance(fault, FileNotFoundError):
            raise StateError(f"{path}: there is no such file; check the path") from None
        reason = fault.strerror if isinstance(fault, OSError) and fault.strerror else "bad path"
        raise StateError(f"{path}: cannot be read ({reason}); check the path and its permissions") from None
    if len(data) > max_bytes:
        raise StateError(f"{path}: is larger than {max_bytes // 1024} KiB; is it the right file?")
    return unwrapped(data)


def unwrapped(data: bytes) -> bytes:
    """A text as UTF-8 and without what other programs wrap it into; bytes that are not text as they are."""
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
    # Asked first: opening a pipe would wait for its other end.
    if not stat.S_ISREG(path.stat().st_mode):
        raise StateError(f"{path}: is not a file; give the path of a file, or `-` for standard input")
    with path.open("rb") as file:
        return file.read(size)


def _standard_input(size: int) -> bytes:
    with open(0, "rb", closefd=False) as file:
        data = file.read(size)
    # What is asked after this is asked at the terminal, where there is one.
    with suppress(OSError):
        terminal = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY | os.O_CLOEXEC)
        os.dup2(terminal, 0)
        os.close(terminal)
    return data
