"""A node's connections to the other members of its channel wallets: one to each that listens, and its own port.

Every member stays connected to every listener, because the host may be hiding a duty from it. Not all must listen,
since most home connections have no open port.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple

import zmq

from cluster.errors import ConfigError
from cluster.io.transport.connector import LinkState, NodeEndpoint
from cluster.io.transport.links import Arrived
from cluster.io.transport.listener import CoordinatorEndpoint

__all__ = ["Fellow", "MemberLinks"]

SILENT_AFTER_S = 50.0
"""A member that connected to us counts as gone after this silence. Members repeat their addresses more often."""


class Fellow(NamedTuple):
    """Another member: its name, its transport key, and the endpoint at which it listens, or ""."""

    name: str
    transport: bytes
    endpoint: str


class MemberLinks:
    """The connections to fellow members, by identity key. It opens nothing until `listen` or `keep` is called."""

    def __init__(
        self, secret_key: bytes, socks: str = "", clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._secret_key, self._socks, self._clock = secret_key, socks, clock
        self._fellows: Mapping[bytes, Fellow] = {}
        self._listener: CoordinatorEndpoint | None = None
        self._outgoing: dict[bytes, NodeEndpoint] = {}
        self._handshakes: dict[bytes, int] = {}
        self._heard_s: dict[bytes, float] = {}

    def listen(self, bind: str, endpoint: str) -> None:
        """Accept the fellows' connections. Raise ConfigError if the port cannot be opened or fails its self-check."""
        allowed = {fellow.transport: fellow.name for fellow in self._fellows.values()}
        self._listener = CoordinatorEndpoint(bind, self._secret_key, allowed, endpoint=endpoint)

    def keep(self, fellows: Mapping[bytes, Fellow]) -> None:
        """Admit exactly these members, and stay connected to those of them that listen."""
        before, self._fellows = self._fellows, dict(fellows)
        for identity, fellow in before.items():
            if fellows.get(identity) != fellow and identity in self._outgoing:
                self._outgoing.pop(identity).close()
            if identity not in fellows and self._listener is not None:
                self._listener.revoke(fellow.transport)
                self._heard_s.pop(identity, None)
        for identity, fellow in fellows.items():
            if self._listener is not None:
                self._listener.allow(fellow.transport, fellow.name)
            if fellow.endpoint and before.get(identity) != fellow:
                self._connect(identity, fellow)

    def _connect(self, identity: bytes, fellow: Fellow) -> None:
        with suppress(ConfigError, zmq.ZMQError):  # a hostile member can state any endpoint
            self._outgoing[identity] = NodeEndpoint(
                fellow.endpoint, fellow.transport, self._secret_key, socks=self._socks
            )
            self._handshakes[identity] = 0

    def states(self) -> dict[bytes, LinkState]:
        """Return the state of each link that exists. One connection in either direction is enough."""
        incoming = (identity for identity in self._heard_s if self._is_heard(identity))
        outgoing = {identity: link.state for identity, link in self._outgoing.items()}
        return outgoing | dict.fromkeys(incoming, LinkState.CONNECTED)

    def reached(self) -> dict[bytes, str]:
        """Return the endpoints at which members have proven their keys to us."""
        return {key: self._fellows[key].endpoint for key, link in self._outgoing.items() if link.handshakes}

    def is_at_rest(self) -> bool:
        """Return True if all our connections are up, and `take_new` has returned them."""
        links = self._outgoing.items()
        return all(link.connected() and link.handshakes == self._handshakes[key] for key, link in links)

    def take_new(self) -> set[bytes]:
        """Return the listeners to which a connection was made since the last call.

        Each must be sent something, because it can send only on a connection on which it has received.
        """
        new = set()
        for identity, link in self._outgoing.items():
            if link.handshakes != self._handshakes[identity]:
                self._handshakes[identity] = link.handshakes
                new.add(identity)
        return new

    def pollables(self) -> Iterator[zmq.Socket[bytes]]:
        """Yield the sockets to poll for reading."""
        for link in self._outgoing.values():
            yield from link.pollables()
        if self._listener is not None:
            yield from self._listener.pollables()

    def receive(self) -> list[Arrived]:
        """Return the messages received from members."""
        arrived = [
            Arrived(identity, frame.letter, frame.signature)
            for identity, link in self._outgoing.items()
            for frame in link.receive()
        ]
        return arrived if self._listener is None else arrived + list(self._accepted(self._listener))

    def _accepted(self, listener: CoordinatorEndpoint) -> Iterator[Arrived]:
        for frame in listener.receive():
            for identity in (key for key, fellow in self._fellows.items() if fellow.transport == frame.peer):
                self._heard_s[identity] = self._clock()
                yield Arrived(identity, frame.letter, frame.signature)

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Send a message to a member, or drop it if there is no link. Return False only for anybody else.

        A member may be off for days, and gets what is current when it connects, so nothing is held for it.
        """
        if addressee not in self._fellows:
            return False
        link, key = self._outgoing.get(addressee), self._fellows[addressee].transport
        # Always prefer the same connection, because the receiver drops a message that a later one has overtaken.
        if link is not None and link.connected():
            link.send(letter, signature)
        elif self._listener is not None and not self._listener.send(key, letter, signature):
            self._heard_s.pop(addressee, None)
        return True

    def close(self) -> None:
        """Close all connections. Safe to call twice."""
        self.keep({})
        if self._listener is not None:
            self._listener.close()

    def _is_heard(self, identity: bytes) -> bool:
        return identity in self._heard_s and self._clock() - self._heard_s[identity] < SILENT_AFTER_S
