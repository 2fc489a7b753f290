"""Stores new payments. Those that arrive during one commit share the next."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from assent._client.channels.payments.intake import CHANNEL_INTAKE
from assent._client.payments.authority import Authority
from assent._client.payments.order import Order
from assent._client.payments.programs.accepting import Accepted, Submission, accept
from assent._client.payments.repeats.other_clients import glance_at_own_node
from assent._client.syncing.state import SyncedWallet
from assent.http.bodies import InvoicePaymentRequest, PaymentRequest
from assent.http.orders import invoice_order, payment_order
from assent.http.threads import busy, in_time, settle
from assent.http.wallets import WalletThread
from cluster.errors import ClusterError
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["Intake"]

_MOST_WAITING = 1_000
_MOST_OUTPUTS = 1_000
"""No further payment joins a commit that has this many outputs, so that the client's lock is soon free again."""

_Request = PaymentRequest | InvoicePaymentRequest | Order


@dataclass(frozen=True, slots=True)
class _Waiting:
    wallet: str
    token: TokenRecord
    request: _Request
    result: asyncio.Future[Accepted]


class Intake:
    """Passes payments to `accept` in groups, one group at a time."""

    def __init__(self, thread: WalletThread, authority_of: Callable[[SyncedWallet], Authority]) -> None:
        self.thread, self.authority_of = thread, authority_of
        self._waiting = deque[_Waiting]()
        self._storing: asyncio.Task[None] | None = None

    async def submit(self, wallet: str, token: TokenRecord, request: _Request) -> Accepted:
        """Return the payment once it is stored durably. Raise ClusterError if it is refused."""
        if len(self._waiting) >= _MOST_WAITING:
            raise busy()
        waiting = _Waiting(wallet, token, request, asyncio.get_running_loop().create_future())
        self._waiting.append(waiting)
        if self._storing is None or self._storing.done():
            self._storing = asyncio.create_task(self._store_all())
        return await in_time(waiting.result)

    async def _store_all(self) -> None:
        while self._waiting:
            if group := self._next_group():
                await self._store(group)

    def _next_group(self) -> list[_Waiting]:
        """Take the oldest payment, and later ones for the same wallet whose tokens have the same wallet limit."""
        first, group, others, outputs = self._waiting[0], list[_Waiting](), deque[_Waiting](), 0
        for waiting in self._waiting:
            is_alike = (waiting.wallet, waiting.token.wallet_id) == (first.wallet, first.token.wallet_id)
            if not is_alike or outputs >= _MOST_OUTPUTS:
                others.append(waiting)
            elif not waiting.result.done():
                group.append(waiting)
                outputs += len(waiting.request.outputs) if isinstance(waiting.request, PaymentRequest) else 1
        self._waiting = others
        return group

    async def _store(self, group: Sequence[_Waiting]) -> None:
        results: Sequence[Accepted | Exception]
        try:
            results = await self.thread.run(group[0].wallet, group[0].token, lambda w: self._accept(w, group))
        except Exception as error:
            results = [error] * len(group)
        for waiting, result in zip(group, results, strict=True):
            settle(waiting.result, result)

    def _accept(self, wallet: SyncedWallet, group: Sequence[_Waiting]) -> list[Accepted | ClusterError]:
        parsed = [_submission(wallet, waiting) for waiting in group]
        valid = [submission for submission in parsed if isinstance(submission, Submission)]
        if any(submission.order.is_plain for submission in valid):
            glance_at_own_node(wallet)  # so that the reply can warn of another client's equal payment
        results = iter(accept(wallet, self.authority_of(wallet), valid, CHANNEL_INTAKE) if valid else ())
        return [next(results) if isinstance(entry, Submission) else entry for entry in parsed]


def _submission(wallet: SyncedWallet, waiting: _Waiting) -> Submission | ClusterError:
    token, request = waiting.token, waiting.request
    if isinstance(request, Order):
        return Submission(request, token)
    try:
        if isinstance(request, InvoicePaymentRequest):
            return Submission(invoice_order(wallet, token, request), token)
        return Submission(payment_order(wallet, token, request), token, request.batch)
    except ClusterError as error:
        return error
