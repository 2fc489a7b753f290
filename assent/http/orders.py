"""Turns a request's body into an order, with the parsers that all front ends share."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace

from assent._client.channels.payments.orders import channel_order
from assent._client.parsing.link_texts import link_note
from assent._client.parsing.payees import Payee, listed_payees
from assent._client.parsing.values import rate_kvb
from assent._client.payments.commands.intents import decode_intent
from assent._client.payments.commands.own_wallets import OwnWallets
from assent._client.payments.fees import Fee
from assent._client.payments.order import Intending, Order
from assent._client.syncing.state import SyncedWallet
from assent.http.bodies import InvoicePaymentRequest, OutputRequest, PaymentRequest, PreviewRequest
from cluster.errors import UsageError
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["fee_of", "intending_of", "invoice_order", "keyed_order", "payment_order", "preview_order"]


def payment_order(wallet: SyncedWallet, token: TokenRecord, request: PaymentRequest) -> Order:
    """Return the order for a new payment. Raise UsageError if a payee, an amount or the fee is invalid."""
    return Order(
        PaymentKind.PAY,
        fee=fee_of(request.fee_rate, request.within),
        key=request.key,
        note=link_note([output.address for output in request.outputs], request.note),
        replaces=request.replaces,
        origin=Origin.TOKEN,
        device=token.name,
        intent=intending_of(request.intent),
        life_ms=request.expires_s and 1000 * request.expires_s,
    ).paying(_payees(wallet, request.outputs, request.key))


def invoice_order(wallet: SyncedWallet, token: TokenRecord, request: InvoicePaymentRequest) -> Order:
    """Return the order to pay an invoice through channels. Raise UsageError if the invoice is invalid."""
    network = wallet.book.wallet.network
    order = keyed_order(token, request)
    return channel_order(order, request.invoice, network, request.max_fee_msat, request.amount_msat)


def keyed_order(token: TokenRecord, request: InvoicePaymentRequest) -> Order:
    """Return the order for a Lightning payment, still without a payee."""
    note = link_note([request.invoice], request.note)
    return Order(PaymentKind.INVOICE, key=request.key, note=note, origin=Origin.TOKEN, device=token.name)


def preview_order(wallet: SyncedWallet, request: PreviewRequest) -> Order:
    """Return the order to preview. Its unused key makes it a new payment, whatever was paid before."""
    fee = fee_of(request.fee_rate, request.within)
    order = Order(PaymentKind.PAY, fee=fee, key=os.urandom(16).hex(), intent=intending_of(request.intent))
    return order.paying(_payees(wallet, request.outputs, order.key))


def intending_of(intent: str | None) -> Intending:
    """Decode a request's intent. The service never signs one for a token."""
    return Intending(None if intent is None else decode_intent(intent, "`intent`"))


def fee_of(fee_rate: float | None, within: int | None = None) -> Fee:
    """Return the fee for a rate in sat/vB or a target in blocks. Raise UsageError if both are given."""
    if fee_rate is None:
        return Fee() if within is None else Fee(within=within)
    if within is not None:
        raise UsageError("give `fee_rate` or `within`, not both", code="invalid-fee-rate")
    try:
        return Fee(rate_kvb(f"{fee_rate}sat/vB", "fee_rate"))
    except UsageError:
        raise UsageError(
            "`fee_rate` has more than three decimals; round it", code="invalid-fee-rate"
        ) from None


def _payees(wallet: SyncedWallet, outputs: Sequence[OutputRequest], key: str | None) -> tuple[Payee, ...]:
    given = [(output.address, output.sats, output.name) for output in outputs]
    payees = listed_payees(given, wallet.book.wallet.network, wallet.labels, OwnWallets(wallet, key))
    return tuple(
        replace(payee, new_address=output.new_address) for payee, output in zip(payees, outputs, strict=True)
    )
