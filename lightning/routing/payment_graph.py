"""The graph as one payment sees it: with the invoice's hints or paths, and without us and what has failed."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from lightning.gossip.graph import NO_LIMIT_MSAT, Edge, Graph
from lightning.invoices import Payable
from lightning.routing.blinded import HIDDEN, path_edges
from lightning.routing.learning import EdgeId, Failed

Room = Mapping[EdgeId, int]
"""The msat that some edges can still take."""

SUSPECT_AFTER = 4
"""A node costs as much as one more doubted edge for every so many failed HTLCs that it has handled."""


class PaymentGraph:
    """Copies nothing of the graph, so it costs the same in a graph of any size."""

    def __init__(self, graph: Graph, payable: Payable, failed: Failed, our_id: bytes) -> None:
        self._graph, self._corrected = graph, failed.corrected
        self.payee = HIDDEN if payable.paths else payable.payee
        self.avoided = (failed.nodes | {our_id}) - {self.payee}
        self.suspicion = {node: count // SUSPECT_AFTER for node, count in failed.suspects.items()}
        self._hints_out_of: dict[bytes, list[Edge]] = {}
        self._hints_into: dict[bytes, list[Edge]] = {}
        for edge in path_edges(payable) or _hinted_edges(payable):
            self._hints_out_of.setdefault(edge.source, []).append(edge)
            self._hints_into.setdefault(edge.target, []).append(edge)

    def out_of(self, node: bytes) -> Collection[Edge]:
        """Return the edges that start at a node, as they are listed."""
        return _joined(self._graph.out_of.get(node), self._hints_out_of.get(node))

    def into(self, node: bytes) -> Collection[Edge]:
        """Return the edges that end at a node, as they are listed."""
        return _joined(self._graph.into.get(node), self._hints_into.get(node))

    def special(self, room: Room) -> set[int]:
        """Return the short channel ids for which `current`, `is_doubted` and `has_carried` must be asked."""
        graph, own = self._graph, {scid for _, scid in (*room, *self._corrected)}
        return own.union(graph.unlisted, graph.doubts, graph.successes)

    def current(self, listed: Edge, msat: int, room: Room) -> Edge | None:
        """Return an edge with its newest terms, or None if it cannot carry `msat`."""
        key = listed.source, listed.scid
        edge = self._corrected.get(key, listed)
        fits = edge.min_msat <= msat <= min(edge.max_msat, room.get(key, NO_LIMIT_MSAT))
        return edge if fits and edge.target == listed.target else None

    def is_doubted(self, edge: Edge, msat: int) -> bool:
        """Return True if the edge may have closed, or has lately failed with less than twice this amount."""
        doubt = self._graph.doubts.get(edge.scid)
        has_failed = doubt is not None and doubt.source == edge.source and 2 * msat > doubt.msat
        return has_failed or edge.scid in self._graph.unlisted

    def has_carried(self, edge: Edge, msat: int) -> bool:
        """Return True if the edge has lately carried at least half this amount."""
        success = self._graph.successes.get(edge.scid)
        return success is not None and success.source == edge.source and msat <= 2 * success.msat


def _joined(public: dict[int, Edge] | None, hinted: list[Edge] | None) -> Collection[Edge]:
    if public is None:
        return hinted or ()
    return public.values() if hinted is None else [*public.values(), *hinted]


def _hinted_edges(payable: Payable) -> Iterator[Edge]:
    for path in payable.hints:
        targets = [*(hint.source for hint in path[1:]), payable.payee]
        for hint, target in zip(path, targets, strict=True):
            yield Edge(hint.source, target, hint.scid, hint.base_msat, hint.ppm, hint.delta)
