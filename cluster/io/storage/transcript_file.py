"""The transcript file: a private, size-limited log of all messages, appended to across restarts.

It is only evidence for an audit, so it is not synced and never stops a node from signing. If it is full or a
write fails, recording stops and the process continues.
"""

from __future__ import annotations

import os
from pathlib import Path

from cluster.errors import StateError
from cluster.io.storage.files import check_private_file
from cluster.protocol.messages.transcripts import (
    LENGTH_BYTES,
    MAX_FRAME_BYTES,
    TRANSCRIPT_HEAD,
    Frame,
    frame_bytes,
)

__all__ = ["MAX_TRANSCRIPT_BYTES", "TranscriptFile"]

MAX_TRANSCRIPT_BYTES = 1024 * 1024 * 1024
"""The size at which recording stops."""


class TranscriptFile:
    """An open file that logs every message sent or received by the member whose identity key is `me`."""

    def __init__(self, path: Path, me: bytes, *, max_bytes: int = MAX_TRANSCRIPT_BYTES) -> None:
        """Open or create the file. Raise StateError if it is not a transcript or other users can access it."""
        self.path = path
        self._me = me
        self._max_bytes = max_bytes
        self.ended = ""
        """The reason why recording has stopped, or "" while it continues."""
        try:
            flags = os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK
            self._descriptor = os.open(path, flags, 0o600)
        except OSError as error:
            raise StateError(f"{path}: {(error.strerror or '').lower()}", code="write-failed") from None
        try:
            check_private_file(path)
            self._size = self._begin()
        except OSError as error:
            self._size, self.ended = 0, _write_failure(error)
        except BaseException:
            self.close()
            raise

    def heard(self, sender: bytes, message: bytes, signature: bytes, at_ms: int) -> None:
        """Record a message received from the identity key `sender`."""
        self._write(at_ms, True, sender, self._me, message, signature)

    def said(self, addressee: bytes, message: bytes, signature: bytes, at_ms: int) -> None:
        """Record a message that is about to be sent."""
        self._write(at_ms, False, self._me, addressee, message, signature)

    def close(self) -> None:
        """Close the file. Safe to call twice."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
        self.ended = self.ended or "it was closed"

    def _begin(self) -> int:
        """Return the offset at which to append, after writing a new file's header or removing a half-written entry."""
        size = os.fstat(self._descriptor).st_size
        if size == 0:
            return os.pwrite(self._descriptor, TRANSCRIPT_HEAD, 0)
        if size > self._max_bytes:
            self.ended = "it is full"
            return size
        head = os.pread(self._descriptor, len(TRANSCRIPT_HEAD), 0)
        if head != TRANSCRIPT_HEAD:
            raise StateError(
                f"{self.path}: this is not a transcript; choose another file", code="invalid-transcript"
            )
        end = self._end_of_frames(size)
        os.ftruncate(self._descriptor, end)
        return end

    def _end_of_frames(self, size: int) -> int:
        """Return the file offset just after the last completely written message."""
        end = len(TRANSCRIPT_HEAD)
        while end + LENGTH_BYTES <= size:
            length = int.from_bytes(os.pread(self._descriptor, LENGTH_BYTES, end), "big")
            if length > MAX_FRAME_BYTES:
                raise StateError(
                    f"{self.path}: the frame at byte {end} is malformed; choose another file",
                    code="invalid-transcript",
                )
            if end + LENGTH_BYTES + length > size:
                break
            end += LENGTH_BYTES + length
        return end

    def _write(
        self, at_ms: int, is_inbound: bool, sender: bytes, addressee: bytes, message: bytes, signature: bytes
    ) -> None:
        if self.ended or len(signature) != 64:  # the transport rejects any other signature length
            return
        data = frame_bytes(Frame(at_ms, is_inbound, sender, addressee, message, signature))
        if self._size + len(data) > self._max_bytes:
            self.ended = "it is full"
            return
        try:
            written = os.pwrite(self._descriptor, data, self._size)
        except OSError as error:
            self.ended = _write_failure(error)
            return
        if written != len(data):
            self.ended = "the disk is full"
            return
        self._size += written


def _write_failure(error: OSError) -> str:
    return f"writing failed ({(error.strerror or '').lower()})"
