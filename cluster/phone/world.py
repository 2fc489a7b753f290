"""What a phone asks of its host, a browser or a test: a disk, a line, clocks and randomness."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from cluster.errors import PeerError, StorageFault, one_line
from cluster.joining.gateway import DONE
from cluster.machine.step import Now
from cluster.records.log import Record

__all__ = ["ROUND_TRIP", "Journal", "World", "called"]

ROUND_TRIP = "trip/"
"""Before a request's id: where the journal has what is carried to an offline device, and back."""


class World(Protocol):
    """Everything outside; what is said before the line is up is kept for a while."""

    async def commit(self, records: Sequence[Record], things: Mapping[str, bytes]) -> None:
        """Add the records and set the things by name, all or nothing, on the disk before it returns."""

    async def ask_table(self, where: str, message: bytes) -> bytes:
        """Say this at the table of the door there (`host:port`), and give its answer; PeerError when none comes."""

    async def call(self, where: str, path: str, message: bytes, *, greets: bool) -> bytes:
        """One question at the door there, as a member if it `greets`, and its answer; PeerError when none comes."""

    def connect(self, where: str) -> None:
        """Keep a line for letters to the door there, from now on."""

    def send(self, message: bytes) -> None:
        """Send a signature and its letter over that line."""

    def tell(self, event: str, facts: Mapping[str, object]) -> None:
        """Show people that something has changed."""

    def now(self) -> Now:
        """Both clocks."""

    def random(self, size: int) -> bytes:
        """Fresh random bytes."""

    async def pause(self, ms: int) -> None:
        """Let others have their turn for so long."""


async def called(world: World, where: str, path: str, message: bytes, *, greets: bool = True) -> bytes:
    """What a call at the door brings; PeerError with the door's reason."""
    said = await world.call(where, path, message, greets=greets)
    if not said.startswith(DONE):
        raise PeerError(f"the first device says: {one_line(said[1:300].decode(errors='replace'))}")
    return said[1:]


class Journal:
    """What the phone remembers: records in order, and a few things by name.

    After one failed write nothing more is written or said: what stands on the disk is unknown, and is read again at
    the next start.
    """

    def __init__(self, world: World, records: Sequence[Record], things: Mapping[str, bytes]) -> None:
        self.records = list(records)
        self.things = dict(things)
        self._world = world
        self._failed = False

    def check(self) -> None:
        """StorageFault once a write has failed."""
        if self._failed:
            raise StorageFault("this phone's storage failed: close the app and open it again")

    async def commit(self, records: Sequence[Record] = (), things: Mapping[str, bytes] | None = None) -> None:
        """Write all of this, or nothing, before it returns."""
        self.check()
        things = things or {}
        try:
            await self._world.commit(records, things)
        except BaseException:
            self._failed = True
            self.check()
        self.records += records
        self.things |= things
