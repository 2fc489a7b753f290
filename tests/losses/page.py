"""The manual as its reader has it: a page, and in it the section that is for today."""

from __future__ import annotations

import re
from collections.abc import Sequence

from e2e.tour import REPOSITORY
from pages.typed_commands import typed

GUIDES = REPOSITORY / "docs" / "guides"


def section(page: str, title: str) -> str:
    """The one section whose title begins so."""
    parts = re.split(r"^## ", (GUIDES / f"{page}.md").read_text(encoding="utf-8"), flags=re.MULTILINE)
    [text] = [part for part in parts if part.startswith(title)]
    return text


def steps(page: str, title: str, count: int) -> Sequence[str]:
    """The commands of a section, in their order; there must be as many as the test knows what to do with."""
    lines = typed(section(page, title))
    assert len(lines) == count, (page, title, lines)
    return lines


def policy(page: str, title: str) -> str:
    """The policy that a section has."""
    [text] = re.findall(r"^```yaml\n(.*?)^```$", section(page, title), re.MULTILINE | re.DOTALL)
    return str(text)


def part(page: str, title: str, count: int) -> Sequence[str]:
    """Like `steps`, but for the text under one heading of any level, up to the next heading."""
    parts = re.split(r"^#+ ", (GUIDES / f"{page}.md").read_text(encoding="utf-8"), flags=re.MULTILINE)
    [lines] = [typed(text) for text in parts if text.startswith(title)]
    assert len(lines) == count, (page, title, lines)
    return lines
