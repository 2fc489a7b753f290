"""The storage, network, clocks and randomness that the phone app needs from a browser (or from a test)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from cluster.errors import PeerError, StateError, StorageFault, one_line
from cluster.features.pairing.protocol.gateway import DONE
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.release import RELEASE, newer_data_text
from cluster.protocol.records.log import Record

__all__ = ["ROUND_TRIP", "Journal", "PhoneHost", "called"]

ROUND_TRIP = f"trip/{RELEASE}/"
"""Starts the names of stored round trips. One that began before an upgrade cannot be finished, so it is not listed."""
"""The storage key prefix for a bundle for an air-gapped signer and its answer. The request id follows it."""

_RELEASE_KEY = "release"
"""The storage key of the release that last wrote to this phone."""


class PhoneHost(Protocol):
    """The services that a browser provides to the phone app. `send` briefly queues messages until it is connected."""

    async def commit(self, records: Sequence[Record], things: Mapping[str, bytes]) -> None:
        """Durably append `records` to the phone's log and save the key-value pairs `things`, in one transaction."""

    async def ask_table(self, where: str, message: bytes) -> bytes:
        """Send a message to the pairing server at the gateway `where` (`host:port`), and return its reply.

        Raise PeerError if no reply arrives.
        """

    async def call(self, where: str, path: str, message: bytes, *, greets: bool) -> bytes:
        """Send a request to the coordinator's gateway and return its reply. With `greets`, authenticate first.

        Raise PeerError if no reply arrives.
        """

    def connect(self, where: str) -> None:
        """Open a connection for protocol messages to the gateway at `where`, and keep it open."""

    def send(self, message: bytes) -> None:
        """Send `message`, which already starts with its signature, over the connection that `connect` opened."""

    def connect_other(self, where: str) -> None:
        """Keep a second connection for protocol messages open, to the gateway at `where`. With "", close it."""

    def send_other(self, message: bytes) -> None:
        """Send `message` over the connection that `connect_other` opened."""

    def tell(self, event: str, facts: Mapping[str, object]) -> None:
        """Notify the page of an event."""

    def now(self) -> Now:
        """Return the wall-clock and monotonic time."""

    def random(self, size: int) -> bytes:
        """Return `size` cryptographically secure random bytes."""

    async def pause(self, ms: int) -> None:
        """Sleep for `ms` milliseconds, letting other tasks run."""


async def called(world: PhoneHost, where: str, path: str, message: bytes, *, greets: bool = True) -> bytes:
    """Send a request to the coordinator's WebSocket gateway and return the result. Raise PeerError if it fails."""
    reply = await world.call(where, path, message, greets=greets)
    if not reply.startswith(DONE):
        text = one_line(reply[1:300].decode(errors="replace"))
        raise PeerError(f"the first device reports: {text}")
    return reply[1:]


class Journal:
    """The phone's persistent storage: an append-only log (`records`) and a key-value store (`things`).

    A failed write leaves the stored state unknown. All later writes and sends then fail until the app restarts.
    """

    def __init__(self, world: PhoneHost, records: Sequence[Record], things: Mapping[str, bytes]) -> None:
        self.records = list(records)
        self.things = dict(things)
        self._world = world
        self._failed = False

    def check_release(self) -> None:
        """Raise StateError if a newer release has written to this storage."""
        if (release := int.from_bytes(self.things.get(_RELEASE_KEY, b""))) > RELEASE:
            raise StateError(
                newer_data_text("this phone's storage", release, "this app"), code="newer-version"
            )

    def check(self) -> None:
        """Raise StorageFault if an earlier write failed, and StateError if a newer release has written here."""
        self.check_release()
        if self._failed:
            raise StorageFault("this phone's storage failed; close the app and open it again")

    async def commit(self, records: Sequence[Record] = (), things: Mapping[str, bytes] | None = None) -> None:
        """Store the records and values atomically. Raise StorageFault if the write fails."""
        self.check()
        things = things or {}
        if self.things.get(_RELEASE_KEY) != (release := RELEASE.to_bytes(2)):
            things = {**things, _RELEASE_KEY: release}
        try:
            await self._world.commit(records, things)
        except BaseException:
            self._failed = True
            self.check()
        self.records += records
        self.things |= things
