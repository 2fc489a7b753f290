"""Split a Markdown page at its headings."""

from __future__ import annotations

import re
from itertools import takewhile
from typing import NamedTuple

__all__ = ["Passage", "passages", "under_heading"]

# A fenced block is matched too, so that its comments are not taken for headings.
_HEADING = re.compile(r"^```.*?^```|^(#+) ([^\n]*)", re.MULTILINE | re.DOTALL)


class Passage(NamedTuple):
    """A heading, and the text up to the next heading of any level."""

    level: int
    heading: str
    body: str

    @property
    def anchor(self) -> str:
        """The heading as a link names it."""
        return re.sub(r"[^\w\- ]", "", self.heading.lower()).replace(" ", "-")


def passages(page: str) -> list[Passage]:
    """Return the passages of a page, the first of which has its title."""
    headings = [match for match in _HEADING.finditer(page) if match[1]]
    ends = [*(match.start() for match in headings), len(page)][1:]
    return [
        Passage(len(match[1]), match[2], page[match.end() : end])
        for match, end in zip(headings, ends, strict=True)
    ]


def under_heading(page: str, anchor: str) -> str | None:
    """Return a heading with its text and its subheadings, or None if the page has no such heading."""
    remaining = iter(passages(page))
    first = next((passage for passage in remaining if passage.anchor == anchor), None)
    if first is None:
        return None
    parts = [first, *takewhile(lambda passage: passage.level > first.level, remaining)]
    return "".join(f"{'#' * part.level} {part.heading}{part.body}" for part in parts).rstrip()
