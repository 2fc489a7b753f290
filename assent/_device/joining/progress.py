"""How far `assent start` or `assent join` has come on a device: after an interruption the same command goes on."""

from __future__ import annotations

from typing import TypeVar

from msgspec import Struct

from cluster.errors import StateError
from cluster.joining.pairing_server import PairingServerRecord
from cluster.joining.planning import Wish
from cluster.joining.progress import PROGRESS_VERSION, Progress
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_private, write_private

__all__ = ["PROGRESS_VERSION", "Invited", "Progress", "forget", "keep", "kept"]

FILES = {"node": "joining", "person": "joining", "coordinator": "table"}
"""Where it is, in the data directory of each role."""


class Invited(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The table of the first device: whom it waits for, and what it must not forget."""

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

    @property
    def wish(self) -> Wish:
        """What the owner asked for."""
        return Wish(self.set_up, self.wallet, self.threshold, self.offline)

    @property
    def all_know(self) -> bool:
        """Whether every device has written the plan down: the table is not needed any more."""
        return self.kept is not None and all(one.kept for one in self.kept.sitting)


Kept = TypeVar("Kept", Progress, Invited)


def keep(datadir: DataDir, role: str, what: Progress | Invited) -> None:
    """Write it down, whole or not at all."""
    write_private(datadir.path / FILES[role], encode(what))


def kept(datadir: DataDir, role: str, kind: type[Kept]) -> Kept | None:
    """What was written down; None if there is nothing, StateError if it makes no sense."""
    path = datadir.path / FILES[role]
    if not path.exists():
        return None
    try:
        found = decode(read_private(path), kind)
    except ValueError as error:
        raise StateError(f"{path}: makes no sense ({error})") from None
    if found.version != PROGRESS_VERSION:
        raise StateError(f"{path}: was written by another version of Assent")
    return found


def forget(datadir: DataDir, role: str) -> None:
    """All is done."""
    (datadir.path / FILES[role]).unlink(missing_ok=True)
