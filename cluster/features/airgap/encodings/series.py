"""Encodes data for an air-gapped signer as an animated QR code, in the BBQr or UR (Uniform Resources) format."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from cluster.features.airgap.encodings import bbqr, ur

__all__ = ["FORMS", "Series", "series"]

FORMS = {"bbqr": "BBQr", "ur": "UR"}
"""Maps each encoding's command-line name to its display name."""


@dataclass(frozen=True, slots=True)
class Series:
    """An endless QR animation. `frame(step)` returns the text to show, and a reader needs `count` distinct frames."""

    form: str
    version: int
    count: int
    frame: Callable[[int], str]


def series(data: bytes, form: str, version: int) -> Series:
    """Encode `data` as QR frames in `form` ("bbqr" or "ur"). Raise TooManyFrames if too many are needed."""
    if form == "ur":
        writer = ur.Writer(data, version)
        return Series(form, version, writer.count, writer.frame)
    frames = bbqr.frames(data, version)
    return Series(form, version, len(frames), lambda step: frames[step % len(frames)])
