"""Presents all connections of one process to the event loop as one object, with peers addressed by identity key."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Protocol

import zmq
from msgspec import Struct

from cluster.io.transport.connector import NodeEndpoint

if TYPE_CHECKING:
    from cluster.io.transport.listener import CoordinatorEndpoint

__all__ = ["Arrived", "BothLinks", "CoordinatorLinks", "Links", "NodeLinks", "Pollable"]

Pollable = zmq.Socket[bytes] | int
"""A ZeroMQ socket or a file descriptor that the driver can poll."""


class Arrived(Struct, frozen=True):
    """A received message, with the identity key of the peer whose connection delivered it."""

    sender: bytes
    letter: bytes
    signature: bytes


class Links(Protocol):
    """All connections of one process, addressed by identity key."""

    def pollables(self) -> Iterable[Pollable]:
        """Return the sockets to poll for reading. The driver calls this before each poll."""

    def receive(self) -> list[Arrived]:
        """Return the received messages without blocking."""

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Queue a message without blocking. Return False if it could not be queued."""


class NodeLinks:
    """A node's or a client's connections, one to each coordinator."""

    def __init__(self, endpoints: Mapping[bytes, NodeEndpoint]) -> None:
        """Wrap `endpoints`, which maps each coordinator's identity key to its connection."""
        self._endpoints = dict(endpoints)

    def connected(self) -> tuple[bytes, ...]:
        """Return the identity keys of the coordinators that are currently connected."""
        return tuple(identity for identity, endpoint in self._endpoints.items() if endpoint.connected())

    def pollables(self) -> Iterator[zmq.Socket[bytes]]:
        """Yield the sockets to poll for reading."""
        for endpoint in self._endpoints.values():
            yield from endpoint.pollables()

    def receive(self) -> list[Arrived]:
        """Return the messages received from all coordinators."""
        return [
            Arrived(identity, frame.letter, frame.signature)
            for identity, endpoint in self._endpoints.items()
            for frame in endpoint.receive()
        ]

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Send a message to a coordinator. Return False if the addressee is not a coordinator or is unreachable."""
        endpoint = self._endpoints.get(addressee)
        return endpoint is not None and endpoint.send(letter, signature)

    def close(self) -> None:
        """Close all connections."""
        for endpoint in self._endpoints.values():
            endpoint.close()


class CoordinatorLinks:
    """A coordinator's connections to the members of the roster."""

    def __init__(self, endpoint: CoordinatorEndpoint, transport_of: Mapping[bytes, bytes]) -> None:
        """Wrap the listening endpoint. `transport_of` maps identity keys to transport keys."""
        self._endpoint = endpoint
        self._transport_of = dict(transport_of)
        self._identity_of = {transport: identity for identity, transport in transport_of.items()}

    def pollables(self) -> Iterable[zmq.Socket[bytes]]:
        """Return the sockets to poll for reading."""
        return self._endpoint.pollables()

    def receive(self) -> list[Arrived]:
        """Return the messages received from members of the roster."""
        return [
            Arrived(self._identity_of[frame.peer], frame.letter, frame.signature)
            for frame in self._endpoint.receive()
            if frame.peer in self._identity_of
        ]

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Send a message to a member of the roster. Return False if the member is not connected."""
        peer = self._transport_of.get(addressee)
        return peer is not None and self._endpoint.send(peer, letter, signature)

    def close(self) -> None:
        """Close all connections."""
        self._endpoint.close()


class BothLinks:
    """Two sets of connections used as one, such as a coordinator's phone gateway and its ZeroMQ socket."""

    def __init__(self, first: Links, second: Links) -> None:
        """Combine two sets of connections. The caller remains responsible for closing them."""
        self._first, self._second = first, second

    def pollables(self) -> Iterator[Pollable]:
        """Yield the sockets of both sets, to poll for reading."""
        yield from self._first.pollables()
        yield from self._second.pollables()

    def receive(self) -> list[Arrived]:
        """Return the messages received on both sets."""
        return self._first.receive() + self._second.receive()

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Send a message over whichever set of connections reaches the addressee. Return False if neither does."""
        return self._first.send(addressee, letter, signature) or self._second.send(
            addressee, letter, signature
        )
