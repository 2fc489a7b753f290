"""From whatever was brought to one bundle: the form is recognised, and frames may come in any order."""

from __future__ import annotations

import re
from dataclasses import dataclass

from cluster.airgap import armour, bbqr, ur
from cluster.airgap.limits import MAGIC, MAX_BYTES, Mixed, TooLarge
from cluster.errors import UsageError

__all__ = ["Progress", "Collector"]

_FRAME = re.compile(r"\b(?:B\$[0-9A-Z]{6,}|UR:[A-Z0-9-]+/[A-Z0-9/-]*)", re.IGNORECASE | re.ASCII)
_REST = re.compile(r"[A-Z0-9]+|[a-z]+")
_INVISIBLE = re.compile("[\u00ad\u200b-\u200f\u2060\ufeff]")
_NARROWEST = 40
"""No program wraps lines that are shorter."""


@dataclass(frozen=True, slots=True)
class Progress:
    """How many frames are there, of how many; both are 0 before the first."""

    have: int
    needed: int

    @property
    def is_complete(self) -> bool:
        """Whether the bundle can be had."""
        return 0 < self.needed == self.have

    def __str__(self) -> str:
        return f"{self.have} of {self.needed} frames"


class Collector:
    """Gathers one bundle. Each refusal is a UsageError of one sentence."""

    def __init__(self) -> None:
        self._whole = b""
        self._reader: bbqr.Reader | ur.Reader = bbqr.Reader()

    @property
    def progress(self) -> Progress:
        """How far it is."""
        return Progress(1, 1) if self._whole else Progress(self._reader.have, self._reader.needed)

    def add(self, brought: bytes | str) -> Progress:
        """Take a file's content, a text, or what a QR code says; what is in none of the forms is passed over."""
        if isinstance(brought, bytes) and brought.startswith(MAGIC):
            self._add_whole(brought)
            return self.progress
        text = _INVISIBLE.sub("", brought if isinstance(brought, str) else brought.decode(errors="replace"))
        for data in armour.read(text):
            self._add_whole(data)
        for frame in dict.fromkeys(_frames_in(text)):
            self._add_frame(frame)
        return self.progress

    def bundle(self) -> bytes:
        """The bundle; its own checksum is still to be checked, as BBQr has none."""
        if not self.progress.have:
            raise UsageError("no bundle was found: expected its file, its text, or frames of BBQr or UR")
        if not self.progress.is_complete:
            raise UsageError(f"only {self.progress} are here; bring them together with the others")
        return self._whole or _checked(self._reader.data())

    def _add_whole(self, data: bytes) -> None:
        if self._reader.have or self._whole not in (b"", data):
            raise Mixed
        self._whole = _checked(data)

    def _add_frame(self, frame: str) -> None:
        kind = bbqr.Reader if frame.startswith("B$") else ur.Reader
        if not self._reader.have:
            self._reader = kind()
        if self._whole or not isinstance(self._reader, kind):
            raise Mixed
        self._reader.add(frame)


def _checked(data: bytes) -> bytes:
    if len(data) > MAX_BYTES:
        raise TooLarge
    if not data.startswith(MAGIC):
        raise UsageError("this was read whole, but is not a bundle of Assent; is it the right one?")
    return data


def _frames_in(text: str) -> list[str]:
    """The frames in capitals, also those that a mail program broke into lines."""
    frames: list[list[str]] = []
    may_go_on = False
    for quoted in text.splitlines():
        line = quoted.strip().lstrip("> \t")
        if may_go_on and _REST.fullmatch(line) and line.islower() == frames[-1][0].islower():
            frames[-1].append(line)
            may_go_on = len(line) >= len(frames[-1][0])
        else:
            found = _FRAME.findall(line)
            frames.extend([one] for one in found)
            may_go_on = bool(found) and line.endswith(found[-1]) and len(line) >= _NARROWEST
    return ["".join(pieces).upper() for pieces in frames]
