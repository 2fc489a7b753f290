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
from taproot.lightning.blinded_paths import BlindedPath

HIDDEN = bytes(33)
"""The target of these edges. The invoice's signer may be a real node, but takes payments only along its paths."""

NEXT_SCID, RELAY = 2, 10

_LEAST_DELTA = 18
"""With less, honest hops would refuse the HTLC, and be doubted for it."""

_PeerAt = Callable[[int], bytes | None]
"""Returns the peer of our channel with a short id."""


def path_edges(payable: Payable) -> list[Edge]:
    """Return the edges. The short id of each is `~index` of its path, and so that of no real channel."""
    edges = []
    for index, way in enumerate(payable.paths):
        # lnd states no largest HTLC for a path that has only the payee.
        terms = max(way.delta, _LEAST_DELTA), way.min_msat, way.max_msat or NO_LIMIT_MSAT
        edges.append(Edge(way.path.first, HIDDEN, ~index, way.base_msat, way.ppm, *terms))
    return edges


def entered(
    path: BlindedPath, graph: Graph, key: NodeKey, peer_at: _PeerAt
) -> tuple[BlindedPath, dict[int, bytes]]:
    """Return a path that starts at the id of another node if possible, and the records of our hop if that was first."""
    first = graph.node_at(path.first) or path.first
    if len(first) == 9 and (peer := peer_at(int.from_bytes(first[1:]))):
        first = sorted((key.node_id, peer))[first[0]]
    if first == key.node_id and path.hops[1:]:
        with suppress(KeyError, WireError):
            data = (ours := Unblinded(key, path.key)).read(path.hops[0][1])
            if peer := data.get(NEXT_NODE) or peer_at(int.from_bytes(data[NEXT_SCID])):
                return BlindedPath(peer, Reader(ours.next_path_key(data)).point(), path.hops[1:]), data
    return path._replace(first=first), {}


def located(way: PayPath, graph: Graph, key: NodeKey, peer_at: _PeerAt) -> PayPath:
    """Return the path that `entered` does, without the fee and delay of our own hop."""
    path, ours = entered(way.path, graph, key, peer_at)
    relay = ours.get(RELAY, b"")
    return replace(
        way,
        path=path,
        delta=max(0, way.delta - int.from_bytes(relay[:2])),
        ppm=max(0, way.ppm - int.from_bytes(relay[2:6])),
        base_msat=max(0, way.base_msat - int.from_bytes(relay[6:])),
    )
