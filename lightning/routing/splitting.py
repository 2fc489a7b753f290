"""Divides an amount among paths: it takes one path after another, and fills each as far as it goes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from lightning.gossip.graph import NO_LIMIT_MSAT, Edge
from lightning.routing.learning import EdgeId
from lightning.routing.routes import FirstHop, Route, Wish
from lightning.routing.search import Search, Weights

MAX_PARTS = 16
MIN_PART_MSAT = 1_000_000
"""A payment is split into no smaller parts, except for what is left at the end."""

_REPAIRS = 4


class Guess(NamedTuple):
    """What we assume that edges can carry. An edge's largest HTLC is usually close to its capacity.

    With `spreads`, all parts together stay within it; otherwise each part does. `known` are the routes of an earlier
    try, which need no search.
    """

    room: dict[EdgeId, int]
    spreads: bool
    known: Sequence[Route] = ()


class Split:
    """One try at dividing a wish. `needed_msat` is what our channels must send at least, as far as it has seen."""

    def __init__(
        self, search: Search, wish: Wish, hops: Sequence[FirstHop], guess: Guess, weights: Weights
    ) -> None:
        self._search, self._wish, self._weights = search, wish, weights
        self._hops = {hop.channel_id: hop for hop in hops}
        self._room, self._spreads = dict(guess.room), guess.spreads
        self._known = sorted(guess.known, key=lambda route: route.fee_msat / route.msat)
        self._too_much = NO_LIMIT_MSAT
        self._min_part = max(MIN_PART_MSAT, min((way.min_msat for way in wish.payable.paths), default=0))
        self.routes: list[Route] = []
        self.needed_msat = wish.msat

    def run(self) -> bool:
        """Return True if `routes` deliver the whole amount."""
        left = self._wish.msat
        while left:
            parts = MAX_PARTS - len(self.routes) if self._wish.payable.may_split else 1
            if (route := self._next(left, min(left, max(self._min_part, -(-left // parts))))) is None:
                return False
            self._reserve(route)
            left -= route.msat
            self.needed_msat = max(self.needed_msat, left + sum(part.sent_msat for part in self.routes))
        return True

    def _next(self, left: int, least: int) -> Route | None:
        """Return a route for all that is left, or for a third. With `least` the other parts can just carry the rest."""
        if left > least and (whole := self._large(left)) is not None:
            return whole
        if (route := self._again(least) or self._route(least, is_thorough=True)) is None:
            return None
        route = self._filled(route, left)
        if route.msat < left // 3 and (third := self._large(left // 3)) is not None:
            return self._filled(third, left)
        return route

    def _large(self, msat: int) -> Route | None:
        """Search, unless an amount that was not much larger has found nothing. A search that fails costs the most."""
        if 2 * msat > self._too_much:
            return None
        if (route := self._route(msat, is_thorough=False)) is None:
            self._too_much = msat
        return route

    def _again(self, msat: int) -> Route | None:
        routes = (replace(route, msat=msat) for route in (*self.routes[-1:], *self._known))
        return next(filter(self._fits, routes), None)

    def _route(self, msat: int, *, is_thorough: bool) -> Route | None:
        """Search, and again without whatever could carry `msat` but not the fees on top."""
        room, wish = dict(self._room), self._wish
        hops = [hop for hop in self._hops.values() if hop.slots and hop.spendable_msat >= msat]
        for _ in range(_REPAIRS):
            edges = self._search.path(
                {hop.peer for hop in hops}, msat, room, self._weights, is_thorough=is_thorough
            )
            if edges is None:
                return None
            peer = edges[0].source if edges else wish.payable.payee
            hop = max((hop for hop in hops if hop.peer == peer), key=lambda hop: hop.spendable_msat)
            route = Route(hop.channel_id, peer, edges, msat, wish.final_expiry)
            if self._fits(route):
                return route
            if (narrow := self._narrow_edge(route)) is not None:
                room[narrow.source, narrow.scid] = 0
            else:
                hops.remove(hop)
                if msat == wish.msat:
                    self.needed_msat = route.sent_msat
        return None

    def _fits(self, route: Route) -> bool:
        hop = self._hops[route.channel_id]
        is_sendable = hop.slots > 0 and hop.min_msat <= route.sent_msat <= hop.spendable_msat
        return is_sendable and self._narrow_edge(route) is None

    def _narrow_edge(self, route: Route) -> Edge | None:
        for edge, msat in zip(route.edges, route.amounts[1:], strict=True):
            room_msat = self._room.get((edge.source, edge.scid), NO_LIMIT_MSAT)
            if not edge.min_msat <= msat <= min(edge.max_msat, room_msat):
                return edge
        return None

    def _filled(self, route: Route, left: int) -> Route:
        """Return the route with the most that it can deliver, but leave no remainder that hops may find too small."""
        low, high = route.msat, left
        while low < high:
            middle = (low + high + 1) // 2
            low, high = (middle, high) if self._fits(replace(route, msat=middle)) else (low, middle - 1)
        return replace(route, msat=low if low == left else max(route.msat, min(low, left - self._min_part)))

    def _reserve(self, route: Route) -> None:
        hop = self._hops[route.channel_id]
        spendable_msat = hop.spendable_msat - route.sent_msat
        self._hops[hop.channel_id] = hop._replace(spendable_msat=spendable_msat, slots=hop.slots - 1)
        for edge, msat in zip(route.edges, route.amounts[1:], strict=True):
            key, whole_msat = (edge.source, edge.scid), edge.max_msat if self._spreads else NO_LIMIT_MSAT
            self._room[key] = min(whole_msat, self._room.get(key, whole_msat)) - msat
        self.routes.append(route)
