"""One P2P connection to a Bitcoin node: the handshake, messages and timeouts."""

from __future__ import annotations

import secrets
import select
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from btclib.exceptions import BTClibException
from btclib.p2p import (
    FeeFilter,
    Message,
    Payload,
    Ping,
    Pong,
    ServiceFlags,
    Verack,
    Version,
)

from chain.connector import DIRECT, Connector, is_exposed, join_address
from chain.source import ChainFault
from taproot import Network

if TYPE_CHECKING:
    from chain.transport import Transport

PORTS = {Network.MAINNET: 8333, Network.TESTNET4: 48333, Network.SIGNET: 38333, Network.REGTEST: 18444}

Address = tuple[str, int]

_CONNECT_S = 5.0

_USER_AGENT = b"/pynode:0.0.1/"
"""The constant that Bitcoin Core's private broadcast and other programs share, so that it names none of them."""

_SYNCING_FILTER_KVB = 9_000_000
"""A `feefilter` this high (sat/kvB) means initial block download, in which Bitcoin Core sends about 9,171 sat/vB."""


class ConnectionLost(ChainFault):
    """The connection was closed or timed out, so a new one to the same peer may work."""


class HandshakeFailed(ChainFault):
    """The peer accepted the TCP connection, but did not complete the handshake."""


@contextmanager
def parsing_reply(where: str) -> Iterator[None]:
    """Convert any error raised while parsing a peer's data into a ChainFault that names the peer at `where`."""
    try:
        yield
    except (BTClibException, ValueError, OSError) as error:
        text = " ".join(str(error).split())[:160]
        raise ChainFault(text if text.startswith(where) else f"{where}: {text}") from None
    except (LookupError, TypeError, AttributeError, ArithmeticError, RecursionError):
        raise ChainFault(f"{where}: malformed response") from None


def parse_peer_address(text: str, network: Network) -> Address:
    """Parse HOST or HOST:PORT, with an IPv6 address in brackets. Raise ValueError if it is malformed."""
    host, colon, port = text.rpartition(":")
    if not colon or text.endswith("]"):
        host, port = text, str(PORTS[network])
    host = host.removeprefix("[").removesuffix("]")
    if not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise ValueError("write HOST:PORT")
    return host, int(port)


class PeerConnection:
    """A connection to one Bitcoin node over the P2P protocol. It never reconnects by itself.

    The constructor performs the version handshake, without which Bitcoin Core ignores all messages. Pass
    `relay=True` to have the node announce and serve unconfirmed transactions.
    """

    def __init__(
        self,
        host: str,
        port: int,
        network: Network,
        transport: Transport,
        *,
        relay: bool = False,
        wait_s: float = 10.0,
        connector: Connector = DIRECT,
    ) -> None:
        self.address, self.where = (host, port), join_address(host, port)
        self.wait_s = connector.timeout_s(host, wait_s)
        self.fee_filter_kvb = 0
        self.has_announced = False
        """Set by each `inv`, even if it is skipped. Without `relay`, a node announces only blocks."""
        self.opened_s = time.monotonic()
        self._transport = transport
        self._buffer = bytearray()
        connect_s = connector.timeout_s(host, _CONNECT_S)
        try:
            self._socket = connector.connect(host, port, connect_s)
            # Several short messages in a row would otherwise each wait 40 ms for an acknowledgement.
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        except OSError as error:
            raise ChainFault(f"no connection to {self.where}: {error.strerror or error}") from None
        try:
            self._open_transport(min(connect_s, self.wait_s))
            self._version = self._handshake(relay)
        except ChainFault as fault:
            self.close()
            raise HandshakeFailed(f"{fault} (is it a Bitcoin node on {network.value}?)") from None
        self.handshake_s = time.monotonic() - self.opened_s

    def _open_transport(self, wait_s: float) -> None:
        self._write(self._transport.greeting())
        answer = self._read(self._transport.answer, time.monotonic() + wait_s)
        if answer is None:
            raise self._lost("no answer in time")
        self._write(answer)

    def _handshake(self, relay: bool) -> Version:
        # Without NODE_WITNESS btcd reads our transactions as ones without witnesses, and drops them.
        # The time, the height and both addresses stay zero, since they would tell this machine from others.
        ours = Version(
            nonce=secrets.randbits(64),
            services=ServiceFlags.NODE_WITNESS,
            user_agent=_USER_AGENT,
            relay=relay,
        )
        theirs = self.ask(ours, "version", Version.parse)
        self.send(Verack())
        self.receive("verack")
        return theirs

    @property
    def is_encrypted(self) -> bool:
        """True if the connection uses BIP 324."""
        return self._transport.is_encrypted

    @property
    def is_readable(self) -> bool:
        """True if others can read the connection on its way."""
        return not self.is_encrypted and is_exposed(self.address[0])

    @property
    def offers_encryption(self) -> bool:
        """True if the peer says that it speaks BIP 324."""
        return bool(self._version.services & ServiceFlags.NODE_P2P_V2)

    @property
    def has_filters(self) -> bool:
        """True if the peer serves compact block filters (BIP 157)."""
        return bool(self._version.services & ServiceFlags.NODE_COMPACT_FILTERS)

    @property
    def is_pruned(self) -> bool:
        """True if the peer serves only recent blocks (BIP 159)."""
        services = self._version.services
        return bool(services & ServiceFlags.NODE_NETWORK_LIMITED) and not services & ServiceFlags.NODE_NETWORK

    @property
    def claimed_height(self) -> int:
        """The unverified height that the peer reported in the handshake."""
        return self._version.start_height

    @property
    def takes_no_transactions(self) -> str:
        """A message that says why this peer accepts no transactions (such as blocksonly), or "" if it does."""
        if self._version.relay is False:
            return f"{self.where} takes no transactions (relay=0, as with Bitcoin Core's blocksonly)"
        if self.fee_filter_kvb >= _SYNCING_FILTER_KVB:
            return f"{self.where} takes no transactions (it is still downloading the chain)"
        return ""

    def is_quiet(self) -> bool:
        """Return True if the connection is open, nothing is unread, and `has_announced` is not set."""
        if self.has_announced or self._buffer or self._socket.fileno() < 0:
            return False
        readable = select.poll()
        readable.register(self._socket, select.POLLIN)
        return not readable.poll(0)

    def send(self, payload: Payload) -> None:
        """Send one message."""
        self._write(self._transport.encode(payload.to_message(self._transport.magic)))

    def _write(self, data: bytes) -> None:
        try:
            self._socket.settimeout(self.wait_s)
            self._socket.sendall(data)
        except OSError as error:
            raise self._lost(f"connection lost ({error.strerror or error})") from None

    def poll(self, *commands: str, wait_s: float) -> Message | None:
        """Return the next message whose type is in `commands`, skipping other types. Return None after `wait_s`."""
        end = time.monotonic() + wait_s
        while (message := self._read(self._transport.decode, end)) is not None:
            with parsing_reply(self.where):
                if message.command == "ping":
                    self.send(Pong(Ping.parse(message.payload).nonce))
                elif message.command == "feefilter":
                    self.fee_filter_kvb = max(0, FeeFilter.parse(message.payload).feerate)
            self.has_announced |= message.command == "inv"
            if message.command in commands:
                return message
        return None

    def receive(self, *commands: str, wait_s: float | None = None) -> Message:
        """Return the next message whose type is in `commands`. On a timeout, close and raise ConnectionLost."""
        message = self.poll(*commands, wait_s=self.wait_s if wait_s is None else wait_s)
        if message is None:  # a late answer would be taken for the answer to the next request
            raise self._lost("no answer in time")
        return message

    def ask[Answer](self, payload: Payload, command: str, parse: Callable[[bytes], Answer]) -> Answer:
        """Send a request and parse its answer."""
        self.send(payload)
        message = self.receive(command)
        with parsing_reply(self.where):
            return parse(message.payload)

    def _read[Part](self, take: Callable[[bytearray], Part | None], end: float) -> Part | None:
        """Receive until `take` finds its part in the buffer, or return None at the deadline `end`."""
        while (left_s := end - time.monotonic()) > 0:
            with parsing_reply(self.where):
                if (part := take(self._buffer)) is not None:
                    return part
            try:
                self._socket.settimeout(left_s)
                data = self._socket.recv(1 << 18)
            except TimeoutError:
                break
            except OSError as error:
                raise self._lost(f"connection lost ({error.strerror or error})") from None
            if not data:
                raise self._lost("it closed the connection")
            self._buffer += data
        return None

    def _lost(self, reason: str) -> ConnectionLost:
        self.close()
        return ConnectionLost(f"{self.where}: {reason}")

    def close(self) -> None:
        """Close the connection. Safe to call repeatedly."""
        self._socket.close()
