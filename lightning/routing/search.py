"""Finds a path for one amount, from both ends: that sees little of the graph, and stops if either end is cut off.

Dijkstra's algorithm looks for the cheapest path. If the ends have not met after a while, a breadth-first search,
which is several times as fast, finds the shortest path or shows that there is none. Both take every edge at the
payee's amount, so the caller must check a path with the fees that later hops add.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from heapq import heappop, heappush
from typing import NamedTuple

from lightning.gossip.graph import Edge
from lightning.routing.payment_graph import PaymentGraph, Room
from lightning.routing.routes import MAX_EDGES

MAX_WORK = 200_000
"""Bounds all searches for one set of routes, whatever the graph. A breadth-first look at an edge counts 1."""

_PRICED_LOOK = 4
_LEAST_PRICED, _MOST_PRICED = 1_000, 10_000
"""The edges that one run of Dijkstra's algorithm may look at. It gets fewer as the work runs out."""

_WIDE = 500
"""If both ends have reached this many nodes and not met, few edges join them, and exhausting one end is cheaper."""

_NEVER = float("inf")

Path = tuple[Edge, ...]


class Weights(NamedTuple):
    """The cost of one msat of fees, one block of expiry, one edge, and one edge that has lately failed."""

    fee: float
    block: float
    edge: float
    doubt: float
    untried: float = 0.0
    """The further cost of an edge that has not lately carried such an amount."""


class _Side:
    """The search from one end. `via` has the edge by which each node was reached, or None for a start."""

    def __init__(self, starts: Iterable[bytes], *, is_forward: bool) -> None:
        self.is_forward, self.frontier, self.looks = is_forward, sorted(starts), 0
        self.via: dict[bytes, Edge | None] = dict.fromkeys(self.frontier)
        self.costs = dict.fromkeys(self.frontier, 0.0)
        self.heap = [(0.0, node) for node in self.frontier]

    def edges_from(self, node: bytes) -> list[Edge]:
        edges = []
        while (edge := self.via[node]) is not None:
            edges.append(edge)
            node = edge.source if self.is_forward else edge.target
        return edges


class Search:
    """Runs the searches for one set of routes. Once `work_left` is used up, it finds only direct payments."""

    def __init__(self, graph: PaymentGraph) -> None:
        self._graph, self.work_left = graph, MAX_WORK
        self._most_priced = _MOST_PRICED

    @property
    def work(self) -> int:
        """What the searches have cost so far."""
        return MAX_WORK - self.work_left

    def path(
        self, peers: Collection[bytes], msat: int, room: Room, weights: Weights, *, is_thorough: bool
    ) -> Path | None:
        """Return the edges from one of `peers` to the payee, or None. Only a thorough search goes on breadth first."""
        if self._graph.payee in peers:
            return ()
        if self.work_left <= 0:
            return None
        starts = [peer for peer in peers if peer not in self._graph.avoided]
        run = _Run(self._graph, starts, msat, room)
        allowed = max(_LEAST_PRICED, min(self._most_priced, self.work_left // (6 * _PRICED_LOOK)))
        is_decided = run.cheapest(weights, allowed)
        self.work_left -= _PRICED_LOOK * run.looks
        if not is_decided:
            self._most_priced //= 2
        path = run.path()
        # A chain of free channels is the cheapest path, but fits no onion, and the fees on a long one have no bound.
        if (not is_decided and is_thorough) or len(path or ()) > MAX_EDGES:
            run = _Run(self._graph, starts, msat, room)
            run.shortest(self.work_left)
            self.work_left -= run.looks
            path = run.path()
        return path


class _Run:
    def __init__(self, graph: PaymentGraph, starts: Iterable[bytes], msat: int, room: Room) -> None:
        self._graph, self._msat, self._room, self._special = graph, msat, room, graph.special(room)
        self._forward, self._backward = _Side(starts, is_forward=True), _Side([graph.payee], is_forward=False)
        self._best = _NEVER
        self._meeting: bytes | None = None

    @property
    def looks(self) -> int:
        return self._forward.looks + self._backward.looks

    def path(self) -> Path | None:
        if self._meeting is None:
            return None
        edges = *reversed(self._forward.edges_from(self._meeting)), *self._backward.edges_from(self._meeting)
        return tuple(self._graph.current(edge, self._msat, self._room) or edge for edge in edges)

    def cheapest(self, weights: Weights, most_looks: int) -> bool:
        """Return False if the looks ran out before any path was found."""
        forward, backward = self._forward, self._backward
        while forward.heap and backward.heap and forward.heap[0][0] + backward.heap[0][0] < self._best:
            if forward.looks + backward.looks > most_looks:
                return self._meeting is not None
            side, other = (forward, backward) if forward.looks < backward.looks else (backward, forward)
            cost, node = heappop(side.heap)
            if cost == side.costs[node]:
                self._relax(side, other, node, weights)
        return True

    def shortest(self, most_looks: int) -> None:
        forward, backward = self._forward, self._backward
        for _ in range(MAX_EDGES):
            if not (forward.frontier and backward.frontier) or self._meeting or self.looks >= most_looks:
                return
            side, other = sorted((forward, backward), key=lambda side: len(side.via))
            if len(side.via) > _WIDE:
                side, other = other, side
            self._widen(side)
            self._meeting = min(other.via.keys() & side.frontier, default=None)

    def _relax(self, side: _Side, other: _Side, node: bytes, weights: Weights) -> None:
        """Price the edges of a node. This loop is most of the cost of a payment's routes, so it calls little."""
        graph, msat, special, costs, is_forward = (
            self._graph,
            self._msat,
            self._special,
            side.costs,
            side.is_forward,
        )
        (per_fee, per_block, per_edge, per_doubt, per_untried), suspicion = weights, graph.suspicion
        per_ppm, least = per_fee * msat / 1e6, costs[node] + per_edge
        usual = least + per_untried
        edges = graph.out_of(node) if is_forward else graph.into(node)
        side.looks += len(edges) + 4
        for listed in edges:
            far = listed.target if is_forward else listed.source
            if (known := costs.get(far, _NEVER)) <= least:
                continue
            if listed.scid not in special:
                if known <= usual:
                    continue
                edge, total = listed, usual
            elif (current := graph.current(listed, msat, self._room)) is not None:
                edge, total = current, least if graph.has_carried(current, msat) else usual
                total += per_doubt * graph.is_doubted(current, msat)
            else:
                continue
            total += edge.base_msat * per_fee + edge.ppm * per_ppm + edge.delta * per_block
            if suspicion:
                total += per_doubt * suspicion.get(edge.source, 0)
            if total < known and edge.min_msat <= msat <= edge.max_msat and far not in graph.avoided:
                costs[far], side.via[far] = total, edge
                heappush(side.heap, (total, far))
                if far in other.costs and total + other.costs[far] < self._best:
                    self._best, self._meeting = total + other.costs[far], far

    def _widen(self, side: _Side) -> None:
        """Reach the nodes that are one edge beyond the frontier."""
        graph, msat, special, via = self._graph, self._msat, self._special, side.via
        lists = list(map(graph.out_of if side.is_forward else graph.into, side.frontier))
        side.looks += sum(map(len, lists)) + 4 * len(lists)
        if side.is_forward:
            new = [edge for edges in lists for edge in edges if edge.target not in via]
        else:
            new = [edge for edges in lists for edge in edges if edge.source not in via]
        reached = {
            edge.target if side.is_forward else edge.source: edge
            for edge in new
            if (
                graph.current(edge, msat, self._room)
                if edge.scid in special
                else edge.min_msat <= msat <= edge.max_msat
            )
        }
        for node in graph.avoided:
            reached.pop(node, None)
        via.update(reached)
        side.frontier = list(reached)
