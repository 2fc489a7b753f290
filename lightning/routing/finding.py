"""Chooses the routes of a payment: one if possible, and otherwise a few parts, within its fee cap and last block."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from lightning.gossip.graph import NO_LIMIT_MSAT, Edge, Graph
from lightning.invoices import Payable
from lightning.routing.learning import EdgeId, Failed
from lightning.routing.routes import Route, most_edges
from lightning.routing.search import Search, Weights
from lightning.values import MAX_HTLCS

MAX_PARTS = 16
MIN_PART_MSAT = 1_000_000
"""A payment is split into no smaller parts, except for what is left at the end."""

SPARE_BLOCKS = 3
"""Added to the payee's delta, for blocks that are found while the HTLC is on its way."""

_REPAIRS = 4


class FirstHop(NamedTuple):
    """One of our channels that can carry an HTLC now. `slots` is the number of HTLCs that it can still take."""

    channel_id: bytes
    peer: bytes
    spendable_msat: int
    min_msat: int = 1
    slots: int = MAX_HTLCS


class Wish(NamedTuple):
    """What is left to deliver and to spend on fees. No HTLC may expire after `last_block`."""

    payable: Payable
    msat: int
    max_fee_msat: int
    tip: int
    last_block: int
    our_id: bytes


class Lack(StrEnum):
    """Why there is no route."""

    CAPACITY = "capacity"
    ROUTE = "route"
    FEE = "fee"
    TIME = "time"


class NoRoute(Exception):
    """No routes were found. The message is one line for the owner."""

    def __init__(self, lack: Lack, reason: str) -> None:
        super().__init__(reason)
        self.lack = lack


def find_routes(
    graph: Graph, wish: Wish, first_hops: Sequence[FirstHop], failed: Failed | None = None
) -> list[Route]:
    """Return routes that together deliver exactly `wish.msat`. Raise NoRoute if none are found."""
    failed = failed or Failed()
    hops = [hop for hop in first_hops if hop.slots > 0]
    _check_capacity(wish, hops, wish.msat)
    search = Search(graph, wish.payable, failed, wish.our_id)
    hops = [hop for hop in hops if hop.channel_id not in failed.channels]

    def plan(eighths: int) -> list[Route]:
        room = {key: msat * eighths // 8 for key, msat in failed.too_much.items()}
        return _within_limits(search, wish, hops, room)

    # An edge that failed for lack of funds is first trusted with half as much, and only then with nearly as much.
    try:
        return plan(4)
    except NoRoute:
        if not any(failed.too_much.values()):
            raise
    return plan(7)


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
    search: Search, wish: Wish, hops: Sequence[FirstHop], room: dict[EdgeId, int]
) -> list[Route]:
    """Try a balance of fee, time and length first, and then whatever limit that broke alone."""
    usual = Weights(1.0, wish.msat * 15e-9, 100 + wish.msat * 1e-5, 100_000 + wish.msat * 1e-2)
    routes = _Plan(search, wish, hops, room, usual).routes()
    if (fault := _fault(wish, routes)) is None:
        return routes
    cheap, quick = Weights(1.0, 0.0, 1e-3, 0.0), Weights(1e-9, 1.0, 1.0, 0.0)
    mixed = Weights(1 / (wish.max_fee_msat + 1), 1 / max(1, wish.last_block - _final_expiry(wish)), 1e-2, 0.0)
    for weights in (cheap if fault.lack is Lack.FEE else quick, mixed):
        try:
            other = _Plan(search, wish, hops, room, weights).routes()
        except NoRoute:
            break
        if (again := _fault(wish, other)) is None:
            return other
        if weights is not mixed and again.lack is fault.lack:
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
    if any(len(route.edges) > most_edges(wish.payable) for route in routes):
        return NoRoute(
            Lack.ROUTE, "the route to the payee and the invoice's metadata do not fit into an onion"
        )
    return None


class _Plan:
    """Takes one path after another, and fills each as far as it goes."""

    def __init__(
        self, search: Search, wish: Wish, hops: Sequence[FirstHop], room: dict[EdgeId, int], weights: Weights
    ) -> None:
        self._search, self._wish, self._weights = search, wish, weights
        self._hops, self._room = {hop.channel_id: hop for hop in hops}, dict(room)
        self._too_much = NO_LIMIT_MSAT
        self._needed_msat = 0

    def routes(self) -> list[Route]:
        routes: list[Route] = []
        left, hops = self._wish.msat, list(self._hops.values())
        while left:
            parts = MAX_PARTS - len(routes) if self._wish.payable.may_split else 1
            if (route := self._next(left, parts)) is None:
                paid_msat = sum(route.fee_msat for route in routes)
                _check_capacity(
                    self._wish, hops, max(self._wish.msat + paid_msat, self._needed_msat) if hops else 0
                )
                raise NoRoute(Lack.ROUTE, f"no known route to the payee can carry {_sats(self._wish.msat)}")
            self._reserve(route)
            routes.append(route)
            left -= route.msat
        return routes

    def _next(self, left: int, parts: int) -> Route | None:
        """Return a route for all that is left, or else for enough that the remaining parts can carry the rest."""
        least = min(left, max(MIN_PART_MSAT, -(-left // parts)))
        for msat in sorted({left, max(least, left // 3), least}, reverse=True):
            if msat < self._too_much or msat == least:
                if (route := self._route(msat)) is not None:
                    return self._filled(route, left)
                self._too_much = msat
        return None

    def _route(self, msat: int) -> Route | None:
        """Search again without whatever could carry `msat`, but not the fees on top."""
        room = dict(self._room)
        hops = [hop for hop in self._hops.values() if hop.slots and hop.spendable_msat >= msat]
        for _ in range(_REPAIRS):
            edges = self._search.path({hop.peer for hop in hops}, msat, room, self._weights)
            if edges is None:
                return None
            peer = edges[0].source if edges else self._wish.payable.payee
            hop = max((hop for hop in hops if hop.peer == peer), key=lambda hop: hop.spendable_msat)
            route = Route(hop.channel_id, peer, edges, msat, _final_expiry(self._wish))
            if (narrow := self._narrow_edge(route)) is not None:
                room[narrow.source, narrow.scid] = 0
            elif hop.min_msat <= route.sent_msat <= hop.spendable_msat:
                return route
            else:
                if msat == self._wish.msat:
                    self._needed_msat = route.sent_msat
                hops.remove(hop)
        return None

    def _narrow_edge(self, route: Route) -> Edge | None:
        for edge, msat in zip(route.edges, route.amounts[1:], strict=True):
            if msat > min(edge.max_msat, self._room.get((edge.source, edge.scid), NO_LIMIT_MSAT)):
                return edge
        return None

    def _filled(self, route: Route, left: int) -> Route:
        """Return the route with the most that it can deliver, but leave no remainder that hops may find too small."""
        low, high, spendable_msat = route.msat, left, self._hops[route.channel_id].spendable_msat
        while low < high:
            wider = replace(route, msat=(low + high + 1) // 2)
            if wider.sent_msat <= spendable_msat and self._narrow_edge(wider) is None:
                low = wider.msat
            else:
                high = wider.msat - 1
        return replace(route, msat=low if low == left else max(route.msat, min(low, left - MIN_PART_MSAT)))

    def _reserve(self, route: Route) -> None:
        hop = self._hops[route.channel_id]
        self._hops[hop.channel_id] = hop._replace(
            spendable_msat=hop.spendable_msat - route.sent_msat, slots=hop.slots - 1
        )
        for edge, msat in zip(route.edges, route.amounts[1:], strict=True):
            if (key := (edge.source, edge.scid)) in self._room:
                self._room[key] -= msat


def _final_expiry(wish: Wish) -> int:
    return wish.tip + wish.payable.final_delta + SPARE_BLOCKS


def _sats(msat: int) -> str:
    return f"{-(-msat // 1000):,} sat"
