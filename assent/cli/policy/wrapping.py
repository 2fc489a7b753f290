"""Wrap the lines of the reports about policies."""

from __future__ import annotations

import textwrap

from cluster.errors import one_line

__all__ = ["WIDTH", "wrapped"]

WIDTH = 80


def wrapped(text: str, first: str, rest: str) -> list[str]:
    """Escape `text` and break it into lines, with the indents `first` and `rest`."""
    return textwrap.wrap(
        one_line(text), WIDTH, initial_indent=first, subsequent_indent=rest, break_on_hyphens=False
    )
