"""The order to pay an invoice through channels. A `Request` carries it in place of a PSBT."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Request
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot.lightning.invoices import MAX_ORDERED_CHARS, NotProven, read_invoice
from taproot.spend import ChannelPayment, LoopTerms, Spend, spend_of_payment

MAGIC = b"lnpay\xff"
"""The first bytes of an order. No PSBT starts with them, so a release without channel payments refuses it."""


class PaymentOrder(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """An invoice, the most that routing may cost, and the last block at which one of its HTLCs may expire.

    The payment may enter the wallet's channel log until that has the height `last_height`.
    `sealed` has a loop out's secrets, which only its client can open. `msat` is only for an invoice without an amount.
    """

    invoice: Annotated[str, Meta(max_length=MAX_ORDERED_CHARS)]
    max_fee_msat: Annotated[int, Meta(ge=0, le=21 * 10**17)]
    last_block: Annotated[int, Meta(ge=0, lt=500_000_000)]
    last_height: Annotated[int, Meta(ge=0, lt=2**62)]
    loop: LoopTerms | None = None
    channel: Annotated[bytes, Meta(min_length=32, max_length=32)] | None = None
    sealed: Annotated[bytes, Meta(max_length=1_024)] | None = None
    msat: Annotated[int, Meta(ge=1, le=21 * 10**17)] | None = None


def is_order(content: bytes) -> bool:
    """Return True if the `psbt` field of a request holds a payment order."""
    return content.startswith(MAGIC)


def carries_order(request: Message) -> bool:
    """Return True if a request holds an order to pay through channels in place of a PSBT."""
    return isinstance(request.body, Request) and is_order(request.body.psbt)


def write_order(order: PaymentOrder) -> bytes:
    """Return an order as the `psbt` field of a request."""
    return MAGIC + msgspec.msgpack.encode(order)


def read_order(content: bytes) -> PaymentOrder:
    """Parse the `psbt` field of a request. Raise BadRequest unless it is an order in its only encoding."""
    try:
        order = msgspec.msgpack.decode(content.removeprefix(MAGIC), type=PaymentOrder)
    except (msgspec.DecodeError, RecursionError):
        order = None
    if order is None or write_order(order) != content:
        raise BadRequest("payment-order", "the order to pay an invoice is malformed")
    return order


def read_ordered(content: bytes, wallet: Wallet) -> tuple[Spend, bytes]:
    """Return the spend that an order asks of a wallet, and its spend id. Raise BadRequest if it is invalid."""
    if channel_spec(wallet.charter) is None:
        raise BadRequest("payment-order", "this wallet has no channels; pay the invoice with a swap")
    from taproot.lightning.invoice_amounts import with_amount  # imported late: most nodes have no channels

    order = read_order(content)
    try:
        invoice = with_amount(read_invoice(order.invoice, wallet.public.network), order.msat)
        if order.loop is not None:
            from taproot.lightning.reverse_swaps import reverse_lockup  # imported late: few wallets loop out

            reverse_lockup(order.loop, invoice.payment_hash)
    except NotProven as bad:
        prefix = "policy-" if bad.why.code.startswith(("offer-", "loop-")) else ""
        raise BadRequest(prefix + bad.why.code, bad.why.text) from None
    if invoice.text != order.invoice:
        raise BadRequest("payment-order", "an order must have its invoice in lower case and without a prefix")
    if order.msat is not None and (order.loop is not None or not invoice.is_amount_chosen):
        raise BadRequest(
            "invoice-amount", "only an invoice without an amount takes one, and no loop out does"
        )
    payment = ChannelPayment(
        invoice, order.max_fee_msat, order.last_block, order.last_height, order.loop, order.channel
    )
    return spend_of_payment(payment), payment_spend_id(wallet.wallet_id, invoice.payment_hash)


def payment_spend_id(wallet_id: bytes, payment_hash: bytes) -> bytes:
    """Return the spend id of every order with this payment hash, so that a new order cannot evade a rejection."""
    return tagged_hash("assent/spend/invoice", wallet_id, payment_hash)
