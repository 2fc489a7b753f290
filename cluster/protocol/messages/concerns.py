"""A warning for a node's owner, whose advice a screen can show by itself."""

from __future__ import annotations

from msgspec import Struct

__all__ = ["Concern"]


class Concern(Struct, frozen=True):
    """What is wrong, and what helps or "". As a string, it is both in one line."""

    text: str
    do: str = ""

    def __str__(self) -> str:
        return f"{self.text}; {self.do}" if self.do else self.text
