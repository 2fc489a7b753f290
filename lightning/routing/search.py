"""Finds the cheapest path for one amount, by Dijkstra's algorithm from both ends.

From both ends it sees a small part of the graph, and it stops at once if either end is cut off. It prices every edge
at the payee's amount, so the caller must check a path with the fees that later hops add.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from heapq import heappop, heappush
from itertools import chain
from typing import NamedTuple

from lightning.gossip.graph import NO_LIMIT_MSAT, Edge, Graph
from lightning.invoices import Payable
from lightning.routing.learning import EdgeId, Failed

MAX_LOOKS = 400_000
"""The most edges that all searches for one set of routes look at. It bounds what a hostile graph can cost."""

_NEVER = float("inf")


class Weights(NamedTuple):
    """The cost of one msat of fees, one block of expiry, one edge, and one edge that has lately failed."""

    fee: float
    block: float
    edge: float
    doubt: float


class _Side:
    """The search from one end. `via` has the edge by which each node was reached."""

    def __init__(self, starts: Iterable[bytes], *, is_forward: bool) -> None:
        self.is_forward = is_forward
        self.costs = dict.fromkeys(starts, 0.0)
        self.heap = sorted((0.0, node) for node in self.costs)
        self.via: dict[bytes, Edge] = {}
        self.looks = 0

    def edges_from(self, node: bytes) -> list[Edge]:
        edges = []
        while (edge := self.via.get(node)) is not None:
            edges.append(edge)
            node = edge.source if self.is_forward else edge.target
        return edges


class Search:
    """The graph as one payment sees it: with the invoice's hints, and without us and what has failed."""

    def __init__(self, graph: Graph, payable: Payable, failed: Failed, our_id: bytes) -> None:
        self._graph, self._payee, self._corrected = graph, payable.payee, failed.corrected
        self._avoided = (failed.nodes | {our_id}) - {payable.payee}
        self._hints_out_of: dict[bytes, list[Edge]] = {}
        self._hints_into: dict[bytes, list[Edge]] = {}
        for edge in _hinted_edges(payable):
            self._hints_out_of.setdefault(edge.source, []).append(edge)
            self._hints_into.setdefault(edge.target, []).append(edge)
        self.looks_left = MAX_LOOKS
        self._best, self._meeting = _NEVER, b""

    def path(
        self, peers: Collection[bytes], msat: int, room: Mapping[EdgeId, int], weights: Weights
    ) -> tuple[Edge, ...] | None:
        """Return the cheapest edges from one of `peers` to the payee. `room` has the msat that some edges can take."""
        if self._payee in peers:
            return ()
        forward = _Side((peer for peer in peers if peer not in self._avoided), is_forward=True)
        backward = _Side([self._payee], is_forward=False)
        special = {scid for _, scid in chain(room, self._corrected)} | self._graph.doubts.keys()
        self._best = _NEVER
        while forward.heap and backward.heap and forward.heap[0][0] + backward.heap[0][0] < self._best:
            if forward.looks + backward.looks > self.looks_left:
                break
            side, other = (forward, backward) if forward.looks < backward.looks else (backward, forward)
            self._advance(side, other, _Terms(msat, room, weights, special))
        self.looks_left -= forward.looks + backward.looks
        if self._best == _NEVER:
            return None
        return (*reversed(forward.edges_from(self._meeting)), *backward.edges_from(self._meeting))

    def _advance(self, side: _Side, other: _Side, terms: _Terms) -> None:
        """Follow the edges of the side's cheapest node. This loop is nearly all the cost of finding routes."""
        cost, node = heappop(side.heap)
        costs, is_forward, avoided = side.costs, side.is_forward, self._avoided
        if cost > costs[node]:
            return
        msat, _, (per_fee, per_block, per_edge, _), special = terms
        per_ppm, least = per_fee * msat / 1e6, cost + per_edge
        edges = self._edges(node, is_forward=is_forward)
        side.looks += len(edges) + 4
        for listed in edges:
            far = listed.target if is_forward else listed.source
            if (known := costs.get(far, _NEVER)) <= least:
                continue
            edge, penalty = self._adjusted(listed, terms) if listed.scid in special else (listed, 0.0)
            total = least + penalty + edge.base_msat * per_fee + edge.ppm * per_ppm + edge.delta * per_block
            if total < known and edge.min_msat <= msat <= edge.max_msat and far not in avoided:
                costs[far], side.via[far] = total, edge
                heappush(side.heap, (total, far))
                if far in other.costs and total + other.costs[far] < self._best:
                    self._best, self._meeting = total + other.costs[far], far

    def _edges(self, node: bytes, *, is_forward: bool) -> Collection[Edge]:
        public = (self._graph.out_of if is_forward else self._graph.into).get(node, {}).values()
        hinted = (self._hints_out_of if is_forward else self._hints_into).get(node)
        return public if hinted is None else [*public, *hinted]

    def _adjusted(self, listed: Edge, terms: _Terms) -> tuple[Edge, float]:
        """Return the edge with its newest terms, and what it costs beyond them."""
        key = listed.source, listed.scid
        edge = self._corrected.get(key, listed)
        if edge.target != listed.target or terms.room.get(key, NO_LIMIT_MSAT) < terms.msat:
            return listed, _NEVER
        doubt = self._graph.doubts.get(edge.scid)
        is_doubted = doubt is not None and doubt.source == edge.source and 2 * terms.msat > doubt.msat
        return edge, terms.weights.doubt if is_doubted else 0.0


class _Terms(NamedTuple):
    msat: int
    room: Mapping[EdgeId, int]
    weights: Weights
    special: set[int]


def _hinted_edges(payable: Payable) -> Iterable[Edge]:
    for path in payable.hints:
        targets = [*(hint.source for hint in path[1:]), payable.payee]
        for hint, target in zip(path, targets, strict=True):
            yield Edge(hint.source, target, hint.scid, hint.base_msat, hint.ppm, hint.delta)
