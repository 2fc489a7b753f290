"""The host's connections to Lightning peers. Nothing here blocks, and a bad peer ends only its own connection."""

from __future__ import annotations

import ipaddress
import os
import select
import socket
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from itertools import count

from chain.connector import Connector, is_onion
from cluster.features.channels.host.ports import (
    Connected,
    Disconnected,
    PeerAction,
    PeerEvent,
    Received,
    Send,
    Unreachable,
)
from cluster.features.channels.process.peer_dialer import Dialer
from cluster.features.channels.process.peer_socket import LINGER_S, PeerSocket
from cluster.io.transport import Bucket
from curve import Point, SecretScalar
from lightning.peer_addresses import Announced, callable_addresses, is_public
from lightning.values import MAX_CHANNELS
from lightning.wire.codec import WireError
from lightning.wire.messages import ALL_CHANNELS, Warn
from lightning.wire.session import Session

MAX_HANDSHAKES = 32
"""The most callers that have not yet sent `init`. A further one replaces the oldest."""

MAX_CALLERS = MAX_CHANNELS + 96
MAX_CALLERS_PER_SOURCE = 8
"""The limit for one IPv4 address or IPv6 /64. Loopback has none, because Tor's callers all come from there."""

_CALLS_PER_SECOND, _CALLS_AT_ONCE = 20, 64

_PASS_EVERY_S = 0.25

_numbers = count(1)


@dataclass(slots=True)
class _Steady:
    """What a pass over all connections has found, if they only wait for input. Until `until_s`, turns reuse it."""

    until_s: float
    numbers: dict[int, int | None]
    """The connection of each descriptor, or None for the listener."""
    poll: select.poll
    has_dialled: bool = False
    favoured: tuple[Collection[bytes], list[Connected]] | None = None


class PeerLinks:
    """Turns sockets into the events of `cluster.features.channels.host.ports`, and the host's actions into bytes.

    The event loop waits for `pollables`, and calls `events` at every turn, and twice a second unless `is_at_rest`.
    `wake` must cause such a turn, and is also called from other threads.
    """

    def __init__(
        self,
        network: str,
        identity: SecretScalar,
        socks: str,
        wake: Callable[[], None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._network, self._identity, self._clock = network, identity, clock
        self._dialer, self.has_proxy = Dialer(Connector(socks), wake), bool(socks)
        self._wanted: tuple[Mapping[bytes, str], Mapping[bytes, Announced]] = {}, {}
        self._listener: socket.socket | None = None
        self._calls = Bucket(_CALLS_PER_SECOND, _CALLS_AT_ONCE, clock())
        self._open: dict[int, PeerSocket] = {}
        self._ending: dict[PeerSocket, float] = {}
        self._events: list[PeerEvent] = []
        self._steady: _Steady | None = None

    @property
    def is_at_rest(self) -> bool:
        """True if every wanted peer is connected, all is sent, and `pollables` leaves no socket out."""
        connected = {link.announced for link in self._open.values()}
        return self._steady is not None and all(wanted.keys() <= connected for wanted in self._wanted)

    def listen(self, address: str) -> None:
        """Accept peers at `ADDRESS:PORT` only, or with "" nowhere. Raise OSError if that address cannot be used."""
        self._steady = None
        if self._listener is not None:
            self._listener.close()
            self._listener = None
        if not address:
            return
        host, _, port = address.rpartition(":")
        family = socket.AF_INET6 if host.startswith("[") else socket.AF_INET
        socket.inet_pton(family, host.strip("[]"))  # resolving a name would block
        self._listener = socket.create_server((host.strip("[]"), int(port)), family=family)
        self._listener.setblocking(False)

    def want(self, named: Mapping[bytes, str], announced: Mapping[bytes, Announced]) -> None:
        """Set the peers to stay connected to, by the owner's addresses and their own, and call those that are due."""
        if self._wanted != (named, announced):
            self._wanted = dict(named), dict(announced)
            peers = (*named, *announced)
            self._dialer.want({it: self._addresses(named.get(it, ""), announced.get(it)) for it in peers})
        elif self._steady is not None and self._clock() < self._steady.until_s:
            if self._steady.has_dialled:
                return
            self._steady.has_dialled = True
        connected = {link.announced or link.dialled for link in self._open.values()}
        self._dialer.start_due(connected, self._clock())

    def favour(self, partners: Collection[bytes]) -> list[Connected]:
        """Let the peers with channels send more than others, and return their open connections."""
        steady = self._steady
        if steady is not None and steady.favoured is not None and steady.favoured[0] == partners:
            return steady.favoured[1]
        favoured = []
        for number, link in self._open.items():
            link.is_partner = link.announced is not None and link.announced in partners
            if link.is_partner and link.announced and link.session.features is not None:
                favoured.append(Connected(number, link.announced, link.session.features, link.is_direct))
        if steady is not None:
            steady.favoured = set(partners), favoured
        return favoured

    def carry_out(self, actions: Iterable[PeerAction]) -> None:
        """Send messages and end connections. An action for a connection that has ended is dropped."""
        written = set()
        for action in actions:
            if (link := self._open.get(action.connection)) is None:
                continue
            if isinstance(action, Send):
                link.session.send(action.message)
                written.add(link)
            else:
                self._end(action.connection, None)
                if action.call_back and link.announced is not None:
                    self._dialer.call_back(link.announced, self._clock())
        for link in written:
            link.flush()
            if link.session.outgoing:
                self._steady = None

    def events(self) -> list[PeerEvent]:
        """Do the I/O that is due, and return what the host must know."""
        now_s = self._clock()
        for peer, outcome in self._dialer.finished():
            self._add_dialled(peer, outcome, now_s)
            self._steady = None
        if not self._read_ready(now_s):
            self._pass_over_all(now_s)
        events, self._events = self._events, []
        return events

    def _read_ready(self, now_s: float) -> bool:
        """Read only the connections that have input. Return False if all must be visited instead."""
        if (steady := self._steady) is None or now_s >= steady.until_s:
            return False
        ready = [steady.numbers[descriptor] for descriptor, _ in steady.poll.poll(0)]
        if None in ready:
            return False
        for number in filter(None, ready):
            link = self._open[number]
            self._read(number, now_s)
            if not link.only_waits(now_s):
                self._steady = None
        return True

    def _pass_over_all(self, now_s: float) -> None:
        self._steady = None
        self._accept(now_s)
        for number in tuple(self._open):
            if number in self._open:
                self._read(number, now_s)
        for link, deadline_s in tuple(self._ending.items()):
            if link.drain(now_s) or now_s > deadline_s or len(self._ending) > MAX_CALLERS:
                link.socket.close()
                del self._ending[link]
        is_free = not self._ending and self._calls.refill(now_s) >= 1
        if is_free and all(link.only_waits(now_s) for link in self._open.values()):
            numbers = {link.socket.fileno(): number for number, link in self._open.items()}
            steady = _Steady(
                now_s + _PASS_EVERY_S, {it: numbers.get(it) for it in self.pollables()}, select.poll()
            )
            for descriptor in steady.numbers:
                steady.poll.register(descriptor, select.POLLIN)
            self._steady = steady

    def pollables(self) -> list[int]:
        """Return the descriptors that `events` would read."""
        if self._steady is not None:
            return list(self._steady.numbers)
        now_s = self._clock()
        sockets = [link.socket for link in (*self._open.values(), *self._ending) if link.may_read(now_s)]
        if self._listener is not None and self._calls.refill(now_s) >= 1:
            sockets.append(self._listener)
        return [readable.fileno() for readable in sockets]

    def close(self) -> None:
        """Close every socket. Safe to call twice."""
        self._dialer.close()
        for link in (*self._open.values(), *self._ending):
            link.socket.close()
        self.listen("")
        self._open, self._ending = {}, {}

    def _addresses(self, named: str, announced: Announced | None) -> tuple[str, ...]:
        """Return the addresses to call. A peer that knows us only through Tor must not learn our IP address."""
        if announced is None:
            return (named,)
        may_use_ip = self.has_proxy or (announced.is_direct and not is_onion(named.rpartition(":")[0]))
        signed = callable_addresses(announced, self._network, may_use_ip=may_use_ip)
        return tuple(dict.fromkeys(filter(None, (named, *signed))))

    def _is_direct(self, link: PeerSocket) -> bool:
        try:
            return not self.has_proxy and is_public(link.socket.getpeername()[0], self._network)
        except OSError:
            return False

    def _fail(self, peer: bytes, reason: str, now_s: float) -> None:
        if self._dialer.note_failure(peer, now_s):
            self._events.append(Unreachable(peer, reason))

    def _session(self, peer: Point | None, now_s: float) -> Session:
        return Session(
            self._network, self._identity, SecretScalar.from_bytes_reduced(os.urandom(32)), peer, now_s
        )

    def _add_dialled(self, peer: bytes, outcome: socket.socket | str, now_s: float) -> None:
        if isinstance(outcome, socket.socket):
            try:
                session = self._session(Point.from_bytes(peer), now_s)
            except ValueError:
                outcome.close()
                outcome = "the node id is not a public key; copy it again"
            else:
                self._open[next(_numbers)] = PeerSocket(outcome, session, now_s, peer)
                return
        self._fail(peer, outcome, now_s)

    def _accept(self, now_s: float) -> None:
        while self._listener is not None and self._calls.refill(now_s) >= 1:
            try:
                connection, address = self._listener.accept()
            except BlockingIOError:
                return
            except OSError:  # such as a lack of descriptors, which must not make the event loop spin
                self._calls.spend(1)
                return
            self._calls.spend(1)
            source = _source_of(address[0])
            if self._admits(source):
                session = self._session(None, now_s)
                self._open[next(_numbers)] = PeerSocket(connection, session, now_s, None, source)
            else:
                connection.close()

    def _admits(self, source: str) -> bool:
        callers = {number: link for number, link in self._open.items() if link.dialled is None}
        if source and sum(link.source == source for link in callers.values()) >= MAX_CALLERS_PER_SOURCE:
            return False
        shaking = [number for number, link in callers.items() if link.announced is None]
        if len(shaking) < MAX_HANDSHAKES and len(callers) < MAX_CALLERS:
            return True
        if shaking:
            self._open.pop(shaking[0]).socket.close()
        return bool(shaking)

    def _read(self, number: int, now_s: float) -> None:
        link = self._open[number]
        try:
            messages = link.read(now_s)
        except WireError as fault:
            if link.session.peer is not None:
                link.session.send(Warn(ALL_CHANNELS, str(fault).encode()))
            self._end(number, str(fault))
            return
        peer, features = link.session.peer, link.session.features
        if link.announced is None and peer is not None and features is not None:
            for older in [other for other, known in self._open.items() if known.announced == peer]:
                self._end(older, "the peer has connected again")
            link.announced, link.is_direct = peer, self._is_direct(link)
            self._events.append(Connected(number, peer, features, link.is_direct))
        self._events += (Received(number, message) for message in messages)

    def _end(self, number: int, reason: str | None) -> None:
        """End a connection, and tell the host the reason, unless there is none because the host asked for it."""
        link, now_s = self._open.pop(number), self._clock()
        self._ending[link], self._steady = now_s + LINGER_S, None
        link.drain(now_s)
        if link.announced is not None:
            self._dialer.pause(link.announced, now_s, now_s - link.started_s)
            if reason is not None:
                self._events.append(Disconnected(number, reason))
        elif link.dialled is not None and reason is not None:
            self._fail(link.dialled, reason, now_s)


def _source_of(host: str) -> str:
    """Return the network that counts as one caller, or "" for loopback."""
    address = ipaddress.ip_address(host.partition("%")[0])
    if address.is_loopback:
        return ""
    return str(ipaddress.ip_network((address, 32 if address.version == 4 else 64), strict=False))
