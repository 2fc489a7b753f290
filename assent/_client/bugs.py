"""Describes an unexpected exception well enough for a bug report, but without its text, which may hold a secret."""

from __future__ import annotations

from traceback import walk_tb

__all__ = ["describe_bug"]

_FRAMES = 5
"""The innermost ones are often a library's."""


def describe_bug(error: BaseException) -> str:
    """Return the exception's type, and the modules and lines that raised it, innermost first."""
    places = [f"{frame.f_globals.get('__name__')}:{line}" for frame, line in walk_tb(error.__traceback__)]
    where = f" at {', '.join(reversed(places[-_FRAMES:]))}" if places else ""
    return f"unexpected {type(error).__name__}{where}; please report it"
