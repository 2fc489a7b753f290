"""Keeps connections to enough Bitcoin nodes, and replaces a peer that fails."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import chain

from chain.connection import Address, ConnectionLost, PeerConnection
from chain.connector import Connector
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
        self._network, self._addresses, self._connector, self._reporter = (
            network,
            addresses,
            connector,
            reporter,
        )
        self._public = addresses if isinstance(addresses, PublicPeers) else None
        self._needed = 2 if isinstance(addresses, PublicPeers) else max(1, min(2, len(set(addresses))))
        self._stored: set[Address] = set()
        self.new_round()

    def new_round(self) -> None:
        """Forget which addresses were tried or failed, so that every address may be tried again."""
        self._untried = iter(self._addresses)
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
        while (address := next(self._untried, None)) is not None:
            if not self._is_candidate(address):
                continue
            self._tried.add(address)
            if self._unreported:
                self._reporter.warn(f"{self._unreported}; trying another peer")
            try:
                peer = self._connect(address)
            except ChainFault as fault:
                self._faults[address] = self._unreported = str(fault)
                continue
            self._unreported = ""
            self.connections.append(peer)
            return peer
        return None

    def _is_candidate(self, address: Address) -> bool:
        if self._public is None:
            return address not in self._tried
        if any(
            peer.address == address or same_netgroup(address[0], peer.address[0]) for peer in self.connections
        ):
            return False
        return address not in self._tried or is_seed_name(
            address[0]
        )  # which the seeds yield only a few times

    def _connect(self, address: Address) -> PeerConnection:
        peer = PeerConnection(*address, self._network, connector=self._connector)
        problem = "" if peer.has_filters else f"{peer.where}: {_NO_FILTERS}"
        if (
            self._public is not None
        ):  # accept a configured node's limits, but skip limited public nodes since there are plenty
            problem = problem or (f"{peer.where} is pruned" if peer.is_pruned else peer.takes_no_transactions)
        if problem:
            peer.close()
            self._forget(address)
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
            self._untried = chain(self._untried, [peer.address])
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

    def addresses(self) -> Iterator[Address]:
        """Yield the connected peers' addresses, and then the others, each once."""
        seen = set[Address]()
        for address in chain([peer.address for peer in self.connections], self._addresses):
            if address not in seen:
                seen.add(address)
                yield address

    def agreed(self) -> None:
        """Store the connected public peers for reuse. Call this after they have agreed about the chain."""
        for peer in self.connections:
            if self._public is not None and peer.address not in self._stored:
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
