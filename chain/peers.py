"""Keeps connections to enough Bitcoin nodes, and replaces a peer that fails."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain

from chain.connection import Address, ConnectionLost, PeerConnection
from chain.connector import Connector
from chain.dialing import CLEAR_LIFE_S, Dialed, Dialer, Fallback
from chain.discovery import PublicPeers, is_seed_name, same_netgroup
from chain.source import ChainFault, Reporter
from taproot import Network

_NO_FILTERS = "serves no block filters (Bitcoin Core: blockfilterindex=1, peerblockfilters=1)"


class Peers:
    """A pool of connections to Bitcoin nodes that replaces failed peers from a list of addresses.

    Each address is tried once, or twice if its connection was lost, until `new_round` resets the attempts. A
    retry loop therefore always runs out of addresses and ends.
    """

    def __init__(
        self,
        network: Network,
        addresses: Sequence[Address] | PublicPeers,
        connector: Connector,
        reporter: Reporter,
    ) -> None:
        self.connections: list[PeerConnection] = []
        self._addresses = addresses
        self._reporter = reporter
        self._dialer = Dialer(network, connector, reporter)
        self._public = addresses if isinstance(addresses, PublicPeers) else None
        self._needed = 2 if isinstance(addresses, PublicPeers) else max(1, min(2, len(set(addresses))))
        self._stored: set[Address] = set()
        self.new_round()

    def new_round(self) -> None:
        """Forget which addresses were tried or failed, so that every address may be tried again."""
        for peer in list(self.connections):
            if peer.is_readable and time.monotonic() - peer.opened_s > CLEAR_LIFE_S:
                peer.close()
                self.connections.remove(peer)
        self._untried = self._dial(self._addresses)
        self._tried = {peer.address for peer in self.connections}
        self._reconnected: set[Address] = set()
        self._faults: dict[Address, str] = {}
        self._unreported = ""

    def required(self) -> list[PeerConnection]:
        """Connect as needed and return at least two peers, or one if only one is configured.

        Raises:
            ChainFault: too few peers respond.
        """
        while len(self.connections) < self._needed:
            if self.add() is None:
                raise self._exhausted()
        return list(self.connections)

    def add(self) -> PeerConnection | None:
        """Connect to one more peer and return it, or None if no address is left."""
        for address, dialed in self._untried:
            try:
                peer = self._checked(dialed)
            except ChainFault as fault:
                self._faults[address] = self._unreported = str(fault)
                continue
            self._unreported = ""
            self._dialer.warn_if_clear(peer)
            self.connections.append(peer)
            return peer
        return None

    def _dial(self, addresses: Iterable[Address]) -> Iterator[Dialed]:
        fallback = Fallback.AT_ONCE if self._public is None else Fallback.LAST
        return self._dialer.dial(self._candidates(addresses), fallback, relay=False)

    def _candidates(self, addresses: Iterable[Address]) -> Iterator[Address]:
        for address in filter(self._is_candidate, addresses):
            self._tried.add(address)
            if self._unreported:
                self._reporter.warn(f"{self._unreported}; trying another peer")
                self._unreported = ""
            yield address

    def _is_candidate(self, address: Address) -> bool:
        if self._public is None:
            return address not in self._tried
        # The seeds yield their own names only a few times.
        return not self._has_neighbour(address) and (address not in self._tried or is_seed_name(address[0]))

    def _has_neighbour(self, address: Address) -> bool:
        return any(
            peer.address == address or same_netgroup(address[0], peer.address[0]) for peer in self.connections
        )

    def _checked(self, peer: PeerConnection | ChainFault) -> PeerConnection:
        if isinstance(peer, ChainFault):
            raise peer
        if self._public is not None and self._has_neighbour(
            peer.address
        ):  # connected since this one's first try
            peer.close()
            raise ChainFault(f"{peer.where} is in the same network as another peer")
        problem = "" if peer.has_filters else f"{peer.where}: {_NO_FILTERS}"
        if (
            self._public is not None
        ):  # accept a configured node's limits, but skip limited public nodes since there are plenty
            problem = problem or (f"{peer.where} is pruned" if peer.is_pruned else peer.takes_no_transactions)
        if problem:
            peer.close()
            self._forget(peer.address)
            raise ChainFault(problem)
        return peer

    def drop(self, peer: PeerConnection, fault: ChainFault) -> None:
        """Close a failed peer's connection. If the connection was merely lost, retry the address after the others."""
        peer.close()
        self.connections.remove(peer)
        text = self._faults[peer.address] = (
            str(fault) if peer.where in str(fault) else f"{peer.where}: {fault}"
        )
        if isinstance(fault, ConnectionLost) and peer.address not in self._reconnected:
            self._reconnected.add(peer.address)
            self._tried.discard(peer.address)
            self._untried = chain(self._untried, self._dial([peer.address]))
        else:
            self._reporter.warn(f"{text}; leaving this peer")
            self._forget(peer.address)

    def first_answer[Answer](
        self, ask: Callable[[PeerConnection], Answer], lacks: Callable[[PeerConnection], str]
    ) -> Answer:
        """Call `ask(peer)` on one peer after another, and return the first successful result.

        Peers that fail are disconnected. The result is not cross-checked, so `ask` must verify it.
        `lacks(peer)` returns the reason to skip a peer that cannot have the data, or "" to ask that peer.
        """
        while (peer := self._next_capable(lacks)) is not None:
            try:
                return ask(peer)
            except ChainFault as fault:
                self.drop(peer, fault)
        raise self._exhausted(*map(lacks, self.connections))

    def _next_capable(self, lacks: Callable[[PeerConnection], str]) -> PeerConnection | None:
        return next(
            (peer for peer in chain(list(self.connections), iter(self.add, None)) if not lacks(peer)), None
        )

    def relays(self, *, is_urgent: bool) -> Iterator[PeerConnection | ChainFault]:
        """Yield a new connection for a broadcast, or the fault, for one node after another, the connected ones first.

        A connection to a public node is in the clear only if `is_urgent`. That also covers the requests for
        evidence, which name the txid.
        """
        ordinary = Fallback.AT_ONCE if self._public is None else Fallback.NEVER
        fallback = Fallback.URGENT if is_urgent else ordinary
        for _, peer in self._dialer.dial(self._each_address(), fallback, relay=True):
            if isinstance(peer, PeerConnection):
                self._dialer.warn_if_clear(peer)
            yield peer

    def _each_address(self) -> Iterator[Address]:
        seen = set[Address]()
        for address in chain([peer.address for peer in self.connections], self._addresses):
            if address not in seen:
                seen.add(address)
                yield address

    def agreed(self) -> None:
        """Store the connected public peers that encrypt. Call this after they have agreed about the chain."""
        for peer in self.connections:
            if self._public is not None and peer.is_encrypted and peer.address not in self._stored:
                self._stored.add(peer.address)
                self._public.store(peer.address)

    def disagreed(self) -> None:
        """Remove the connected public peers from the store, since one of them lied and we cannot tell which."""
        for peer in self.connections:
            self._forget(peer.address)

    def _forget(self, address: Address) -> None:
        if self._public is not None:
            self._stored.discard(address)
            self._public.forget(address)

    def _exhausted(self, *reasons: str) -> ChainFault:
        connected = {peer.address for peer in self.connections}
        faults = [*reasons, *(text for address, text in self._faults.items() if address not in connected)]
        if self._public is None:
            return ChainFault("; ".join(faults[:3]) or "no Bitcoin node is named")
        detail = "; ".join(faults[-2:]) or "the DNS seeds gave too few addresses"
        return ChainFault(
            f"found too few public Bitcoin nodes ({detail}); check the network, or run `assent chain use HOST:PORT`"
        )

    def close(self) -> None:
        """Close all connections. Safe to call repeatedly."""
        for peer in self.connections:
            peer.close()
