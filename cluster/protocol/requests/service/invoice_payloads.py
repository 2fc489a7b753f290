"""What a device asks of the wallet service to pay and be paid through channels, and the answers.

A phone is no member of a channel wallet. So a request goes by any wallet that the device knows, and names the channel
wallet in `holder`.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Bytes16, Code, Note, PayeeText
from cluster.protocol.requests.service.bounds import (
    HexText,
    Instant,
    LongText,
    Msat,
    PaymentId,
    Sats,
    ShortText,
)
from cluster.protocol.requests.service.channel_payloads import MAX_CHANNEL_WALLETS
from cluster.protocol.requests.service.payment_results import PaidInvoice, PaymentInfo
from cluster.protocol.requests.service.wallet_payloads import Payload

MAX_RECENT = 10
"""The most payments, and the most invoices, of one wallet in an overview."""


class GetLightning(Payload, frozen=True, tag="get-lightning"):
    """A request for each channel wallet's newest payments and invoices."""


class QuoteInvoice(Payload, frozen=True, tag="quote-invoice"):
    """A request for the channel wallet that can pay an invoice now, and for the fee. Nothing is stored."""

    invoice: LongText
    amount_msat: Msat | None = None


class PayQuoted(Payload, frozen=True, tag="pay-quoted"):
    """The owner's instruction to pay an invoice, for at most this fee. `token` is from its quote.

    `amount_msat` is only for an invoice without an amount.
    """

    holder: ShortText
    token: Bytes16
    invoice: PaidInvoice
    max_fee_msat: Msat
    note: Note
    amount_msat: Msat | None


class QuoteSource(Payload, frozen=True, tag="quote-source"):
    """A request to fetch and quote an invoice of an offer, a Lightning address or an LNURL. Nothing is stored.

    `amount_msat` is None if the payee sets it. `after` is the equal payment that the owner has seen, and wants again.
    """

    source: LongText
    amount_msat: Msat | None
    after: PaymentId | None
    key: ShortText | None = None


class PaySource(PayQuoted, frozen=True, tag="pay-source"):
    """The owner's instruction to pay the invoice that was fetched for `asked`."""

    asked: QuoteSource


class GetChannelPayment(Payload, frozen=True, tag="get-channel-payment"):
    """A request for one payment through channels."""

    holder: ShortText
    payment: PaymentId


class MakeInvoice(Payload, frozen=True, tag="make-invoice"):
    """A request for a new invoice. A replay has the same random `key`, and so gets the same invoice."""

    holder: ShortText
    key: Bytes16
    amount_msat: Msat
    note: ShortText


class GetInvoice(Payload, frozen=True, tag="get-invoice"):
    """A request for one of a channel wallet's own invoices."""

    holder: ShortText
    payment_hash: HexText


class CancelInvoice(Payload, frozen=True, tag="cancel-invoice"):
    """A request to cancel an invoice that the sender has made."""

    holder: ShortText
    payment_hash: HexText


class ChannelPaymentShown(Payload, frozen=True, tag="channel-payment"):
    """A payment through channels. The device reads the payee and the amount from its invoice itself."""

    payment: PaymentInfo


class InvoiceQuoted(Payload, frozen=True, tag="invoice-quoted"):
    """The host's estimate of the fee, and the cap that the members would enforce."""

    holder: ShortText
    token: Bytes16
    fee_msat: Msat
    max_fee_msat: Msat


class FetchedInvoice(InvoiceQuoted, frozen=True, tag="fetched-invoice"):
    """A source's new invoice, with its quote. `is_held`: the client was recovered, and may have paid this before."""

    invoice: PaidInvoice
    is_held: bool
    description: PayeeText = ""

    def confirmed(self, asked: QuoteSource, note: str) -> PaySource:
        """Return the instruction to pay this invoice."""
        return PaySource(self.holder, self.token, self.invoice, self.max_fee_msat, note, None, asked)


class EqualPayment(Payload, frozen=True, tag="equal-payment"):
    """The newest payment of the same amount to a source. Only with `may_repeat` can another follow it now."""

    holder: ShortText
    id: PaymentId
    amount_sats: Sats
    created_ms: Instant
    invoice: PaidInvoice  # empty unless it went through channels
    may_repeat: bool


class SourceQuoted(Payload, frozen=True, tag="source-quoted"):
    """The answer to `QuoteSource`."""

    found: FetchedInvoice | EqualPayment


class OwnInvoiceShown(Payload, frozen=True, tag="own-invoice"):
    """One of a channel wallet's own invoices. `status` is that of `assent invoice list`."""

    invoice: LongText
    status: Code
    received_msat: Msat
    paid_ms: Instant | None


class LightningWalletShown(Payload, frozen=True):
    """A channel wallet's last payments and invoices, newest first."""

    holder: ShortText
    payments: Annotated[tuple[PaymentInfo, ...], Meta(max_length=MAX_RECENT)]
    invoices: Annotated[tuple[OwnInvoiceShown, ...], Meta(max_length=MAX_RECENT)]


class LightningShown(Payload, frozen=True, tag="lightning"):
    """The first device's channel wallets."""

    wallets: Annotated[tuple[LightningWalletShown, ...], Meta(max_length=MAX_CHANNEL_WALLETS)]


InvoiceWishWithoutOwner = (
    GetLightning | QuoteInvoice | QuoteSource | GetChannelPayment | MakeInvoice | GetInvoice | CancelInvoice
)
InvoiceWishes = InvoiceWishWithoutOwner | PayQuoted | PaySource
InvoiceResult = LightningShown | InvoiceQuoted | SourceQuoted | ChannelPaymentShown | OwnInvoiceShown
