"""What the host needs from its process, and what the process tells it. The host sees only plaintext messages."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from cluster.protocol.machine.turn import Turn
    from lightning.book import BookHeader
    from lightning.dealing import Book
    from lightning.gossip.graph import Graph
    from lightning.group import Group
    from lightning.node_key import NodeKey
    from lightning.peer_addresses import Announced
    from lightning.wire.features import Features
    from lightning.wire.fields import Message


@dataclass(frozen=True, slots=True)
class Connected:
    """The handshake is done and both sides have sent `init`.

    `connection` is a number that no other connection of this process has. It replaces the peer's older one.
    `is_direct` is True if it crosses the internet without a proxy, so that the peer sees our IP address.
    """

    connection: int
    peer: bytes
    features: Features
    is_direct: bool = False


@dataclass(frozen=True, slots=True)
class Received:
    """A message other than `init`, `ping`, an empty `pong` and gossip has arrived.

    The exceptions are a `channel_update` that the peer itself has signed, for a channel that is not announced, and
    the unverified `node_announcement` of a peer with a channel.
    """

    connection: int
    message: Message


@dataclass(frozen=True, slots=True)
class Disconnected:
    """A connection has ended."""

    connection: int
    reason: str


@dataclass(frozen=True, slots=True)
class Unreachable:
    """An attempt to connect to a wanted peer has failed before `Connected`."""

    peer: bytes
    reason: str


PeerEvent = Connected | Received | Disconnected | Unreachable


@dataclass(frozen=True, slots=True)
class Send:
    """Sends a message, or drops it if the connection has ended."""

    connection: int
    message: Message


@dataclass(frozen=True, slots=True)
class Disconnect:
    """Ends a connection after the messages before. The host has forgotten it, and ignores its further events.

    With `call_back`, a payment waits for the next connection, so the peer is called without a pause.
    """

    connection: int
    call_back: bool = False


PeerAction = Send | Disconnect


class Books(Protocol):
    """The files of the books that clients have uploaded. They are public."""

    def headers(self, group: Group) -> Sequence[BookHeader]:
        """Return the headers of the wallet's complete books, used or not, oldest first."""

    def book(self, group: Group, book_id: bytes) -> Book | None:
        """Return a complete book, or None if its file is missing or damaged. Repeated calls must be cheap."""

    def check_space(self, group: Group, bits: int, count: int) -> None:
        """Raise Refusal unless this many more books of this size fit."""

    def add_piece(self, group: Group, header: BookHeader, offset: int, data: bytes) -> int:
        """Store a piece if it starts where the file ends so far, and return the number of bytes now held.

        The host has checked the header's signature. Raises `Refusal`, and drops the file, if the finished book
        does not match its header or cannot be stored.
        """

    def delete(self, group: Group, book_id: bytes) -> None:
        """Delete a book's file, if it exists."""


class PeerSide(Protocol):
    """The host, as its process sees it."""

    is_at_rest: bool
    """True while nothing happens in any channel."""

    @property
    def node_key(self) -> NodeKey | None:
        """The key to attach, which may be an earlier host's. It is None while this coordinator hosts no wallet."""

    def give_key(self, own: NodeKey) -> None:
        """Give the coordinator the node key that derives from its seed. It also seals any other."""

    def detach(self) -> None:
        """Take note that all connections to peers are closed."""

    def attach(self, key: NodeKey, fixed_listen: str, books: Books, graph: Graph) -> None:
        """Give the host its node key, `lightning_listen` (or ""), its books, and the public channels.

        The process adds gossip to `graph` between the host's turns.
        """

    def listen_at(self) -> str:
        """Return the address at which a client has asked the host to listen, or ""."""

    def note_listening(self, listens: str, failure: str) -> None:
        """Take note of the address at which the process listens, or of why it cannot."""

    def partners(self) -> Collection[bytes]:
        """Return the peers with which we have a channel. Only they are asked for gossip, and may send much."""

    def handle(self, event: PeerEvent, turn: Turn) -> None:
        """Take note of an event. Call it through `Coordinator.visited`."""

    def wanted(self) -> Mapping[bytes, str]:
        """Return the address of each peer to which the process should connect, and reconnect with back-off."""

    def announced(self) -> Mapping[bytes, Announced]:
        """Return the further addresses that peers have signed. They are hostile, so the process must choose."""

    def take_actions(self) -> list[PeerAction]:
        """Return the queued actions, in order. Call it only when the records of all steps so far are committed."""
