"""The file prefix, size limits and errors shared by the encodings that carry data to an air-gapped signer."""

from __future__ import annotations

from cluster.errors import UsageError

__all__ = ["MAGIC", "MAX_BYTES", "MAX_FRAMES", "Damaged", "Mixed", "TooLarge", "TooManyFrames"]

MAGIC = b"assent-bundle"
MAX_BYTES = 4 * 1024**2
MAX_FRAMES = 36**2 - 1
"""The most frames that BBQr can number. Showing that many takes over five minutes."""


class Damaged(UsageError):
    """A text or frame is corrupt or truncated."""

    def __init__(self, what: str) -> None:
        super().__init__(f"{what} is damaged or cut short; copy or scan it again", code="bundle-damaged")


class Mixed(UsageError):
    """The input mixes pieces of different transfers, such as frames from two QR animations."""

    def __init__(self) -> None:
        super().__init__(
            "different bundles or series of frames are mixed in the input; supply one at a time",
            code="bundles-mixed",
        )


class TooLarge(UsageError):
    """The input, or its decompressed form, exceeds the maximum bundle size."""

    def __init__(self) -> None:
        super().__init__(
            f"the input is over the bundle size limit of {MAX_BYTES // 1024**2} MiB; is it the right file?",
            code="bundle-too-large",
        )


class TooManyFrames(UsageError):
    """The bundle needs more than MAX_FRAMES QR codes of the chosen version."""

    def __init__(self) -> None:
        super().__init__(
            f"this bundle needs more than {MAX_FRAMES:,} QR codes; transfer it as a file (--out)",
            code="too-many-frames",
        )
