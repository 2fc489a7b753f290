"""Remembers what public routes have lately asked for, since their prices are only in a web server's settings."""

from __future__ import annotations

from cluster.features.channels.protocol.receivable import MAX_SALES, Receivable, Sale, Sales
from cluster.features.channels.protocol.unstored import ADDRESS_ROUTE

REMEMBERED_MS = 86_400_000

_SMALL_TIP_MSAT = 100_000
"""An address works while it can receive this. Its payers choose the amount, so theirs must raise no alert."""


class Demand:
    """The last amount of each route, in memory only. Times are monotonic."""

    def __init__(self) -> None:
        self._asked: dict[bytes, tuple[int, int]] = {}

    def note(self, route: bytes, msat: int, now_ms: int) -> None:
        """Note a request for an invoice, whether or not it is refused."""
        self._asked.pop(route, None)
        self._asked[route] = msat, now_ms
        if len(self._asked) > MAX_SALES:
            del self._asked[next(iter(self._asked))]

    def sales(self, now_ms: int) -> tuple[Sale, ...]:
        """Return the routes that were asked within a day."""
        return tuple(
            Sale(route.decode(errors="replace"), msat, msat)
            for route, (msat, at_ms) in sorted(self._asked.items())
            if now_ms - at_ms < REMEMBERED_MS
        )


def judged_sales(asked: Sales, receivable: Receivable) -> Sales:
    """Return the routes with the amounts by which findings judge them: a price, or for an address a small tip."""
    tip_msat = max(_SMALL_TIP_MSAT, min((least for least, _ in receivable.ranges_msat), default=0))
    return tuple(
        Sale(sale.route, _SMALL_TIP_MSAT, tip_msat) if sale.route.startswith(ADDRESS_ROUTE) else sale
        for sale in asked
    )
