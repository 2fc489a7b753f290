"""Chooses the routes of a payment: one if possible, and otherwise a few parts, within its fee cap and last block."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from enum import StrEnum

from lightning.gossip.graph import Graph
from lightning.routing.blinded import path_edges
from lightning.routing.learning import EdgeId, Failed
from lightning.routing.payment_graph import PaymentGraph
from lightning.routing.routes import FirstHop as FirstHop  # noqa: PLC0414
from lightning.routing.routes import Route, fits_onion
from lightning.routing.routes import Wish as Wish  # noqa: PLC0414
from lightning.routing.search import Search, Weights
from lightning.routing.splitting import MAX_PARTS, Guess, Split

_CHEAP, _QUICK = Weights(1.0, 0.0, 1e-3, 0.0), Weights(1e-9, 1.0, 1.0, 0.0)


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
