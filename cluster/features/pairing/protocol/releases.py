"""Reads the release from a message of a pairing or an admission, and refuses another one.

In every release such a message is an array whose first item is the release, whatever else has changed.
"""

from __future__ import annotations

from msgspec import Struct, msgpack

from cluster.errors import PeerError
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.release import RELEASE, UNNUMBERED, mismatch_text

__all__ = ["MAX_RELEASE", "PROBE", "check_release", "other_release"]

PROBE = encode((RELEASE,))
"""A device's first message, which only asks what the invitation is for. It is sent before any key is made."""

MAX_RELEASE = 255


class _Stated(Struct, array_like=True, frozen=True):
    release: object


def other_release(message: bytes) -> int | None:
    """Return the release of a message's sender if that is not this one. Return None for malformed bytes too."""
    try:
        release = msgpack.decode(message, type=_Stated).release if message else UNNUMBERED
    except (ValueError, TypeError, OverflowError, RecursionError):
        return None
    if isinstance(release, str | bytes):
        return UNNUMBERED
    return release if isinstance(release, int) and release != RELEASE and 0 < release <= MAX_RELEASE else None


def check_release(reply: bytes, sender: str) -> None:
    """Raise PeerError if the device that is called `sender` in the error runs another release."""
    if reply and (release := other_release(reply)) is not None:
        raise PeerError(mismatch_text(sender, release, "this device"), code="pairing-version")
