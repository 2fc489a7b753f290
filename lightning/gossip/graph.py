"""The announced channels, and what each end asks for forwarding. It holds only what has been verified."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from lightning.gossip.loading import Loading
from lightning.values import U16, U32, Bytes33, Value

MAX_PUBLIC_CHANNELS = 100_000
"""About twice the channels of mainnet."""

MAX_RESULTS = 4_096
DOUBT_S, SUCCESS_S = 600, 3_600
NO_LIMIT_MSAT = 2**63 - 1


class Edge(Value, frozen=True, gc=False):
    """One direction of a channel, with the terms of `source`. The two limits are for each HTLC."""

    source: Bytes33
    target: Bytes33
    scid: int
    base_msat: U32
    ppm: U32
    delta: U16
    min_msat: int = 0
    max_msat: int = NO_LIMIT_MSAT
    """It is 0 while the channel is disabled."""
    timestamp: U32 = 0

    def fee_msat(self, msat: int) -> int:
        """Return the fee for forwarding `msat`."""
        return self.base_msat + msat * self.ppm // 1_000_000


class Ends(NamedTuple):
    """The nodes of a channel in ascending order, and the Unix time at which we learned of it."""

    first: bytes
    second: bytes
    learned_s: int


class Node(NamedTuple):
    """The time of a node's newest announcement, and whether that offers to relay onion messages."""

    timestamp: U32
    relays: bool


class Result(NamedTuple):
    """The edge from `source` has lately carried `msat`, or failed to."""

    source: bytes
    msat: int
    until_s: int


class Graph:
    """Edges by node and short channel id. `changed` has the channels and nodes that differ on the disk."""

    def __init__(self) -> None:
        self.channels: dict[int, Ends] = {}
        self.out_of: dict[bytes, dict[int, Edge]] = {}
        self.into: dict[bytes, dict[int, Edge]] = {}
        self.nodes: dict[bytes, Node] = {}
        self.doubts: dict[int, Result] = {}
        self.successes: dict[int, Result] = {}
        self.unlisted: frozenset[int] = frozenset()
        """The channels that no peer lists any more. They have probably closed, and count as doubted."""
        self.loading: Loading | None = None
        self.awaits_nodes = False
        """True during the first download of a connection, which also brings the announcements of nodes."""
        self.changed: set[int | bytes] = set()

    def add_channel(self, scid: int, one: bytes, other: bytes, now_s: int = 0) -> bool:
        """Add a channel without edges. Return False if it is known, or the graph is full."""
        if scid in self.channels or len(self.channels) >= MAX_PUBLIC_CHANNELS:
            return False
        self.channels[scid] = Ends(one, other, now_s) if one < other else Ends(other, one, now_s)
        self.changed.add(scid)
        return True

    def set_edge(self, edge: Edge) -> None:
        """Add or replace one direction of a known channel."""
        self.out_of.setdefault(edge.source, {})[edge.scid] = edge
        self.into.setdefault(edge.target, {})[edge.scid] = edge
        self.changed.add(edge.scid)

    def has_node(self, node: bytes) -> bool:
        """Return True if an edge starts or ends at the node. `nodes` has no others, which bounds it."""
        return node in self.out_of or node in self.into

    def node_at(self, first: bytes) -> bytes | None:
        """Return the first node of a blinded path, which may be given as one end of a channel."""
        if len(first) == 33:
            return first
        ends = self.channels.get(int.from_bytes(first[1:]))
        return None if ends is None else ends.second if first[0] else ends.first

    def edge(self, source: bytes, scid: int) -> Edge | None:
        """Return the direction of a channel that starts at `source`, if it is known."""
        edges = self.out_of.get(source)
        return None if edges is None else edges.get(scid)

    def edges(self, scid: int) -> Iterator[Edge]:
        """Yield the known directions of a known channel."""
        first, second, _ = self.channels[scid]
        return (edge for node in (first, second) if (edge := self.edge(node, scid)) is not None)

    def remove_channel(self, scid: int) -> None:
        """Forget a known channel, and the nodes that have no other."""
        for edge in list(self.edges(scid)):
            for by_node, node in ((self.out_of, edge.source), (self.into, edge.target)):
                del by_node[node][scid]
                if not by_node[node]:
                    del by_node[node]
        for node in self.channels.pop(scid)[:2]:
            if not self.has_node(node) and self.nodes.pop(node, None) is not None:
                self.changed.add(node)
        self.changed.add(scid)

    def doubt(self, edge: Edge, msat: int, now_s: int) -> None:
        """Have all payments prefer other edges for a while, for `msat` or more. A doubt never rules one out."""
        self.successes.pop(edge.scid, None)
        self.doubts.pop(edge.scid, None)
        self.doubts[edge.scid] = Result(edge.source, msat, now_s + DOUBT_S)
        self.drop_results(now_s)

    def note_success(self, edge: Edge, msat: int, now_s: int) -> None:
        """Have all payments prefer an edge for a while, because it has carried `msat`."""
        self.successes.pop(edge.scid, None)
        self.successes[edge.scid] = Result(edge.source, msat, now_s + SUCCESS_S)
        self.drop_results(now_s)

    def drop_results(self, now_s: int) -> None:
        """Forget the doubts and successes that are over, and the oldest of too many."""
        for results in (self.doubts, self.successes):
            while results:
                scid, oldest = next(iter(results.items()))
                if oldest.until_s > now_s and len(results) <= MAX_RESULTS:
                    break
                del results[scid]
