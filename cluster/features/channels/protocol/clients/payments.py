"""What a client asks the host about payments and invoices, and the host's news. A repeat changes nothing."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.accounts import ForwardCursor, ForwardEnd
from cluster.features.channels.protocol.clients.movements import AskMovements, MovementPage
from cluster.features.channels.protocol.kept_orders import AskKeptOrder, KeptOrder
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.messages.types import SignedMessage
from lightning.invoices import Hint
from lightning.log.state import InvoiceLock
from lightning.log.steps import CertifiedEntry, Verdicts
from lightning.values import MAX_CHANNELS, U32, U63, Bytes32, Msat, Value
from taproot.lightning.invoices import MAX_ORDERED_CHARS

MAX_BATCH = 128
"""The most payments or invoices in one message."""

MAX_SCREENED = 48
"""The most invoices in `AskNeeds`, so that the longest fit one message."""

InvoiceText = Annotated[str, Meta(max_length=7_089)]
Cursor = Annotated[bytes, Meta(max_length=40)]

MAX_PATHS, MAX_HOPS = 3, 2
Paths = Annotated[
    tuple[Annotated[tuple[Hint, ...], Meta(min_length=1, max_length=MAX_HOPS)], ...],
    Meta(max_length=MAX_PATHS),
]
"""A route hint for one channel."""


class AskQuote(Value, frozen=True, tag="quote"):
    """Asks whether channels can pay an invoice now, and for what fee. It stores nothing and asks no member."""

    invoice: Annotated[str, Meta(max_length=MAX_ORDERED_CHARS)]
    max_fee_msat: Msat
    channel: Bytes32 | None = None
    """The only channel to use."""
    msat: Msat | None = None
    """The amount, which an invoice without one needs."""


FETCH_MS = 30_000


class FetchInvoice(Value, frozen=True, tag="fetch"):
    """Asks the host to send an `invoice_request` (BOLT 12). It answers within `FETCH_MS`."""

    request: Annotated[bytes, Meta(max_length=32_768)]


class AskNeeds(Value, frozen=True, tag="needs"):
    """Asks the host which of these invoices only a jammed channel can pay."""

    invoices: Annotated[tuple[AskQuote, ...], Meta(max_length=MAX_SCREENED)]


class PayInvoices(Value, frozen=True, tag="pay"):
    """The client's signed `Request` messages, each with a payment order. A known one gets its news again.

    If they `are_withdrawn`, none gets a further HTLC, and each ends with a proof even if the host never saw it.
    """

    requests: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_BATCH)]
    are_withdrawn: bool = False


class AskPayments(Value, frozen=True, tag="ask-payments"):
    """Asks the host for the news of those of these payments that it has stored. It starts none."""

    ids: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BATCH)]


class NewInvoice(Value, frozen=True):
    """An invoice for the host to sign. `made_s` is a Unix time, and `note` becomes its description."""

    lock: InvoiceLock
    made_s: U63
    life_s: U32
    note: Annotated[str, Meta(max_length=639)] = ""
    description_hash: Bytes32 | None = None
    """Replaces the description."""


class AddInvoices(Value, frozen=True, tag="add-invoices"):
    """Asks the host to sign and store invoices. It refuses those in `must_be_payable` if paying would fail now."""

    invoices: Annotated[tuple[NewInvoice, ...], Meta(max_length=MAX_BATCH)]
    must_be_payable: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BATCH)] = ()


class UnstoredInvoice(Value, frozen=True):
    """An invoice whose other terms are in its `metadata`."""

    payment_hash: Bytes32
    metadata: bytes
    note: str = ""
    description_hash: Bytes32 | None = None


class SignInvoices(Value, frozen=True, tag="sign-invoices"):
    """Asks the host to sign invoices, and to store only those that are paid."""

    invoices: Annotated[tuple[UnstoredInvoice, ...], Meta(max_length=MAX_BATCH)]


class AskReceipts(Value, frozen=True, tag="ask-receipts"):
    """Asks a present or former host for the next of this client's paid unstored invoices."""

    after: Cursor


class AskInvoices(Value, frozen=True, tag="ask-invoices"):
    """Asks for the news of the invoices with these hashes."""

    hashes: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BATCH)]


class OldInvoice(Value, frozen=True):
    """An invoice that a host with the same node id has signed."""

    lock: InvoiceLock
    invoice: InvoiceText


class RestoreInvoices(Value, frozen=True, tag="restore-invoices"):
    """Gives a host the unpaid invoices that it lacks."""

    invoices: Annotated[tuple[OldInvoice, ...], Meta(max_length=MAX_BATCH)]


class CancelInvoices(Value, frozen=True, tag="cancel-invoices"):
    """Asks the host to accept no HTLC for these invoices from now on, unless it has accepted some."""

    hashes: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BATCH)]


class ConfirmBooked(Value, frozen=True, tag="booked"):
    """Tells the host that the client has stored the final results of these requests and invoices."""

    payments: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BATCH)] = ()
    invoices: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_BATCH)] = ()


class AskForwards(Value, frozen=True, tag="ask-forwards"):
    """Asks a present or former host for the next forwards that have ended."""

    after: ForwardCursor


class AskHint(Value, frozen=True, tag="ask-hint"):
    """Asks the host for the paths through us to a channel's peer, or only that from `upstream`."""

    channel: Bytes32
    upstream: Bytes32 | None = None


class UseHint(Value, frozen=True, tag="use-hint"):
    """Has the host name a channel in new invoices by these paths or, without any, as its peer says."""

    channel: Bytes32
    paths: Paths


BEING_PAID = "invoice-being-paid"
"""The tag of a cancellation that comes after the HTLCs were accepted, and before their preimage is known."""

PaymentAsks = (
    AskQuote
    | AskNeeds
    | PayInvoices
    | AskPayments
    | AddInvoices
    | SignInvoices
    | AskReceipts
    | AskInvoices
    | RestoreInvoices
    | CancelInvoices
    | ConfirmBooked
    | ShowReturn
    | AskKeptOrder
    | AskForwards
    | AskHint
    | UseHint
    | AskMovements
)


class Progress(StrEnum):
    """How far a payment is, in the host's unverified account."""

    JUDGING = "judging"
    UNDECIDED = "undecided"
    """It waits for people or a delay. The coordinator has it as an ordinary request, with each node's verdict."""
    SENDING = "sending"
    ENDED = "ended"
    LAPSED = "lapsed"
    """Its `last_height` passed before it entered the log. The client may make a new request."""


class PayTrouble(StrEnum):
    """The host's reasons why a payment waits or fails, or a quote is refused. Members' refusals keep their tags."""

    NO_CHANNEL = "payment-no-channel"
    NO_CAPACITY = "payment-no-capacity"
    PEER_AWAY = "payment-peer-away"
    NO_ROUTE = "payment-no-route"
    FEE_CAP = "payment-fee-cap"
    TOO_SLOW = "payment-too-slow"
    """Every route would lock the money beyond the payment's `last_block`."""
    REJECTED = "payment-rejected"
    """The payee does not know the invoice, or no longer takes it."""
    TIMEOUT = "payment-timeout"
    INVOICE = "payment-invoice"
    WITHDRAWN = "payment-withdrawn"
    EXPIRED = "payment-expired"
    REFUSED = "payment-refused"
    BUSY = "payment-busy"
    BAD_REQUEST = "payment-request"
    UNPROVEN = "payment-unproven"
    """Money has left on chain, and the preimage is unknown."""
    FORGOTTEN = "payment-forgotten"
    """The host has lost its records of the payment."""


class PaymentNews(Value, frozen=True):
    """The host's account of the payment with this request id. `trouble` says why it waits or has failed.

    Only three things count: a preimage of its hash, an `End` in one of the news' proofs, and w verdicts in `lapsed`.
    """

    id: Bytes32
    progress: Progress
    preimage: Bytes32 | None = None
    trouble: Refused | None = None
    lapsed: Verdicts = ()
    is_held: bool = False
    """True if a peer has its HTLC or it waits for a slow channel, so the host has space for another."""
    ended_ms: U63 = 0
    """When it ended, if it has moved money."""


class InvoiceNews(Value, frozen=True):
    """One of our invoices. Only the preimage proves that it is paid; `received_msat` may exceed its amount."""

    payment_hash: Bytes32
    invoice: InvoiceText = ""
    preimage: Bytes32 | None = None
    received_msat: Msat = 0
    paid_at_ms: U63 = 0
    refused: Refused | None = None
    is_cancelled: bool = False
    lacks_history: bool = False
    """True if a cancelled invoice is older than the host's records, which therefore miss any earlier payment."""
    metadata: bytes = b""


class Quote(Value, frozen=True):
    """The fee of the routes that the host would try first, their number, and the most blocks that they lock."""

    fee_msat: Msat
    parts: U32
    blocks: U32


class ForwardPage(Value, frozen=True):
    """Forwards of a host's list, with the cursor after them."""

    ended: Annotated[tuple[ForwardEnd, ...], Meta(max_length=MAX_BATCH)]
    after: ForwardCursor


class News(Value, frozen=True):
    """The payload of `Kind.CHANNEL_NEWS`: the answer to a request of this module, or a change sent unasked.

    `height` is the log's, and `tip` the chain's. `refused` is set if the request as a whole was refused.
    """

    height: U63
    tip: U32
    payments: Annotated[tuple[PaymentNews, ...], Meta(max_length=MAX_BATCH)] = ()
    proofs: Annotated[tuple[CertifiedEntry, ...], Meta(max_length=MAX_BATCH)] = ()
    invoices: Annotated[tuple[InvoiceNews, ...], Meta(max_length=MAX_BATCH)] = ()
    quote: Quote | None = None
    refused: Refused | None = None
    may_fail: bool = False
    """Set beside new invoices if paying one would fail now. The status then says why."""
    jammed: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()
    """Beside `payments` and in the answer to `AskNeeds`, the channels for which the client should request no more."""
    needs: Annotated[tuple[Annotated[bytes, Meta(max_length=32)], ...], Meta(max_length=MAX_SCREENED)] = ()
    """For the first invoices of `AskNeeds`, the jammed channel that each needs, or empty bytes."""
    offer_reply: Annotated[bytes, Meta(max_length=65_535)] = b""
    """The payee's invoice, in answer to `FetchInvoice`."""
    cursors: tuple[Cursor, Cursor] | None = None
    """In answer to `AskReceipts`, the cursor after `invoices` and that of the list's end."""
    returned: Verdicts = ()
    """In answer to `ShowReturn`, the members' receipts."""
    unreturned: Refused | None = None
    """Why the other members gave none."""
    forwards: ForwardPage | None = None
    hint: Paths = ()
    forwards_stopped: Refused | None = None
    """Beside `hint`, why members would refuse a forward now."""
    movements: MovementPage | None = None
    kept_order: KeptOrder | None = None
    """In answer to `AskKeptOrder`, unless that member is silent."""


class PaymentRequest(Value, frozen=True):
    """The payload of `Kind.CHANNEL_PAYMENTS`."""

    asks: PaymentAsks | FetchInvoice
