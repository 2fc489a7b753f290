"""Fetches the invoice of an offer, a Lightning address or an LNURL, and passes its payment to the intake."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from assent._client.channels.payments.intake import CHANNEL_INTAKE
from assent._client.channels.payments.sources import offer_invoice, source_bill, with_fetched
from assent._client.payments.order import Order
from assent._client.payments.programs.accepting import Accepted, Submission, accepted_before
from assent._client.syncing.state import SyncedWallet
from assent.http.bodies import InvoicePaymentRequest
from assent.http.intake import Intake
from assent.http.orders import keyed_order
from assent.http.sharing import Shared
from assent.http.threads import busy, in_own_thread
from cluster.errors import ClusterError, StateError
from cluster.protocol.inputs.sources import read_source
from cluster.protocol.records.client.tokens import TokenRecord

if TYPE_CHECKING:
    from assent._client.channels.offer_replies import OfferDesk

__all__ = ["SourceIntake"]

_MOST_FETCHES, _MOST_OF_TOKEN, _MOST_OF_PAYEE = 64, 48, 8
_TURN_S = 15.0
"""How long a request waits for one of those fetches to end."""

_GROUP_S = 3.0
"""How long an invoice waits for the others that its payee is sending, so that they share commitments."""


class _Fetch(NamedTuple):
    payee: str
    run: Callable[[], Order]


class SourceIntake:
    """Fetches once at a time for a key, so that no caller hears of a failure while another fetch can still pay."""

    def __init__(self, intake: Intake, desk_of: Callable[[bytes], OfferDesk]) -> None:
        self._intake, self._desk_of = intake, desk_of
        self._shared, self._keys = Shared[Accepted](), set[str]()
        self._fetches, self._ended = Counter[Hashable](), asyncio.Event()
        self._groups = Shared[None]()

    async def submit(
        self,
        wallet: str,
        token: TokenRecord,
        request: InvoicePaymentRequest,
        check_token: Callable[[], Awaitable[object]],
    ) -> Accepted:
        """Act as `Intake.submit`. Equal requests at one time share a result, which is new only to the first."""
        is_first = False

        async def look() -> Accepted | _Fetch:
            await check_token()
            return await self._intake.thread.run(wallet, token, partial(self._look, token, request))

        async def pay() -> Accepted:
            nonlocal is_first
            if request.key in self._keys:
                text = "another request with this key may still pay; repeat this one in a moment"
                raise StateError(text, code="service-busy")
            is_first = True
            self._keys.add(request.key)
            try:
                result = await self._fetched(token, look)
                return (
                    await self._intake.submit(wallet, token, result) if isinstance(result, Order) else result
                )
            finally:
                self._keys.remove(request.key)

        accepted = await self._shared.get((wallet, token.id, request), pay)
        return Accepted(accepted.payment, accepted.is_new and is_first)

    async def _fetched(
        self, token: TokenRecord, look: Callable[[], Awaitable[Accepted | _Fetch]]
    ) -> Accepted | Order:
        if isinstance(step := await look(), Accepted):
            return step
        async with self._turn(token, step.payee) as has_waited:
            if isinstance(step := await look() if has_waited else step, Accepted):
                return step
            try:
                order = await in_own_thread(step.run)
            except ClusterError:
                if isinstance(step := await look(), Accepted):  # a command has used the key meanwhile
                    return step
                raise
        await self._groups.get(step.payee, partial(self._await_others, step.payee))
        return order

    async def _await_others(self, payee: str) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(_GROUP_S):
                while self._fetches[payee]:
                    await self._ended.wait()

    @asynccontextmanager
    async def _turn(self, token: TokenRecord, payee: str) -> AsyncIterator[bool]:
        limits, has_waited = {None: _MOST_FETCHES, token.id: _MOST_OF_TOKEN, payee: _MOST_OF_PAYEE}, False
        try:
            async with asyncio.timeout(_TURN_S):
                while any(self._fetches[whose] >= most for whose, most in limits.items()):
                    has_waited = await self._ended.wait()
        except TimeoutError:
            raise busy() from None
        self._fetches += Counter(limits.keys())
        try:
            yield has_waited
        finally:
            self._fetches -= Counter(limits.keys())
            self._ended.set()
            self._ended.clear()

    def _look(
        self, token: TokenRecord, request: InvoicePaymentRequest, wallet: SyncedWallet
    ) -> Accepted | _Fetch:
        """Return the key's payment, or how to fetch. Raise ClusterError if no invoice could be paid."""
        source = read_source(request.invoice, network := wallet.book.wallet.network)
        bill = source_bill(keyed_order(token, request), source, request.amount_msat, request.max_fee_msat)
        authority = self._intake.authority_of(wallet)
        if (
            earlier := accepted_before(wallet, authority, Submission(bill, token), CHANNEL_INTAKE)
        ) is not None:
            return earlier
        assert bill.source is not None
        if (lnurl := source.lnurl) is not None:
            from assent._client.lightning.lnurl_fetching import fetch_invoice  # it loads channel code

            ask_server = partial(fetch_invoice, lnurl, bill.source.msat, network, wallet.socks)
            return _Fetch(lnurl.host, lambda: with_fetched(bill, source, *ask_server()))
        assert source.offer is not None
        desk = self._desk_of(wallet.ledger.wallet_id)
        ask_issuer = partial(offer_invoice, source.offer, bill.source.msat, network, desk.fetch)
        return _Fetch(source.name, lambda: with_fetched(bill, source, ask_issuer()))
