"""Store the opening of an air-gapped signer: the 32 secret random bytes that it commits to in a pairing.

The signer may be switched off between bundles, so it stores the opening, encrypted. It reveals it for one plan only.
"""

from __future__ import annotations

import os
from pathlib import Path

from msgspec import Struct

from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import move, read_private, write_private
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.signer.node.vault import Vault

__all__ = [
    "Openings",
    "StoredOpening",
    "delete_openings",
    "has_opening",
    "participant_file",
]


class StoredOpening(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The secret random value that an air-gapped signer committed to during pairing, as stored on disk.

    `sealed` is the encrypted value, and `meeting` is the pairing's id. `heard` is the server's message with the
    proposed roster, charter and policies. The value must never be revealed for any other proposal.
    """

    meeting: Bytes32
    sealed: bytes
    heard: bytes = b""


def participant_file(datadir: DataDir) -> Path:
    """Return the path of the file where an air-gapped signer keeps its secret random value during pairing."""
    return datadir.path / "joining-seat"


def has_opening(datadir: DataDir, meeting: bytes) -> bool:
    """Return True if this device has an opening for the invitation with this id."""
    openings = map(_load, (participant_file(datadir), _next_file(datadir)))
    return any(stored is not None and stored.meeting == meeting for stored in openings)


def delete_openings(datadir: DataDir) -> None:
    """Delete the openings of a finished set-up."""
    for file in (_next_file(datadir), participant_file(datadir)):
        file.unlink(missing_ok=True)


class Openings:
    """A signer's revealed opening, if any, and the unrevealed one that it commits to for anybody else.

    The first stays until a plan for the second arrives, so an old or foreign bundle cannot end a pairing.
    """

    def __init__(self, datadir: DataDir, vault: Vault) -> None:
        self._vault, self._first, self._next = vault, participant_file(datadir), _next_file(datadir)
        self._promote()

    def revealed(self) -> StoredOpening | None:
        """Return the opening that is bound to a plan, or None."""
        stored = _load(self._first)
        return stored if stored is not None and stored.heard else None

    def unrevealed(self) -> StoredOpening:
        """Return the opening that nobody has seen, first creating it if needed."""
        stored = _load(self._unrevealed_file())
        if stored is None:
            stored = self._sealed(bytes(32), os.urandom(32))
            write_private(self._unrevealed_file(), encode(stored))
        return stored

    def value(self, stored: StoredOpening) -> bytes:
        """Decrypt an opening."""
        return self._vault.unseal(stored.meeting, stored.sealed)

    def bind(self, meeting: bytes, heard: bytes) -> StoredOpening:
        """Bind the unrevealed opening to the plan in the server's reply `heard`. Call this before revealing it.

        A server that knew the opening could otherwise try out plans until two of them gave matching codes.
        With an empty `heard`, it only gets the id `meeting`, and stays unrevealed.
        """
        stored = self._sealed(meeting, self.value(self.unrevealed()), heard)
        write_private(self._unrevealed_file(), encode(stored))
        self._promote()
        return stored

    def _sealed(self, meeting: bytes, value: bytes, heard: bytes = b"") -> StoredOpening:
        return StoredOpening(meeting, self._vault.seal(meeting, value, os.urandom(32)), heard)

    def _unrevealed_file(self) -> Path:
        return self._first if self.revealed() is None else self._next

    def _promote(self) -> None:
        if (stored := _load(self._next)) is not None and stored.heard:
            move(self._next, self._first, replace=True)


def _next_file(datadir: DataDir) -> Path:
    return datadir.path / "joining-next"


def _load(file: Path) -> StoredOpening | None:
    try:
        return decode(read_private(file), StoredOpening) if exists(file) else None
    except ValueError as error:
        raise StateError(f"{file} is malformed: {error}", code="malformed-progress") from None
