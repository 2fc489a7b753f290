"""Gives strangers invoices and says which are paid, within limits, and keeps the causes of failures from them."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from typing import Protocol

from starlette.requests import Request

from assent._client.channels.invoices.unstored import UnstoredWish
from assent._client.channels.receivable import shortfall_error
from assent.events import Progress
from assent.http.failures import RequestFailed
from assent.http.public.fair_limit import FairLimit
from cluster.errors import ClusterError, StateError
from cluster.features.channels.protocol.clients.receivable import Shortfall
from taproot.spend import Invoice

__all__ = ["Checkout", "Seller"]

_LOG_EVERY_S = 60
_LOOKUPS_PER_INVOICE = 20
"""A waiting page asks once a second, and a lookup costs far less than an invoice."""


class Seller(Protocol):
    """The channel wallet behind the public routes."""

    async def issue(self, wish: UnstoredWish) -> Invoice:
        """Return a new unstored invoice."""

    async def preimages(self, hashes: Sequence[bytes]) -> Mapping[bytes, bytes]:
        """Return, by hash, the preimages of those invoices that are booked as paid."""

    def room_msat(self) -> int | None:
        """Return the largest payment that could lately be received, or None if that is unknown."""


class Checkout:
    """Serves all public routes on one event loop."""

    def __init__(self, progress: Progress, seller: Seller, invoices_per_second: int) -> None:
        self._progress = progress
        self._seller = seller
        self.room_msat = seller.room_msat
        self._invoices = FairLimit(invoices_per_second)
        self._lookups = FairLimit(_LOOKUPS_PER_INVOICE * invoices_per_second)
        self._log_at_s = 0.0

    async def invoice(
        self, request: Request, wish: UnstoredWish, curable: Collection[Shortfall] = ()
    ) -> Invoice:
        """Return a new invoice. `curable` has the shortfalls that the payer can avoid with another amount."""
        self._invoices.count(wish.route, _caller(request))
        connection = request.scope["state"]["connection"]
        try:
            with connection.all.working(connection, wish.route.encode()):  # leaves connections for passes
                return await self._seller.issue(wish)
        except Exception as error:
            self._log(wish.route, error)
            # The cause may name the owner's machines, files or balance.
            lacking = error.facts.get("shortfall") if isinstance(error, ClusterError) else None
            if isinstance(lacking, Shortfall) and lacking in curable:
                raise shortfall_error(lacking) from None
            raise StateError("no invoice can be made now; try again later", code="service-busy") from None

    async def preimages(self, request: Request, route: str, hashes: Sequence[bytes]) -> Mapping[bytes, bytes]:
        """Return the preimages of the paid ones among a caller's own invoices.

        Raise ClusterError if that is unknown, since a caller who has paid must not be asked to pay again.
        """
        if not hashes:
            return {}
        self._lookups.count(route, _caller(request))
        try:
            return await self._seller.preimages(hashes)
        except Exception as error:
            self._log(route, error)
            raise StateError("no payment can be checked now; try again later", code="service-busy") from None

    def _log(self, route: str, error: Exception) -> None:
        if time.monotonic() >= self._log_at_s:
            self._log_at_s = time.monotonic() + _LOG_EVERY_S
            failed = RequestFailed.of(error)
            self._progress(RequestFailed(failed.code, f"public route {route}: {failed.reason}"))


def _caller(request: Request) -> str:
    return ",".join(request.headers.getlist("x-forwarded-for"))
