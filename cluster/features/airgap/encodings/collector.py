"""Reassembles a bundle (data for an air-gapped signer) from a file, pasted text, or QR codes scanned in any order."""

from __future__ import annotations

import re
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.features.airgap.encodings import armour, bbqr, ur
from cluster.features.airgap.encodings.limits import MAGIC, MAX_BYTES, Mixed, TooLarge
from cluster.protocol.inputs.text import has_too_many_lines

__all__ = ["Progress", "Collector"]

_FRAME = re.compile(r"\b(?:B\$[0-9A-Z]{6,}|UR:[A-Z0-9-]+/[A-Z0-9/-]*)", re.IGNORECASE | re.ASCII)
_REST = re.compile(r"[A-Z0-9]+|[a-z]+")
_INVISIBLE = re.compile("[\u00ad\u200b-\u200f\u2060\ufeff]")
_NARROWEST = 40
"""A line shorter than this is assumed not to have been wrapped."""


@dataclass(frozen=True, slots=True)
class Progress:
    """The numbers of frames received and needed. Both are 0 before the first frame."""

    have: int
    needed: int

    @property
    def is_complete(self) -> bool:
        """True once all the needed frames have been received."""
        return 0 < self.needed == self.have

    def __str__(self) -> str:
        return f"{self.have} of {self.needed} frames"


class Collector:
    """Reassembles the data sent across the air gap from files, text or QR codes. Bad input raises UsageError."""

    def __init__(self) -> None:
        self._whole = b""
        self._reader: bbqr.Reader | ur.Reader = bbqr.Reader()

    @property
    def progress(self) -> Progress:
        """The numbers of frames received and needed so far."""
        return Progress(1, 1) if self._whole else Progress(self._reader.have, self._reader.needed)

    def add(self, content: bytes | str) -> Progress:
        """Add a file's content, a text or a scanned QR code, ignoring anything in no known encoding."""
        if isinstance(content, bytes) and content.startswith(MAGIC):
            self._add_whole(content)
            return self.progress
        if isinstance(content, bytes) and has_too_many_lines(content):
            raise TooLarge
        text = _INVISIBLE.sub("", content if isinstance(content, str) else content.decode(errors="replace"))
        for data in armour.read(text):
            self._add_whole(data)
        for frame in dict.fromkeys(_frames_in(text)):
            self._add_frame(frame)
        return self.progress

    def bundle(self) -> bytes:
        """Return the reassembled data. The caller must check its checksum, since the BBQr format has none."""
        if not self.progress.have:
            raise UsageError(
                "no bundle was found: expected a bundle file, armoured text, or BBQr or UR frames",
                code="not-a-bundle",
            )
        if not self.progress.is_complete:
            raise UsageError(
                f"only {self.progress} were read; supply the complete series of QR frames",
                code="bundle-incomplete",
            )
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
        raise UsageError(
            "the decoded data is not an Assent bundle; check that you supplied the right file or QR codes",
            code="not-a-bundle",
        )
    return data


def _frames_in(text: str) -> list[str]:
    """Return the frames in `text` in upper case, rejoining any that a mail program wrapped."""
    frames: list[list[str]] = []
    may_continue = False
    for quoted in text.splitlines():
        line = quoted.strip().lstrip("> \t")
        if may_continue and _REST.fullmatch(line) and line.islower() == frames[-1][0].islower():
            frames[-1].append(line)
            may_continue = len(line) >= len(frames[-1][0])
        else:
            matches = _FRAME.findall(line)
            frames.extend([frame] for frame in matches)
            may_continue = bool(matches) and line.endswith(matches[-1]) and len(line) >= _NARROWEST
    return ["".join(pieces).upper() for pieces in frames]
