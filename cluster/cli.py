"""The entry point of releases 1 to 3, which their installed `assent` scripts still import."""

from assent.__main__ import main

__all__ = ["main"]
