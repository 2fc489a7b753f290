"""What a device can ask of the wallet service, and the answers. `phone_requests` signs them.

Whatever changes the wallet carries a single-use token that the service issued, and a restart voids all tokens.
A replayed request therefore changes nothing, whatever the clocks say.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Bytes16, Code, Count, Note, PayeeText
from cluster.protocol.records.client.payment_terms import Role
from cluster.protocol.requests.service.bounds import (
    MAX_LISTED,
    MAX_PAYEES,
    HexText,
    Instant,
    LongText,
    PaymentId,
    Sats,
    Seconds,
    ShortText,
)
from cluster.protocol.requests.service.payment_results import PaymentInfo, PaymentResult
from cluster.protocol.requests.service.wallet_results import (
    Balance,
    Freshness,
    HistoryEntry,
    UnfinishedPayment,
)

MAX_QUOTES = 4
MAX_LABELS = 4

Blocks = Annotated[int, Meta(ge=1, le=1008)]
Limit = Annotated[int, Meta(ge=0, le=MAX_LISTED)]


class Payload(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The base class of the wallet service's requests and answers."""


class Payee(Payload, frozen=True):
    """One recipient of a payment. `to` is an address or a Lightning invoice, and `name` may be empty.

    With `new_address`, the requester says that the listed payee `name` has changed its address to this one.
    """

    to: LongText
    sats: Sats
    name: ShortText = ""
    new_address: bool = False


Payees = Annotated[tuple[Payee, ...], Meta(max_length=MAX_PAYEES)]


# Requests.


class GetOverview(Payload, frozen=True, tag="get-overview"):
    """A request for the balance, and for up to `limit` of the newest transactions and unsent payments."""

    limit: Limit


class GetPayments(Payload, frozen=True, tag="get-payments"):
    """A request for the payment `name`, or else for the newest `limit`. With `sync`, the chain is read first."""

    name: ShortText
    limit: Limit = 1
    sync: bool = False


class DraftTransfer(Payload, frozen=True, tag="draft-transfer"):
    """A request to draft a payment. Nothing is stored or reserved, and no node is asked.

    The fields are the options of `assent pay`. If `rate_kvb` is 0, the rate is estimated for `within` blocks.
    With `everything`, the only payee gets all available funds. `days` is how long a payment to addresses may wait
    for its approvals, in place of one day.
    """

    payees: Payees
    note: Note = ""
    key: ShortText | None = None
    rate_kvb: Count = 0
    within: Blocks = 6
    everything: bool = False
    again: bool = False
    replaces: ShortText | None = None
    days: Count | None = None


class DraftCancel(Payload, frozen=True, tag="draft-cancel"):
    """A request to draft the cancellation of the payment `name`, or of this device's newest one if it is empty."""

    name: ShortText
    on_chain: bool = False
    rate_kvb: Count = 0
    within: Blocks = 2


class DraftBump(Payload, frozen=True, tag="draft-bump"):
    """A request to draft a higher fee for the payment `name`. If `rate_kvb` is 0, it is at least enough to replace."""

    name: ShortText
    rate_kvb: Count = 0
    within: Blocks = 2


class QuoteFees(Payload, frozen=True, tag="quote-fees"):
    """A request for the fee that a payment would have at each confirmation target. It uses no token."""

    payees: Payees
    everything: bool
    targets: Annotated[tuple[Blocks, ...], Meta(max_length=MAX_QUOTES)]


class ConfirmDraft(Payload, frozen=True, tag="confirm-draft"):
    """The owner's instruction to carry out the drafted payment or cancellation that came with this token."""

    token: Bytes16


class GetStanding(Payload, frozen=True, tag="get-standing"):
    """A request for how far an accepted instruction has come. `txid` is that of its draft, if it had one."""

    payment: PaymentId
    role: Role
    txid: HexText


class GetToken(Payload, frozen=True, tag="get-token"):
    """A request for the single-use token that `TakeAddress` needs."""


class TakeAddress(Payload, frozen=True, tag="take-address"):
    """A request to hand out a new receive address, and to give it `label` unless that is empty.

    `below` is the first index that the asking device would not show.
    """

    token: Bytes16
    label: ShortText = ""
    below: Count | None = None


class LabelAddress(Payload, frozen=True, tag="label-address"):
    """A request to label a receive address that this device was handed lately. The answer is `AddressTaken`."""

    token: Bytes16
    index: Count
    label: ShortText


class GetPrice(Payload, frozen=True, tag="get-price"):
    """A request for the price of a bitcoin from the first device's price source."""


class GetLane(Payload, frozen=True, tag="get-lane"):
    """A later client's or viewer's request for the address indexes that it may hand out."""


# Answers.


_Payments = Annotated[tuple[PaymentInfo, ...], Meta(max_length=MAX_LISTED)]


class Overview(Payload, frozen=True, tag="overview"):
    """The balance, the open or lately stopped `payments` that are not in the history, and the history, newest first.

    `earlier` has the history's payments and the other newest ones, as far as they fit. `left_out` counts the
    transactions that are too old. A wallet that was never synced has no overview: the answer is `Failed`.
    """

    balance: Balance
    freshness: Freshness
    payments: _Payments = ()
    history: Annotated[tuple[HistoryEntry, ...], Meta(max_length=MAX_LISTED)] = ()
    left_out: Count = 0
    unfinished: Annotated[tuple[UnfinishedPayment, ...], Meta(max_length=MAX_LISTED)] = ()
    earlier: _Payments = ()


class ReceiptsShown(Payload, frozen=True):
    """The names of the nodes whose receipts for a statement the first device has, and of the others."""

    confirmed: Annotated[tuple[ShortText, ...], Meta(max_length=MAX_NODES)]
    unconfirmed: Annotated[tuple[ShortText, ...], Meta(max_length=MAX_NODES)]


class PaymentList(Payload, frozen=True, tag="payments"):
    """Payments, oldest first. `trouble` says why a sync failed, and `withdrawal` is about a payment that was named."""

    payments: _Payments
    trouble: ShortText = ""
    withdrawal: ReceiptsShown | None = None


class Drafted(Payload, frozen=True, tag="drafted"):
    """A draft for the device to check and show. `ConfirmDraft` with `token` carries it out.

    `psbt` is empty if nothing would be signed. `payment` is the existing payment that would be continued or
    cancelled. `paid_s` is when an equal payment was last made, or 0. `notices` are lines for the owner.
    `description` is from an LNURL's server. `labels` are the first of the coins' labels, which have `more_labels`.
    """

    token: Bytes16
    psbt: bytes
    payment: PaymentInfo | None
    paid_s: Seconds
    deadline_s: Seconds
    notices: Annotated[tuple[ShortText, ...], Meta(max_length=32)]
    description: PayeeText = ""
    labels: Annotated[tuple[ShortText, ...], Meta(max_length=MAX_LABELS)] = ()
    more_labels: Count = 0


class FeeQuote(Payload, frozen=True):
    """The fee of a payment that should confirm `within` this many blocks."""

    within: Blocks
    fee_sats: Sats
    rate_kvb: Sats


class FeeQuotes(Payload, frozen=True, tag="fee-quotes"):
    """A quote for each target at which the payment could be drafted."""

    quotes: Annotated[tuple[FeeQuote, ...], Meta(max_length=MAX_QUOTES)]


class PriceQuote(Payload, frozen=True):
    """The price of one bitcoin as a decimal number, and when the first device fetched it."""

    currency: Annotated[str, Meta(pattern=r"^[A-Z]{3}\Z")]
    per_btc: Annotated[str, Meta(pattern=r"^[0-9]{1,20}(\.[0-9]{1,40})?\Z")]
    at_s: Seconds


class PriceShown(Payload, frozen=True, tag="price"):
    """The latest price, or None without a source or an answer from it. It is only displayed."""

    price: PriceQuote | None


class Accepted(Payload, frozen=True, tag="accepted"):
    """The service has stored the instruction, and will complete it without the device."""

    payment: PaymentInfo
    was_broadcast: bool = False


class Token(Payload, frozen=True, tag="token"):
    """A single-use token."""

    token: Bytes16


class AddressTaken(Payload, frozen=True, tag="address"):
    """The index of a receive address, which the device derives itself. The flags are those of `NewAddress`.

    No other request gets the index, unless it `is_reused` because the device would show no new one.
    """

    index: Count
    warning: ShortText = ""
    is_old_copy: bool = False
    is_reused: bool = False


class LaneGiven(Payload, frozen=True, tag="lane"):
    """The asking party's address indexes (see `Lane`), and where a scan of the wallet must begin and end."""

    slot: Count
    count: Count
    start: Count
    next_receive: Count
    next_change: Count
    made_ms: Instant


class Failed(Payload, frozen=True, tag="failed"):
    """An error of the wallet service: its class name, code and text, and the payment that it concerns, if any."""

    kind: ShortText
    code: Code
    text: LongText
    payment: PaymentInfo | None = None


class Standing(Payload, frozen=True, tag="standing"):
    """How far an instruction has come.

    `unsent` is the error that a command ends with if it stops waiting now, or None once the network has it.
    """

    result: PaymentResult
    unsent: Failed | None
