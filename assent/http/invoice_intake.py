"""Creates invoices. Those that are asked for while the host is busy share its next answer, and one commit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from assent._client.channels.invoices.invoices import (
    InvoiceWish,
    OwnInvoice,
    create_invoices,
    invoice_warnings,
)
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.http.bodies import InvoiceReply
from assent.http.wallets import WalletThread
from cluster.errors import Refused, UsageError
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["InvoiceIntake"]

_MOST_AT_ONCE = 128


@dataclass(eq=False, slots=True)
class _Waiting:
    wallet: str
    token_wallet_id: bytes
    wish: InvoiceWish
    result: tuple[OwnInvoice, bool] | None = None
    is_tried: bool = False


class InvoiceIntake:
    """Each request has a task in one thread. The first to run also makes the invoices of those behind it."""

    def __init__(self, thread: WalletThread, session_of: Callable[[SyncedWallet], ClientSession]) -> None:
        self._thread, self._session_of = thread, session_of
        self._waiting: list[_Waiting] = []

    async def submit(self, wallet: str, token: TokenRecord, wish: InvoiceWish) -> tuple[InvoiceReply, bool]:
        """Return the stored invoice of a key with its warnings, and whether it is new. Raise ClusterError if none."""
        waiting = _Waiting(wallet, token.wallet_id, wish)
        self._waiting.append(waiting)
        try:
            return await self._thread.run(wallet, token, lambda opened: self._result(opened, waiting))
        finally:
            self._waiting.remove(waiting)

    def _result(self, wallet: SyncedWallet, own: _Waiting) -> tuple[InvoiceReply, bool]:
        if not own.is_tried and len(group := self._group(own)) > 1:
            with suppress(UsageError, Refused):  # one wish may be at fault, so each is then tried alone
                self._create(wallet, group)
        if own.result is None:
            self._create(wallet, [own])
        assert own.result is not None
        invoice, is_new = own.result
        return InvoiceReply(invoice, invoice_warnings(wallet, invoice)), is_new

    def _group(self, own: _Waiting) -> list[_Waiting]:
        """Return `own` and others for its wallet, each with another key."""
        by_key = {own.wish.key: own}
        for other in tuple(self._waiting):
            is_alike = (other.wallet, other.token_wallet_id) == (own.wallet, own.token_wallet_id)
            if is_alike and not other.is_tried and len(by_key) < _MOST_AT_ONCE:
                by_key.setdefault(other.wish.key, other)
        return list(by_key.values())

    def _create(self, wallet: SyncedWallet, group: Sequence[_Waiting]) -> None:
        for waiting in group:
            waiting.is_tried = True
        results = create_invoices(self._session_of(wallet), wallet, [waiting.wish for waiting in group])
        for waiting, result in zip(group, results, strict=True):
            waiting.result = result
