"""Decode the text files that people save, within the limits that all readers of lines share."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from unicodedata import normalize

__all__ = [
    "MAX_LINES",
    "MAX_LINE_BYTES",
    "MAX_WARNINGS",
    "SAVE_AS_UTF_8",
    "Kept",
    "TextError",
    "has_too_many_lines",
    "lines_of",
    "name_key",
]

MAX_LINES = 1_100_000
"""A spreadsheet can export all of its 1,048,576 rows, even if most are blank."""

MAX_LINE_BYTES = 20_000
"""The longest real lines are payment links with an invoice and an offer, of a few thousand bytes."""

MAX_WARNINGS = 100
"""How many warnings of one kind a reader keeps. It only counts the others."""

SAVE_AS_UTF_8 = "is not UTF-8 text; save it as UTF-8 (in Excel: CSV UTF-8)"

_LINE = re.compile(rb"(?=.)[^\r\n]*+\r?\n?", re.DOTALL)


class TextError(ValueError):
    """A text file cannot be read. The message starts with the line number, if one line is the cause."""


def has_too_many_lines(data: bytes) -> bool:
    """Return True past MAX_LINES, without splitting the text."""
    return data.count(b"\n") + data.count(b"\r") - data.count(b"\r\n") > MAX_LINES


def lines_of(data: bytes) -> Iterator[str]:
    """Yield the lines of UTF-8 text with their endings. Only CR and LF end a line. Raise TextError past a limit."""
    if has_too_many_lines(data):
        raise TextError(f"has more than {MAX_LINES:,} lines; remove the empty ones, or split the file")
    for number, match in enumerate(_LINE.finditer(data), 1):
        if match.end() - match.start() > MAX_LINE_BYTES:
            raise TextError(
                f"line {number} is longer than {MAX_LINE_BYTES:,} bytes; write one entry on each line"
            )
        try:
            yield match[0].decode("utf-8-sig")
        except UnicodeDecodeError:
            raise TextError(f"line {number} {SAVE_AS_UTF_8}") from None


def name_key(name: str) -> str:
    """Return what all spellings of a name share: in any case, and with the separate accents that macOS writes."""
    return normalize("NFC", name.casefold())


@dataclass(slots=True)
class Kept[T]:
    """The first MAX_WARNINGS warnings of one kind, and the number of all."""

    first: list[T] = field(default_factory=list)
    count: int = 0

    def add(self, warning: T) -> None:
        """Count a warning, and keep it if there is room."""
        self.count += 1
        if self.count <= MAX_WARNINGS:
            self.first.append(warning)

    def summed_up(self, rest: str) -> list[T | str]:
        """Return the kept warnings, and if there were more, the sentence `rest` with their number."""
        more = self.count - len(self.first)
        return [*self.first, f"{rest} ({more:,} more)"] if more else [*self.first]
