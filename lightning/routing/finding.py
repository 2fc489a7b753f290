"""Chooses the routes of a payment: one if possible, and otherwise a few parts, within its fee cap and last block."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from lightning.gossip.graph import NO_LIMIT_MSAT, Edge, Graph
from lightning.routing.blinded import path_edges
from lightning.routing.learning import EdgeId, Failed
from lightning.routing.payment_graph import PaymentGraph
from lightning.routing.routes import FirstHop as FirstHop  # noqa: PLC0414
from lightning.routing.routes import Route, fits_onion
from lightning.routing.routes import Wish as Wish  # noqa: PLC0414
from lightning.routing.search import Search, Weights

_CHEAP, _QUICK = Weights(1.0, 0.0, 1e-3, 0.0), Weights(1e-9, 1.0, 1.0, 0.0)

MAX_PARTS = 16
MIN_PART_MSAT = 1_000_000
"""A payment is split into no smaller parts, except for what is left at the end."""

_REPAIRS = 4


class Lack(StrEnum):
    """Why there is no route."""

    CAPACITY = "capacity"
    ROUTE = "route"
    FEE = "fee"
    TIME = "time"


class NoRoute(Exception):
    """No routes were found. The message is one line for the owner. `unfit` are blinded paths that were too long."""

    def __init__(self, lack: Lack, reason: str, unfit: Sequence[EdgeId] = ()) -> None:
        super().__init__(reason)
        self.lack, self.unfit = lack, unfit


def find_routes(
    graph: Graph, wish: Wish, first_hops: Sequence[FirstHop], failed: Failed | None = None
) -> list[Route]:
    """Return routes that together deliver exactly `wish.msat`. Raise NoRoute if none are found."""
    failed = failed or Failed()
    hops = [hop for hop in first_hops if hop.slots > 0]
    _check_capacity(wish, hops, wish.msat)
    search = Search(PaymentGraph(graph, wish.payable, failed, wish.our_id))
    dead = [key for key, expiry in failed.paths.items() if expiry >= wish.final_expiry]
    if wish.payable.paths:
        _check_paths(wish, dead)
    try:
        return _find_fitting(search, wish, hops, failed, dead)
    except NoRoute as fault:
        if graph.loading is None or fault.lack is Lack.CAPACITY:
            raise
        reason = f"{fault}; {graph.loading.describe()}, so try again in a few minutes"
        raise NoRoute(fault.lack, reason) from None
    finally:
        failed.work += search.work


def _check_paths(wish: Wish, dead: Sequence[EdgeId]) -> None:
    edges = [edge for edge in path_edges(wish.payable) if (edge.source, edge.scid) not in dead]
    if not edges:
        raise NoRoute(Lack.ROUTE, "no path is left; ask the payee if it is online and can receive the amount")
    least_msat = min(edge.min_msat for edge in edges)
    most_msat = max(edge.max_msat for edge in edges) * (MAX_PARTS if wish.payable.may_split else 1)
    if not least_msat <= wish.msat <= most_msat:
        bound = f"least {_sats(least_msat)}" if wish.msat < least_msat else f"most {most_msat // 1000:,} sat"
        raise NoRoute(Lack.ROUTE, f"the payee's blinded paths carry at {bound}; pay another amount")


def _find_fitting(
    search: Search, wish: Wish, hops: Sequence[FirstHop], failed: Failed, dead: Sequence[EdgeId]
) -> list[Route]:
    try:
        return _find(search, wish, hops, failed, dead)
    except NoRoute as fault:
        if fault.unfit:
            with suppress(NoRoute):
                return _find_fitting(search, wish, hops, failed, [*dead, *fault.unfit])
        raise


def _find(
    search: Search, wish: Wish, hops: Sequence[FirstHop], failed: Failed, dead: Sequence[EdgeId]
) -> list[Route]:
    too_much = failed.too_much | dict.fromkeys(dead, 0)
    usable = [hop for hop in hops if hop.channel_id not in failed.channels]
    # An edge that lacked funds is first trusted with half as much, and only then with nearly as much.
    known: list[Route] = []
    for eighths, spreads in ((4, True), (7, False)):
        guess = Guess({key: msat * eighths // 8 for key, msat in too_much.items()}, spreads, known)
        split = Split(search, wish, usable, guess, _usual_weights(wish))
        if split.run():
            return _within_limits(split.routes, search, wish, usable, guess._replace(known=()))
        if not (known := split.routes) and not any(failed.too_much.values()):
            break
    _check_capacity(wish, hops, split.needed_msat)
    raise NoRoute(Lack.ROUTE, f"no known route to the payee can carry {_sats(wish.msat)}")


def _usual_weights(wish: Wish) -> Weights:
    """Count a block as 0.015 ppm, an edge as 0.1 sat and 10 ppm, and a recent failure as 100 sat and 1 %.

    An untried edge may fail, and each attempt uses up locks of the book. That risk counts as 2.5 sat and 700 ppm.
    """
    msat = wish.msat
    return Weights(1.0, msat * 15e-9, 100 + msat * 1e-5, 100_000 + msat * 1e-2, 2_500 + msat * 7e-4)


def _check_capacity(wish: Wish, hops: Sequence[FirstHop], msat: int) -> None:
    amounts = [hop.spendable_msat for hop in hops]
    most_msat = sum(amounts) if wish.payable.may_split else max(amounts, default=0)
    if most_msat < msat:
        whole = "" if most_msat == sum(amounts) else " in one part, which the invoice demands"
        raise NoRoute(
            Lack.CAPACITY,
            f"the channels can send {most_msat // 1000:,} sat{whole}, and the payment needs {_sats(msat)}",
        )


def _within_limits(
    routes: list[Route], search: Search, wish: Wish, hops: Sequence[FirstHop], guess: Guess
) -> list[Route]:
    """If `routes` break a limit, search without the price of risk, then by that limit alone, and then by both."""
    if (fault := _fault(wish, routes)) is None:
        return routes
    mixed = Weights(1 / (wish.max_fee_msat + 1), 1 / max(1, wish.last_block - wish.final_expiry), 1e-2, 0.0)
    risky = _usual_weights(wish)._replace(untried=0.0)
    for weights in (risky, _CHEAP, mixed) if fault.lack is Lack.FEE else (_QUICK, mixed):
        if not (split := Split(search, wish, hops, guess, weights)).run():
            break
        if (again := _fault(wish, split.routes)) is None:
            return split.routes
        if weights in (_CHEAP, _QUICK) and again.lack is fault.lack:
            raise again
    raise fault


def _fault(wish: Wish, routes: Sequence[Route]) -> NoRoute | None:
    fee_msat = sum(route.fee_msat for route in routes)
    expiry = max((route.expiry for route in routes), default=0)
    if fee_msat > wish.max_fee_msat:
        cap = f"{wish.max_fee_msat / 1000:,.3f}".removesuffix(".000")
        return NoRoute(
            Lack.FEE, f"the cheapest route found costs {_sats(fee_msat)}, and the fee cap leaves {cap} sat"
        )
    if expiry > wish.last_block:
        return NoRoute(
            Lack.TIME,
            f"the quickest route found can lock the money for {expiry - wish.tip:,} blocks, "
            f"and the limit is {max(0, wish.last_block - wish.tip):,}",
        )
    if long := [route for route in routes if not fits_onion(route, wish.payable)]:
        unfit = [(route.edges[-1].source, route.edges[-1].scid) for route in long if route.is_blinded]
        extra = "blinded path" if unfit else "metadata"
        reason = f"the route to the payee and the invoice's {extra} do not fit into an onion"
        return NoRoute(Lack.ROUTE, reason, unfit)
    return None


def _sats(msat: int) -> str:
    return f"{-(-msat // 1000):,} sat"


# Divides an amount among paths: it takes one path after another, and fills each as far as it goes.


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
