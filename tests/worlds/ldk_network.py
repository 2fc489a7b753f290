"""Stock nodes in a row, for payments along blinded paths: the cluster - hub (lnd) - shop (lnd) - LDK."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from worlds import electrumx, ldk
from worlds.btcd import Btcd
from worlds.channel_cluster import DEPTH, ChannelCluster
from worlds.ldk import Ldk
from worlds.lnd import TAPROOT, Lnd, confirm, until

CHANNEL_SATS = 16_000_000
"""Each side of a channel starts with half."""

_FLAGS = (TAPROOT, "--trickledelay=100", "--gossip.sub-batch-delay=50ms")
"""Only gossip is faster than by default."""


def missing() -> str:
    """Return why LDK cannot run here, or nothing."""
    if not electrumx.server().exists():
        return "needs ElectrumX: make peers"
    return "" if ldk.program().exists() else "needs LDK: install cargo, and run make peers"


@dataclass
class LdkNetwork:
    """The hub's two channels to the shop are announced. Every LDK node has one channel, to the shop."""

    hub: Lnd
    shop: Lnd
    _stack: ExitStack
    _electrum_port: int = 0
    payees: list[Ldk] = field(default_factory=list)

    def add_ldk(self, *, is_announced: bool) -> Ldk:
        """Start an LDK node, and return it once its channel works."""
        root, btcd, enter = self.hub.root.parent, self.hub.btcd, self._stack.enter_context
        self._electrum_port = self._electrum_port or enter(ldk.electrum_for_ldk(root / "electrum", btcd))
        node = enter(
            Ldk(root / f"ldk{len(self.payees)}", btcd, self._electrum_port, is_announced=is_announced)
        )
        self.shop.fund(2 * CHANNEL_SATS)
        node.take_channel(self.shop, CHANNEL_SATS)
        self.payees.append(node)
        # LDK chooses the first node of its paths by its graph.
        until("LDK has the graph", lambda: len(node("graph")) >= 2 + is_announced)
        if is_announced:
            until("the hub knows LDK", lambda: self.hub("GET", f"/v1/graph/routes/{node.key}/1000")["routes"])
        return node

    def join(self, world: ChannelCluster) -> Mapping[str, Any]:
        """Give a cluster that has a book a channel with the hub, and return that once the shop can be paid."""
        self.hub.fund(2 * CHANNEL_SATS)
        channel = world.accept_from(self.hub, CHANNEL_SATS, CHANNEL_SATS // 2)
        self.await_gossip(world)
        return channel

    def await_gossip(self, world: ChannelCluster) -> None:
        self.catch_up()
        world.until("gossip has come", lambda: world.pay(self.shop.invoice(1), "--dry-run").code == 0, 1)

    def rest(self) -> None:
        """Wait until no HTLC is left."""
        nodes = self.hub, self.shop
        until("no HTLC is left", lambda: not any(c["pending_htlcs"] for n in nodes for c in n.channels()))

    def catch_up(self) -> None:
        for node in (self.hub, self.shop, *self.payees):
            node.catch_up()

    def others_msat(self) -> int:
        """Wait until no HTLC is left, and return the sum of both lnd nodes' balances and LDK's receipts."""
        self.rest()
        hub, shop = (node("GET", "/v1/balance/channels") for node in (self.hub, self.shop))
        claimed_msat = sum(sum(node.received().values()) for node in self.payees)
        return int(hub["local_balance"]["msat"]) + int(shop["local_balance"]["msat"]) + claimed_msat


@contextmanager
def ldk_network(root: Path, btcd: Btcd) -> Iterator[LdkNetwork]:
    """Run the hub and the shop."""
    with ExitStack() as stack:
        # The hub forwards over either channel, so a blinded path back to it may return by the same one.
        flags = (*_FLAGS, "--allow-circular-route")
        hub, shop = (stack.enter_context(Lnd(root / name, btcd, flags)) for name in ("hub", "shop"))
        hub.fund(3 * CHANNEL_SATS)
        hub.connect(shop)
        opening = partial(
            hub.begin_channel, shop.key, CHANNEL_SATS, push_sat=CHANNEL_SATS // 2, private=False
        )
        for _ in range(2):  # lnd starts no blinded path at a node with only one channel
            confirm(btcd, until("the hub opens a channel", opening), DEPTH)
        hub.await_channel(shop)
        shop.await_channel(hub)
        yield LdkNetwork(hub, shop, stack)
