"""Decides what the state store must confirm before a reply of the API leaves."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future

from assent._client.store_gate import NOT_PAID, StoreGate, says_not_paid
from assent.http import bodies
from assent.http.failures import failure_of

__all__ = ["confirmed", "hold_error", "hold_reply"]

_NEVER_WAITING = frozenset(
    {"list_wallets", "get_balance", "list_coins", "list_channels", "get_channel", "get_metrics"}
)
"""The routes that acknowledge nothing. Any other route with a token waits, also one that is added later."""


async def confirmed(future: Future[None]) -> None:
    """Wait for a future of a `StoreGate`. One that is done lets no other task run."""
    if not future.done():
        await asyncio.wrap_future(future)
    future.result()


async def hold_reply(gate: StoreGate, route: str, body: object) -> None:
    """Return once a route's reply may leave. Raise NotKept otherwise."""
    if route not in _NEVER_WAITING and gate.is_on:
        await confirmed(gate.kept(fresh=_needs_fresh_answer(body)))


async def hold_error(gate: StoreGate, route: str, error: Exception) -> None:
    """Act as `hold_reply` for an error. A program takes any refusal to mean that its key has paid nothing."""
    if route not in _NEVER_WAITING and failure_of(error).status < 500:
        await confirmed(gate.kept(fresh=True))


def _needs_fresh_answer(body: object) -> bool:
    """Return False if a reply stays true whatever another writer has done since."""
    match body:
        case bodies.AddressReply():
            return False
        case bodies.PaymentReply() | bodies.StoredPayment():
            return body.payment.status in NOT_PAID
        case bodies.EventList():
            return any(map(says_not_paid, body.events))
        case bodies.InvoiceReply():
            return body.invoice.status not in ("open", "paid")
    return True  # a list also says that what it lacks does not exist
