"""Locate the manual and the built-in policies that ship with the program."""

from __future__ import annotations

from pathlib import Path

__all__ = ["shipped"]


def shipped(folder: str) -> Path:
    """Return the `docs`, `configs` or `deploy` directory, which is inside the package when installed from a wheel."""
    home = Path(__file__).resolve().parents[2]
    inside = home / "assent" / "shipped" / folder
    return inside if inside.is_dir() else home / folder
