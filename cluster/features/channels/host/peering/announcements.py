"""Keeps the addresses that the peers of a wallet's channels have signed, so that one that moves is found.

The address from which a peer has called is never called back, since it may be a proxy's.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.peers import partners_in
from cluster.protocol.machine.pacing import rate_limits
from lightning.gossip.verifying import MAX_AHEAD_S, is_signed_by
from lightning.peer_addresses import Announced, read_addresses
from lightning.wire.gossip import NodeAnnouncement

MAX_STORED, STORE_EVERY_MS = 8, 600_000
"""A peer's allowance of records. Only stored addresses are called, so it also bounds the calls that a peer causes."""

MAX_CHECKS, CHECK_EVERY_MS = 64, 1_000
"""A sender's allowance of signatures to verify."""

_NOTHING = Announced()


class Announcements:
    """The newest `node_announcement` of each peer with a funded channel."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._shelf = wallet, wallet.shelves.add("announced", Announced)
        self._stores = rate_limits(MAX_STORED, STORE_EVERY_MS)
        self._checks = rate_limits(MAX_CHECKS, CHECK_EVERY_MS)
        self._visit = 0
        self._unstored: dict[bytes, Announced] = {}

    @property
    def stored(self) -> Mapping[bytes, Announced]:
        """What is stored, by node id."""
        return self._shelf.open

    def take(self, sender: bytes, said: NodeAnnouncement) -> None:
        """Keep an announcement that `sender` has passed on, if one of this wallet's peers has signed it."""
        context, known = self._wallet.context, self._known(said.node)
        is_new = known.timestamp < said.timestamp <= context.turn.now.wall_ms // 1_000 + MAX_AHEAD_S
        may_check = is_new and said.node in self._peers() and self._checks[sender].take(context.now_ms)
        if may_check and is_signed_by(said.node, said):
            addresses = read_addresses(said.addresses)
            self._unstored[said.node] = replace(known, addresses=addresses, timestamp=said.timestamp)

    def store(self, visit: int) -> None:
        """Store what has changed. Once for each `visit` of all channels, also see who is connected how, or gone."""
        if visit == self._visit and not self._unstored:
            return
        self._visit = visit
        peers, now_ms = self._peers(), self._wallet.context.now_ms
        for peer in peers:
            connection, known = self._wallet.peers.connection(peer), self._known(peer)
            if connection is not None and connection.is_direct != known.is_direct:
                self._unstored[peer] = replace(known, is_direct=connection.is_direct)
        for peer in [peer for peer in self._unstored if self._stores[peer].has_left(now_ms)]:
            self._stores[peer].use(1, now_ms)
            self._shelf.put(self._unstored.pop(peer), peer, is_open=True)
        if gone := sorted(self.stored.keys() - peers):
            self._shelf.drop(*gone)

    def _known(self, peer: bytes) -> Announced:
        return self._unstored.get(peer) or self.stored.get(peer, _NOTHING)

    def _peers(self) -> set[bytes]:
        return partners_in([self._wallet.records.state])
