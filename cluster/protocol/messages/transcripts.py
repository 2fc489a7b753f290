"""Transcripts: every message that a machine received and sent, in order, for a later audit.

A transcript is a header line followed by frames, each a length (4 bytes, big endian) and an encoded `Frame`. A
message is written before it is processed or sent, so after a crash the transcript may have too much but never
too little. It contains no secrets, but it reveals every amount.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.kinds import MAX_MESSAGE_BYTES, Bytes32, Bytes64, Millis

TRANSCRIPT_HEAD = b"assent transcript 1\n"
"""The first line of a transcript, with the format version."""

MAX_FRAME_BYTES = MAX_MESSAGE_BYTES + 1024
"""The size limit of a frame."""

LENGTH_BYTES = 4
"""The size of a frame's length prefix."""


class Frame(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One message in a transcript, with the local wall time and its exact bytes.

    `heard` is True for a received message and False for a sent one. `sender` and `addressee` are the ends of
    the connection.
    """

    at_ms: Millis
    heard: bool
    sender: Bytes32
    addressee: Bytes32
    letter: Annotated[bytes, Meta(max_length=MAX_MESSAGE_BYTES)]
    signature: Bytes64


@dataclass(frozen=True, slots=True)
class Transcript:
    """The complete frames of a transcript. `cut_short` means that it ends in a partial frame, as after a crash."""

    frames: tuple[Frame, ...]
    cut_short: bool = False


def frame_bytes(frame: Frame) -> bytes:
    """Return the encoded frame with its length prefix."""
    body = encode(frame)
    return len(body).to_bytes(LENGTH_BYTES, "big") + body


def read_transcript(data: bytes) -> Transcript:
    """Parse a transcript. Raises ValueError, with the byte offset, if it is malformed."""
    if not data.startswith(TRANSCRIPT_HEAD):
        raise ValueError("not an Assent transcript")
    frames = []
    end = len(TRANSCRIPT_HEAD)
    for end, body in _spans(data):
        try:
            frames.append(decode(body, Frame))
        except ValueError as error:
            raise ValueError(f"the frame that ends at byte {end} is malformed ({error})") from None
    return Transcript(tuple(frames), cut_short=end != len(data))


def _spans(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the end offset and body of each complete frame."""
    at = len(TRANSCRIPT_HEAD)
    while at + LENGTH_BYTES <= len(data):
        size = int.from_bytes(data[at : at + LENGTH_BYTES], "big")
        if size > MAX_FRAME_BYTES:
            raise ValueError(
                f"the frame at byte {at} claims {size} bytes, but the limit is {MAX_FRAME_BYTES}"
            )
        start, at = at + LENGTH_BYTES, at + LENGTH_BYTES + size
        if at > len(data):
            return
        yield at, data[start:at]
