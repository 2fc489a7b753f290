"""The progress files from which an interrupted `assent start` or `assent join` resumes."""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct

from cluster.errors import StateError
from cluster.features.pairing.protocol.pairing_server import PairingServerRecord
from cluster.features.pairing.protocol.planning import RequestedWallet
from cluster.features.pairing.protocol.progress import PROGRESS_VERSION, Progress
from cluster.features.pairing.protocol.tiers import Tiers
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32

__all__ = ["PROGRESS_VERSION", "Invited", "Progress", "delete_progress", "store_progress", "load_progress"]


class Invited(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What `assent start` saves so that it can resume after an interruption.

    This is the invitation, the requested wallet and number of devices, and the pairing server's state (`kept`).
    """

    version: int
    invitation: str
    bind: str
    set_up: str
    wallet: str
    threshold: int
    nodes: int
    people: int
    ends_at_ms: int
    host: Bytes32
    kept: PairingServerRecord | None = None
    offline: tuple[str, ...] = ()

    def wish(self, rescue: str, tiers: Tiers | None = None) -> RequestedWallet:
        """Return the wallet settings given to `assent start`, with the two that are stored apart."""
        return RequestedWallet(self.set_up, self.wallet, self.threshold, self.offline, rescue, tiers)

    @property
    def all_know(self) -> bool:
        """True if pairing is finished, meaning that every device has stored the approved roster and policies."""
        return self.kept is not None and all(device.kept for device in self.kept.sitting)


def store_progress(datadir: DataDir, role: str, what: Progress | Invited) -> None:
    """Write a progress file atomically."""
    write_private(_file(datadir, role), encode(what))


def load_progress[Kept: (Progress, Invited)](datadir: DataDir, role: str, kind: type[Kept]) -> Kept | None:
    """Read a set-up's progress file, or return None. Raise StateError if it is malformed or from another version."""
    path = _file(datadir, role)
    if not exists(path):
        return None
    try:
        progress = decode(read_private(path), kind)
    except ValueError as error:
        raise StateError(f"{path} is malformed: {error}", code="malformed-progress") from None
    if progress.version != PROGRESS_VERSION:
        raise StateError(
            f"{path} was written by another version of Assent; finish the set-up with that version",
            code="progress-version",
        )
    return progress


def delete_progress(datadir: DataDir, role: str) -> None:
    """Delete the progress file of a finished set-up."""
    _file(datadir, role).unlink(missing_ok=True)


def _file(datadir: DataDir, role: str) -> Path:
    return datadir.path / "table" if role == "coordinator" else datadir.joining_file
