"""What phones leave at the door for the day when their storage is gone. It is sealed, and nothing here can open it."""

from __future__ import annotations

import hmac
import os
from pathlib import Path
from threading import Lock

from cluster.errors import StateError
from cluster.joining.gateway import TICKET_BYTES
from cluster.storage.files import MAX_FILE_BYTES, read_private, write_private

__all__ = ["Parcels"]


class Parcels:
    """A file for each phone: a random ticket, then the parcel.

    Only this machine's owner can read a ticket. So a passkey that was stolen from an account fetches nothing.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._lock = Lock()

    def keep(self, phone: str, parcel: bytes) -> bytes:
        """Write a phone's parcel (by its name in the roster); a changed one gets a new ticket."""
        if len(parcel) > MAX_FILE_BYTES - TICKET_BYTES:
            raise StateError("this is too much to keep: save each wallet's backup instead")
        with self._lock:
            if self._read(phone)[TICKET_BYTES:] != parcel:
                write_private(self._file(phone), os.urandom(TICKET_BYTES) + parcel)
        return b""

    def tickets(self) -> dict[str, bytes]:
        """What fetches each phone's parcel, by the phone's name."""
        names = sorted(file.stem.removeprefix("phone-") for file in self._folder.glob("phone-*.parcel"))
        return {name: self._read(name)[:TICKET_BYTES] for name in names}

    def give(self, ticket: bytes) -> bytes:
        """The parcel of a ticket; StateError where there is none."""
        for phone, known in self.tickets().items():
            if hmac.compare_digest(known, ticket):
                return self._read(phone)[TICKET_BYTES:]
        raise StateError(
            "this link has grown old: `assent phone link NAME` on the first device shows a new one"
        )

    def _file(self, phone: str) -> Path:
        return self._folder / f"phone-{phone}.parcel"

    def _read(self, phone: str) -> bytes:
        return read_private(self._file(phone)) if self._file(phone).exists() else b""
