"""Answers a receiver, which may ask only for unstored invoices, what can be received, and its own receipts.

Its messages never reach the handlers of clients' requests, so a request that is added later is refused here.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.host.wallet import HostedWallet
from cluster.features.channels.protocol.clients.host_requests import AskHost, HostAnswer, HostAsks
from cluster.features.channels.protocol.clients.payments import (
    AskInvoices,
    AskReceipts,
    PaymentRequest,
    SignInvoices,
)
from cluster.features.channels.protocol.clients.receivable import Receivable
from cluster.features.channels.protocol.clients.requests import Query, Request, Status
from cluster.protocol.messages.codec import Message
from lightning.log.state import State
from lightning.values import Refusal
from policy.judging.lightning.channel_tags import CLIENT

_REFUSED = shown(
    Refusal(CLIENT, "a receiver may ask only for the invoices of its public routes", "use an owner's client")
)
_SUSPENDED = Receivable(
    why="the wallet's members have suspended this receiver",
    do="end that with `assent member resume` on a node, or replace it",
)


def answer_request(wallet: HostedWallet, request: Request, receiver: bytes) -> Status | HostAnswer:
    """Return who the host is, or a status without channels, balances, peers or members."""
    parts = wallet.parts
    if isinstance(request.asks, AskHost):
        return HostAnswer(wallet.succession.term.appointment, is_host=parts.log.leads)
    if isinstance(request.asks, HostAsks):
        return HostAnswer(refused=_REFUSED)
    status = Status(parts.context.node_id, State())
    if not isinstance(request.asks, Query):
        return replace(status, refused=_REFUSED)
    receivable = _receivable(wallet, receiver) if parts.log.leads else None
    return replace(status, receipts_end=wallet.money.invoices.receipts.end(receiver), receivable=receivable)


def _receivable(wallet: HostedWallet, receiver: bytes) -> Receivable:
    if receiver in wallet.parts.suspended:
        return _SUSPENDED
    if (stop := wallet.parts.false_locks.refusal(receiver)) is not None:
        return Receivable(why=stop.why, do=stop.advice)
    return wallet.receivable()


def answer_payments(wallet: HostedWallet, request: PaymentRequest, message: Message) -> None:
    """Sign a receiver's invoices or show its own receipts, and refuse all else."""
    asks, receiver = request.asks, message.header.sender
    if isinstance(asks, AskInvoices):
        stored = filter(None, map(wallet.money.invoices.find, asks.hashes))
        own = tuple(issued.asked.lock.payment_hash for issued in stored if issued.client == receiver)
        wallet.answer_payments(AskInvoices(own), message)
    elif isinstance(asks, SignInvoices | AskReceipts):
        wallet.answer_payments(asks, message)
    else:
        send_news(wallet.parts, message, replace(blank_news(wallet.parts), refused=_REFUSED))
