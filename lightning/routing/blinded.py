"""Turns each blinded path of an invoice into one edge, from its first node to the hidden payee."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from lightning.gossip.graph import NO_LIMIT_MSAT, Edge, Graph
from lightning.invoices import Payable, PayPath
from lightning.node_key import NodeKey
from lightning.onion.blinding import NEXT_NODE, Unblinded
from lightning.wire.codec import Reader, WireError
from taproot.blinded_paths import BlindedPath

HIDDEN = bytes(33)
"""The target of these edges. The invoice's signer may be a real node, but takes payments only along its paths."""

NEXT_SCID, RELAY = 2, 10


def path_edges(payable: Payable) -> list[Edge]:
    """Return the edges. The short id of each is `~index` of its path, and so that of no real channel."""
    edges = []
    for index, way in enumerate(payable.paths):
        # lnd states no largest HTLC for a path that has only the payee.
        bounds = way.min_msat, way.max_msat or NO_LIMIT_MSAT
        edges.append(Edge(way.path.first, HIDDEN, ~index, way.base_msat, way.ppm, way.delta, *bounds))
    return edges


def located(way: PayPath, graph: Graph, key: NodeKey, peer_at: Callable[[int], bytes | None]) -> PayPath:
    """Return a path that starts at the id of another node, if possible. Otherwise no route will reach it.

    `peer_at` returns the peer of our channel with a short id.
    """
    first = graph.node_at(way.path.first) or way.path.first
    if len(first) == 9 and (peer := peer_at(int.from_bytes(first[1:]))):
        first = sorted((key.node_id, peer))[first[0]]
    way = replace(way, path=way.path._replace(first=first))
    if first == key.node_id and len(way.path.hops) > 1:
        with suppress(KeyError, WireError):
            return _beyond_us(way, Unblinded(key, way.path.key), peer_at)
    return way


def _beyond_us(way: PayPath, ours: Unblinded, peer_at: Callable[[int], bytes | None]) -> PayPath:
    """Take our own hop off a path, with its fee and delay. The next node then finds its path key in the onion."""
    data = ours.read(way.path.hops[0][1])
    peer = data.get(NEXT_NODE) or peer_at(int.from_bytes(data[NEXT_SCID])) or way.path.first
    relay = Reader(data[RELAY])
    return replace(
        way,
        path=BlindedPath(peer, ours.next_path_key(data), way.path.hops[1:]),
        delta=max(0, way.delta - relay.number(2)),
        ppm=max(0, way.ppm - relay.number(4)),
        base_msat=max(0, way.base_msat - relay.number(relay.left)),
    )
