"""What evidence proves, or that it proves nothing."""

from __future__ import annotations

from dataclasses import dataclass


class NotProven(Exception):
    """The evidence does not prove its claim. The exception text gives the reason."""


@dataclass(frozen=True, slots=True)
class Finding:
    """A proven fault: the culprit's identity key, its name and role in the roster, and an explanation."""

    culprit: bytes
    name: str
    role: str
    why: str
