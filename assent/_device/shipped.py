"""Locate the manual and the built-in policies that ship with the program."""

from __future__ import annotations

from pathlib import Path

from cluster.io.presence import is_dir

__all__ = ["HOME", "shipped"]

HOME = Path(__file__).resolve().parents[2]
"""The directory that holds the package `assent`."""


def shipped(folder: str) -> Path:
    """Return the `docs`, `configs` or `deploy` directory, which is inside the package when installed from a wheel."""
    inside = HOME / "assent" / "shipped" / folder
    return inside if is_dir(inside) else HOME / folder
