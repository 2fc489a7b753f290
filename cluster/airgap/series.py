"""A bundle as an animation, in either form."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from cluster.airgap import bbqr, ur

__all__ = ["FORMS", "Series", "series"]

FORMS = {"bbqr": "BBQr", "ur": "UR"}
"""How each is typed, and how it is spelled."""


@dataclass(frozen=True, slots=True)
class Series:
    """A reader needs `count` frames; `frame` gives the one for each step, without end."""

    form: str
    version: int
    count: int
    frame: Callable[[int], str]


def series(data: bytes, form: str, version: int) -> Series:
    """The animation in one of `FORMS`; TooManyFrames where the version is too small for the data."""
    if form == "ur":
        writer = ur.Writer(data, version)
        return Series(form, version, writer.count, writer.frame)
    frames = bbqr.frames(data, version)
    return Series(form, version, len(frames), lambda step: frames[step % len(frames)])
