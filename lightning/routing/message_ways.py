"""Finds ways for onion messages. They follow channels, since lnd relays only for the peers with which it has one."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from lightning.gossip.graph import Graph

Way = tuple[bytes, ...]
"""The nodes from one of our peers to the target."""

MAX_HOPS = 8


def ways_to(graph: Graph, peers: Collection[bytes], target: bytes) -> Iterator[Way]:
    """Yield a shortest way, and then others, each avoiding as many relays of the earlier ones as it can."""
    avoided: set[bytes | Way] = set()
    way = (target,) if target in peers else _shortest(graph, peers, target, avoided)
    while way:
        yield way
        suspects: list[bytes | Way] = [*way[:-1], way[-2:]] if way[1:] else []
        way = ()
        for suspect in suspects:
            if other := _shortest(graph, peers, target, avoided | {suspect}):
                avoided.add(suspect)
                way = other


def _shortest(graph: Graph, peers: Collection[bytes], target: bytes, avoided: set[bytes | Way]) -> Way:
    """Search from both ends, and always go on at the one with fewer edges. `avoided` has nodes and pairs of nodes."""
    reached: list[dict[bytes, Way]] = [{it: (it,) for it in peers if it not in avoided}, {target: (target,)}]
    fronts, edges = [list(each) for each in reached], (graph.out_of, graph.into)
    for _ in range(MAX_HOPS):
        end = min((0, 1), key=lambda end: sum(len(edges[end].get(node, ())) for node in fronts[end]))
        front, fronts[end] = fronts[end], []
        for edge in (edge for node in front for edge in edges[end].get(node, {}).values()):
            near, far = (edge.target, edge.source) if end else (edge.source, edge.target)
            is_closed = not edge.max_msat or edge.scid in graph.unlisted
            if is_closed or far in reached[end] or (edge.source, edge.target) in avoided:
                continue
            if far in reached[1 - end]:
                return reached[0][edge.source] + reached[1][edge.target][::-1]
            if far not in avoided and far in graph.nodes and graph.nodes[far].relays:
                reached[end][far] = (*reached[end][near], far)
                fronts[end].append(far)
    return ()
