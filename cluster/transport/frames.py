"""The wire framing: one ZeroMQ frame for the message and one for its signature."""

from __future__ import annotations

from msgspec import Struct

from cluster.transport.profile import MAX_FRAME_BYTES

__all__ = ["MAX_LETTER_BYTES", "SIGNATURE_BYTES", "Frame", "Oversize", "check_size"]

SIGNATURE_BYTES = 64
"""The size of the signature frame."""

MAX_LETTER_BYTES = MAX_FRAME_BYTES - 1024
"""The maximum message size.

It leaves space for CURVE's overhead, since libzmq silently disconnects on a large frame.
"""


class Oversize(ValueError):
    """A message is too large to send, or its signature is not 64 bytes."""


class Frame(Struct, frozen=True):
    """A received message, with the 32-byte transport key of the connection that delivered it."""

    peer: bytes
    letter: bytes
    signature: bytes


def check_size(letter: bytes, signature: bytes) -> None:
    """Raise Oversize if the message or signature has an invalid size, since libzmq would lose messages silently."""
    if not fits(len(letter), len(signature)):
        raise Oversize(
            f"cannot send a message of {len(letter)} bytes (limit {MAX_LETTER_BYTES}) "
            f"with a signature of {len(signature)} bytes (must be {SIGNATURE_BYTES})"
        )


def fits(message_bytes: int, signature_bytes: int) -> bool:
    """Return True if these are valid sizes for a message and its signature."""
    return 0 < message_bytes <= MAX_LETTER_BYTES and signature_bytes == SIGNATURE_BYTES
