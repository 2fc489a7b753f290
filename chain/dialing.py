"""Connects to Bitcoin nodes with encryption (BIP 324), and decides when to do without it.

A node that the owner named is reached in the clear at once. With a public node, a sync falls back only after several
failed handshakes, and the broadcast of an ordinary payment never does. An urgent broadcast, such as a rescue or a
channel's claim, falls back at once, since whoever blocks the handshake may be the adversary.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterable, Iterator
from enum import Enum, auto

from btclib.p2p import magic_from_network

from chain.connection import Address, HandshakeFailed, PeerConnection
from chain.connector import Connector, is_exposed
from chain.encrypted import EncryptedTransport
from chain.source import ChainFault, Reporter
from chain.transport import ClearTransport
from taproot import Network

Dialed = tuple[Address, PeerConnection | ChainFault]

_MOST_REFUSALS = 5
"""After this many failed handshakes, each of which may time out, somebody is taken to block them all."""

_BLOCKED_S = 600.0
"""For this long after that, a payment gives up at its first failed handshake, since urgent work may wait behind it."""

CLEAR_LIFE_S = 3600.0
"""After this, a node that was reached only in the clear is tried with encryption again."""

_THROTTLED_S = 0.6
"""btcd refuses more than two encrypted handshakes a second from one network."""


class Fallback(Enum):
    """When a node that fails the encrypted handshake is connected to in the clear."""

    URGENT = auto()
    """At once, without a second try, and without a first if the node was lately reached only in the clear."""
    AT_ONCE = auto()
    LAST = auto()
    """Only once several have failed it, or no other address is left."""
    NEVER = auto()


class NotEncrypted(ChainFault):
    """Nodes were reached, but they failed the encrypted handshake, and no fallback is allowed."""


class Dialer:
    """Opens connections to the nodes of one network."""

    def __init__(self, network: Network, connector: Connector, reporter: Reporter) -> None:
        self._network = network
        self._connector = connector
        self._reporter = reporter
        self._warned: set[Address] = set()
        self._clear_until: dict[Address, float] = {}
        self._blocked_until = 0.0

    def dial(self, addresses: Iterable[Address], fallback: Fallback, *, relay: bool) -> Iterator[Dialed]:
        """Connect to one address at each step. Yield it with the connection, which the caller closes, or the fault."""
        refused = deque[Address]()
        is_blocked = fallback is Fallback.NEVER and time.monotonic() < self._blocked_until
        refusals_left = 1 if is_blocked or fallback in (Fallback.URGENT, Fallback.AT_ONCE) else _MOST_REFUSALS
        for address in addresses:
            result = self._first_try(address, fallback, relay=relay)
            if not isinstance(result, HandshakeFailed):
                yield address, result
                continue
            refused.append(address)
            refusals_left -= 1
            if refusals_left > 0:
                continue
            if fallback is Fallback.NEVER:
                if not is_blocked:
                    self._blocked_until = time.monotonic() + _BLOCKED_S
                break
            yield from self._fall_back(refused, fallback, relay=relay)
        if fallback is not Fallback.NEVER:
            yield from self._fall_back(refused, fallback, relay=relay)
        elif refused:
            text = (
                "no public Bitcoin node accepted an encrypted connection (BIP 324), so the payment waits; "
                "try another network, or name a node that you trust with `assent chain use HOST:PORT`"
            )
            yield refused[-1], NotEncrypted(text)

    def warn_if_clear(self, peer: PeerConnection) -> None:
        """Warn, once for each node, if others can read this connection."""
        if peer.is_readable and peer.address not in self._warned:
            self._warned.add(peer.address)
            self._reporter.warn(
                f"the connection to {peer.where} is not encrypted, so others can see its blocks and transactions; "
                "the node lacks BIP 324 (v2transport=1), or this network blocks it"
            )

    def _first_try(self, address: Address, fallback: Fallback, *, relay: bool) -> PeerConnection | ChainFault:
        # Each of a channel's claims has its own connections, so a stalled handshake must not delay every one.
        if fallback is Fallback.URGENT and time.monotonic() < self._clear_until.get(address, 0.0):
            result = self._connect(address, is_encrypted=False, relay=relay)
            if not isinstance(result, HandshakeFailed):
                return result
            del self._clear_until[address]
        return self._connect(address, is_encrypted=True, relay=relay)

    def _fall_back(self, refused: deque[Address], fallback: Fallback, *, relay: bool) -> Iterator[Dialed]:
        while refused:
            address = refused.popleft()
            result = self._connect(address, is_encrypted=False, relay=relay)
            may_retry = fallback is not Fallback.URGENT and is_exposed(address[0])
            if may_retry and isinstance(result, PeerConnection) and result.offers_encryption:
                time.sleep(_THROTTLED_S)
                retried = self._connect(address, is_encrypted=True, relay=relay)
                if isinstance(retried, PeerConnection):
                    result.close()
                    result = retried
            if isinstance(result, PeerConnection) and not result.is_encrypted:
                self._note_clear(address)
            yield address, result

    def _note_clear(self, address: Address) -> None:
        now_s = time.monotonic()
        self._clear_until = {known: end_s for known, end_s in self._clear_until.items() if end_s > now_s}
        self._clear_until[address] = now_s + CLEAR_LIFE_S

    def _connect(self, address: Address, *, is_encrypted: bool, relay: bool) -> PeerConnection | ChainFault:
        magic = magic_from_network(self._network.value)
        transport = EncryptedTransport.fresh(magic) if is_encrypted else ClearTransport(magic)
        try:
            return PeerConnection(*address, self._network, transport, relay=relay, connector=self._connector)
        except ChainFault as fault:
            return fault
