"""What all forms share: how a bundle begins, how large it may be, and the ways in which reading one fails."""

from __future__ import annotations

from cluster.errors import UsageError

__all__ = ["MAGIC", "MAX_BYTES", "MAX_FRAMES", "Damaged", "Mixed", "TooLarge", "TooManyFrames"]

MAGIC = b"assent-bundle"
MAX_BYTES = 4 * 1024**2
MAX_FRAMES = 36**2 - 1
"""BBQr cannot count further, and showing so many takes more than five minutes."""


class Damaged(UsageError):
    """A text or a frame is not as it was written."""

    def __init__(self, what: str) -> None:
        super().__init__(f"{what} is damaged or cut short; copy or scan it again")


class Mixed(UsageError):
    """Two things were brought that do not belong together."""

    def __init__(self) -> None:
        super().__init__("different bundles or series of frames are mixed here; bring one at a time")


class TooLarge(UsageError):
    """What was brought is, or would unpack to, more than a bundle can be."""

    def __init__(self) -> None:
        super().__init__(f"this is larger than any bundle ({MAX_BYTES // 1024**2} MiB); is it the right one?")


class TooManyFrames(UsageError):
    """The bundle does not fit a series of QR codes of this size."""

    def __init__(self) -> None:
        super().__init__(f"this bundle needs more than {MAX_FRAMES:,} QR codes; carry it as a file (--out)")
