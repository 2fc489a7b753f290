"""Decode a text file that a person exported."""

from __future__ import annotations

import io

__all__ = ["lines_of"]


def lines_of(data: bytes) -> list[str]:
    """Split UTF-8 text, or else Windows-1252 text, into lines with their endings. Only CR and LF end a line."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        text = data.removeprefix(b"\xef\xbb\xbf").decode("cp1252", errors="replace")
    return io.StringIO(text, newline="").readlines()
