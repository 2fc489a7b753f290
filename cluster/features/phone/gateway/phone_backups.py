"""Encrypted phone backups, which the gateway stores in case a phone loses its own storage.

The gateway cannot decrypt them.

Each file is a ticket of 16 bytes, and then the phone's data in MessagePack.
"""

from __future__ import annotations

import hmac
import os
from collections.abc import Container
from itertools import count
from pathlib import Path
from threading import Lock

from cluster.errors import Refused, StateError
from cluster.io.presence import exists, paths_in
from cluster.io.storage.files import MAX_FILE_BYTES, move, read_private, write_private
from cluster.protocol.messages.types import TICKET_BYTES
from cluster.protocol.roster.roster import Roster

__all__ = ["PhoneBackups"]


class PhoneBackups:
    """The store of encrypted phone backups: one file per phone, with a random access token (ticket).

    Fetching a backup requires its ticket, which only this machine's owner can read. A passkey stolen from a
    cloud account is therefore not enough to restore the phone.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._lock = Lock()
        self._barred: set[bytes] = set()

    def keep_for(self, identity: bytes, phone: str, parcel: bytes) -> bytes:
        """Store a connected phone's backup like `keep`. Raise Refused if that phone has been removed."""
        # A node that is leaving may still connect, and its successor has the same name.
        if identity in self._barred:
            raise Refused("this phone has been removed, so no copy of it is kept", code="member-removed")
        return self.keep(phone, parcel)

    def keep(self, phone: str, parcel: bytes) -> bytes:
        """Store the encrypted backup of the phone with this roster name. A changed backup gets a new access token."""
        if len(parcel) > MAX_FILE_BYTES - TICKET_BYTES:
            raise StateError(
                "the backup is too large for the gateway to store; save each wallet's backup instead",
                code="backup-too-large",
            )
        with self._lock:
            if self._read(phone)[TICKET_BYTES:] != parcel:
                write_private(self._file(phone), os.urandom(TICKET_BYTES) + parcel)
        return b""

    def drop_removed(self, roster: Roster, needed: Container[bytes] = ()) -> None:
        """Delete the backups of removed members, except of the `needed` ones, whose share may still be used.

        A successor with the same name keeps one that it stored itself, and its predecessor's is called `NAME.old`.
        """
        entries = (*roster.nodes, *roster.clients, *roster.people)
        holders = {entry.name: entry.identity for entry in reversed(entries)}
        self._barred = {gone.identity for gone in roster.former if holders.get(gone.name) != gone.identity}
        kept = {gone.name for gone in roster.former if gone.identity in needed}
        for name in {gone.name for gone in roster.former}:
            holder, marker = holders.get(name), self._folder / f"phone-{name}.holder"
            if holder is None and name not in kept:
                self._file(name).unlink(missing_ok=True)
            elif (
                holder
                and not roster.standing(holder).is_gone
                and (not exists(marker) or read_private(marker) != holder)
            ):
                self._set_aside(name)
                write_private(marker, holder)
            for file in () if name in kept else paths_in(self._folder, f"phone-{name}.old*.parcel"):
                file.unlink()

    def _set_aside(self, phone: str) -> None:
        if exists(self._file(phone)):
            places = (self._file(phone + ".old" * times) for times in count(1))
            move(self._file(phone), next(place for place in places if not exists(place)), replace=True)

    def names(self) -> list[str]:
        """Return the names of the phones that have a backup here."""
        return sorted(file.stem.removeprefix("phone-") for file in paths_in(self._folder, "phone-*.parcel"))

    def tickets(self) -> dict[str, bytes]:
        """Return the access token (ticket) for each stored phone backup, by phone name."""
        return {name: self._read(name)[:TICKET_BYTES] for name in self.names()}

    def give(self, ticket: bytes) -> bytes:
        """Return the encrypted phone backup whose access token is `ticket`. Raise StateError if there is none."""
        for phone, stored in self.tickets().items():
            if hmac.compare_digest(stored, ticket):
                return self._read(phone)[TICKET_BYTES:]
        raise StateError(
            "this link has expired; run `assent phone link NAME` on the first device for a new one",
            code="link-expired",
        )

    def _file(self, phone: str) -> Path:
        return self._folder / f"phone-{phone}.parcel"

    def _read(self, phone: str) -> bytes:
        return read_private(self._file(phone)) if exists(self._file(phone)) else b""
