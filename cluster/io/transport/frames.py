"""The wire framing: a message and its signature share one ZeroMQ frame.

libzmq can abort the process when a connection breaks between two outgoing frames.
"""

from __future__ import annotations

import zmq
from msgspec import Struct

from cluster.io.transport.profile import MAX_FRAME_BYTES

__all__ = ["MAX_LETTER_BYTES", "SIGNATURE_BYTES", "Frame", "Oversize", "check_size"]

SIGNATURE_BYTES = 64
"""The size of a signature."""

MAX_LETTER_BYTES = MAX_FRAME_BYTES - 1024
"""The maximum message size.

It leaves space for the signature and CURVE's overhead, since libzmq silently disconnects on a large frame.
"""

PROBE = b"?"
"""A frame that a listener sends back, to show that the connection works."""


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


def split_frames(peer: bytes, parts: list[zmq.Frame]) -> Frame | None:
    """Return the message in the received frames, or None if their number or sizes are invalid."""
    if len(parts) == 1:
        data = parts[0].bytes
        letter, signature = data[:-SIGNATURE_BYTES], data[-SIGNATURE_BYTES:]
    elif len(parts) == 2:  # as a 0.15 machine greets, which must be named when it is refused
        letter, signature = parts[0].bytes, parts[1].bytes
    else:
        return None
    return Frame(peer, letter, signature) if fits(len(letter), len(signature)) else None


def is_probe(parts: list[zmq.Frame]) -> bool:
    """Return True if the received frames are a probe, or the reply to one."""
    return len(parts) == 1 and len(parts[0]) == len(PROBE) and parts[0].bytes == PROBE


def fits(message_bytes: int, signature_bytes: int) -> bool:
    """Return True if these are valid sizes for a message and its signature."""
    return 0 < message_bytes <= MAX_LETTER_BYTES and signature_bytes == SIGNATURE_BYTES
