"""Reads the errors that a device's background processes have logged."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from assent._device.processes.json_log import as_text

__all__ = ["errors_in", "first_error", "lines_after"]


def first_error(log: Path, offset: int) -> str:
    """Return the first error message logged after `offset`, or else the first line."""
    lines = lines_after(log, offset)
    return (errors_in(lines) or lines or ["no output"])[0]


def lines_after(log: Path, offset: int) -> list[str]:
    """Return the lines logged after `offset`, as text."""
    with log.open("rb") as file:
        file.seek(offset)
        return [as_text(line) for line in file.read().decode(errors="replace").splitlines()]


def errors_in(lines: Sequence[str]) -> list[str]:
    """Return the error messages among logged lines."""
    return [line.removeprefix("assent: ") for line in lines if line.startswith("assent: ")]
