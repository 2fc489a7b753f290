"""What the API accepts and returns. `descriptions` explains each field to the API's users."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from assent._client.channels.invoices.invoices import OwnInvoice
from assent._client.channels.loop_out.results import LoopOut
from assent._client.payment_state.events.event_log import WalletEvent
from assent._client.payment_state.rules.model import Status
from assent._client.payments.programs.accepting import MAX_PAYEES
from assent._client.payments.results.results import Outcome, PaymentInfo
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.client.payments import MAX_KEY_CHARS, MAX_NAME_CHARS
from cluster.protocol.requests.service.channel_results import Channel, ChannelWallet, ChannelWarning
from cluster.protocol.requests.service.wallet_results import Balance, Utxo
from taproot.spend import MAX_MONEY_SATS

__all__ = [
    "MAX_BODY_BYTES",
    "AddressReply",
    "AddressRequest",
    "BalanceReply",
    "BumpRequest",
    "CancelRequest",
    "ChannelId",
    "ChannelList",
    "ChannelReply",
    "CoinList",
    "ErrorReply",
    "EventList",
    "EventQuery",
    "HintRequest",
    "InvoiceList",
    "InvoicePaymentRequest",
    "InvoiceQuery",
    "InvoiceReply",
    "InvoiceRequest",
    "LoopOutList",
    "LoopOutReply",
    "LoopOutRequest",
    "Nothing",
    "OutputRequest",
    "PaymentHash",
    "PaymentId",
    "PaymentList",
    "PaymentQuery",
    "PaymentReply",
    "PaymentRequest",
    "PreviewRequest",
    "StoredPayment",
    "WalletEntry",
    "WalletList",
]

MAX_BODY_BYTES = 1_000_000
_MAX_MSAT = 2**53 - 1
"""The largest amount that every JSON library reads exactly."""

PaymentId = Annotated[str, Meta(pattern="^[0-9a-f]{32}$", max_length=32)]
ChannelId = Annotated[str, Meta(pattern="^[0-9a-f]{64}$", max_length=64)]
PaymentHash = Annotated[str, Meta(pattern="^[0-9a-f]{64}$", max_length=64)]
_Key = Annotated[str, Meta(min_length=1, max_length=MAX_KEY_CHARS)]
_Name = Annotated[str, Meta(max_length=MAX_NAME_CHARS)]
_FeeRate = Annotated[float, Meta(ge=0.1, le=10_000)]  # the most that Bitcoin Core sends by default
_Intent = Annotated[str, Meta(min_length=1, max_length=65_536)]
_Blocks = Annotated[int, Meta(ge=1, le=1008)]


class _Strict(Struct, frozen=True, forbid_unknown_fields=True):
    pass


class Nothing(_Strict, frozen=True):
    """The query or the body of a route that takes none."""


class OutputRequest(_Strict, frozen=True):
    """A payee and an amount."""

    address: Annotated[str, Meta(min_length=1, max_length=4096)]
    sats: Annotated[int, Meta(ge=1, le=MAX_MONEY_SATS)]
    name: _Name = ""
    new_address: bool = False


_Outputs = Annotated[tuple[OutputRequest, ...], Meta(min_length=1, max_length=MAX_PAYEES)]


class PreviewRequest(_Strict, frozen=True):
    """A payment to draft without storing it."""

    outputs: _Outputs
    fee_rate: _FeeRate | None = None
    within: _Blocks | None = None
    intent: _Intent | None = None


class PaymentRequest(_Strict, frozen=True):
    """A payment to make."""

    key: _Key
    outputs: _Outputs
    note: Annotated[str, Meta(max_length=MAX_NOTE_CHARS)] = ""
    fee_rate: _FeeRate | None = None
    within: _Blocks | None = None
    batch: bool = False
    replaces: _Key | None = None
    expires_s: Annotated[int, Meta(ge=1, le=2**31)] | None = None
    intent: _Intent | None = None


class InvoicePaymentRequest(_Strict, frozen=True):
    """A Lightning invoice, or a source of invoices, to pay through channels."""

    key: _Key
    invoice: Annotated[str, Meta(min_length=1, max_length=8_192)]
    note: Annotated[str, Meta(max_length=MAX_NOTE_CHARS)] = ""
    max_fee_msat: Annotated[int, Meta(ge=0, le=_MAX_MSAT)] | None = None
    amount_msat: Annotated[int, Meta(ge=1, le=_MAX_MSAT)] | None = None


class InvoiceRequest(_Strict, frozen=True):
    """A Lightning invoice to create."""

    key: _Key
    amount_msat: Annotated[int, Meta(ge=1, le=_MAX_MSAT)]
    note: Annotated[str, Meta(max_length=639)] = ""
    life_s: Annotated[int, Meta(ge=1, le=2**31)] = 3600
    description_hash: Annotated[str, Meta(pattern="^[0-9a-fA-F]{64}$", max_length=64)] | None = None


class InvoiceQuery(_Strict, frozen=True):
    """Which invoices to list."""

    limit: Annotated[int, Meta(ge=1, le=200)] = 50
    before: PaymentHash | None = None


class BumpRequest(_Strict, frozen=True):
    """A new fee rate. It is required, because a repeat at a later estimate would raise the fee again."""

    fee_rate: _FeeRate
    intent: _Intent | None = None
    from_amount: bool = False


class CancelRequest(_Strict, frozen=True):
    """How to cancel a payment."""

    fee_rate: _FeeRate | None = None
    on_chain: bool = False
    intent: _Intent | None = None


class AddressRequest(_Strict, frozen=True):
    """A receiving address to hand out."""

    key: _Key
    label: _Name = ""


class PaymentQuery(_Strict, frozen=True):
    """Which payments to list."""

    limit: Annotated[int, Meta(ge=1, le=200)] = 50
    before: PaymentId | None = None
    status: Status | None = None
    key: _Key | None = None
    payment_hash: PaymentHash | None = None


class EventQuery(_Strict, frozen=True):
    """Which events to list, and how many seconds to wait for the first."""

    after: Annotated[str, Meta(min_length=1, max_length=64)] | None = None
    wait: Annotated[int, Meta(ge=0, le=60)] = 0
    limit: Annotated[int, Meta(ge=1, le=1000)] = 100


class ChannelList(Struct, frozen=True):
    """The channel wallets that a token may use."""

    wallets: tuple[ChannelWallet, ...]


class ChannelReply(Struct, frozen=True):
    """One channel, with the name of its wallet."""

    wallet: str
    channel: Channel
    trusted: str


class InvoiceReply(Struct, frozen=True):
    """One of a channel wallet's own invoices."""

    invoice: OwnInvoice
    warnings: tuple[ChannelWarning, ...] = ()


class InvoiceList(Struct, frozen=True):
    """A page of invoices, and the value of `before` for the next page."""

    invoices: tuple[OwnInvoice, ...]
    next: str | None


class HintRequest(_Strict, frozen=True):
    """The route hint for a channel, or None to forget it."""

    hint: Annotated[str, Meta(max_length=1_000)] | None


class LoopOutRequest(_Strict, frozen=True):
    """A loop out to start. It names no provider, so that no token chooses whom the service connects to."""

    key: _Key
    sats: Annotated[int, Meta(ge=1, le=_MAX_MSAT // 1000)]
    channel: ChannelId | None = None
    max_cost_sats: Annotated[int, Meta(ge=1, le=_MAX_MSAT // 1000)] | None = None


class LoopOutReply(Struct, frozen=True):
    """One loop out."""

    loop_out: LoopOut


class LoopOutList(Struct, frozen=True):
    """The recent and the open loop outs."""

    loop_outs: tuple[LoopOut, ...]


class ErrorReply(Struct, frozen=True):
    """Why a request failed."""

    code: str
    message: str


class WalletEntry(Struct, frozen=True):
    """A wallet that the token may use."""

    name: str
    wallet_id: str
    network: str


class WalletList(Struct, frozen=True):
    """The wallets that the token may use."""

    wallets: tuple[WalletEntry, ...]


class BalanceReply(Balance, frozen=True, kw_only=True):
    """A balance, and the block that it is from."""

    height: int
    synced_time: int | None


class CoinList(Struct, frozen=True):
    """A wallet's UTXOs, and the block that they are from."""

    coins: tuple[Utxo, ...]
    height: int
    synced_time: int | None


class AddressReply(Struct, frozen=True):
    """The receiving address of a key."""

    address: str
    index: int
    theft: str


class StoredPayment(Struct, frozen=True):
    """One payment."""

    payment: PaymentInfo


class PaymentReply(Struct, frozen=True):
    """A payment after an instruction. `outcome` is null if its invoice was perhaps paid elsewhere."""

    payment: PaymentInfo
    outcome: Outcome | None
    warnings: tuple[str, ...] = ()


class PaymentList(Struct, frozen=True):
    """A page of payments, and the value of `before` for the next page."""

    payments: tuple[PaymentInfo, ...]
    next: str | None
    signed_elsewhere: tuple[PaymentInfo, ...] = ()


class EventList(Struct, frozen=True):
    """Events, and the value of `after` for the next request."""

    events: tuple[WalletEvent, ...]
    cursor: str
