"""A payment, as commands, programs and other devices get it."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.spending.signing import MAX_CODES
from cluster.protocol.messages.types import MAX_NODES, Code, Count, Note, PayeeText
from cluster.protocol.records.client.payment_terms import (
    InvoiceStage,
    OnChain,
    Origin,
    Outcome,
    PaymentCondition,
    PaymentKind,
    Role,
    Status,
    StopReason,
)
from cluster.protocol.requests.service.bounds import (
    MAX_LISTED,
    MAX_PAYEES,
    HexText,
    Instant,
    LongText,
    Msat,
    PaymentId,
    Sats,
    Seconds,
    ShortText,
)
from taproot.lightning.invoices import MAX_ORDERED_CHARS

PaidInvoice = Annotated[str, Meta(max_length=MAX_ORDERED_CHARS)]
"""Only an offer's invoice can exceed a `LongText`."""

_Decision = Annotated[str, Meta(pattern=r"^(approve|ask|wait|refuse)\Z")]
_Payee = Annotated[str, Meta(pattern=r"^(node:|offer:)?[0-9A-Za-z]{1,100}\Z")]
_RequestId = Annotated[str, Meta(pattern=r"^[0-9a-f]{64}\Z")]
_Number = Annotated[str, Meta(pattern=r"^[0-9]{6}\Z")]


class NodeVerdict(Struct, frozen=True, omit_defaults=True):
    """A node's reachability and its verdict on a request. `decision` is None if it gave no verdict.

    With `approver`, it is a person's reply instead: `node` is their name, and `decision` is approve or refuse.
    `waits_for` says what must still happen for this node to sign, if the quorum with the fewest acts has it.
    `wait_kinds` has the kind of each of those sentences. `wait_left_s` is how long the node still waited for the
    signers that its policy names, and `delay_ends_ms` is when its delay ends. Each is None without such a wait.
    """

    node: ShortText
    reach: ShortText
    decision: _Decision | None
    codes: Annotated[tuple[Code, ...], Meta(max_length=MAX_CODES)]
    approver: bool = False
    waits_for: tuple[str, ...] = ()
    wait_kinds: tuple[str, ...] = ()
    wait_left_s: Seconds | None = None
    delay_ends_ms: int | None = None


_Verdicts = Annotated[tuple[NodeVerdict, ...], Meta(max_length=2 * MAX_NODES)]


class OutputInfo(Struct, frozen=True):
    """A payee. `address` is None for a script without one, and `name` is unverified."""

    address: _Payee | None
    sats: Sats
    name: ShortText


class PayeeTexts(Struct, frozen=True):
    """What the server of a Lightning address or an LNURL sent with its invoice. All of it is unverified text.

    Attributes:
        description: what the payment is for.
        message: what the payee tells whoever has paid, such as a code. It is empty until the invoice is paid.
        url: a link that goes with `message`, also empty until then. Assent never opens it.
    """

    description: PayeeText = ""
    message: PayeeText = ""
    url: PayeeText = ""

    def shown(self, *, is_paid: bool) -> PayeeTexts:
        """Return the texts that may be shown."""
        return self if is_paid else PayeeTexts(self.description)


class AttemptInfo(Struct, frozen=True):
    """One transaction of a payment. `stopped` says why it was given up, and `broadcast` needs current evidence.

    `rate_kvb` is the fee rate that it was drafted for, and `paid_rate_kvb` the one that it pays, if that is known.
    `refused_by` names the nodes and approvers who refused it, unless it is signed.
    """

    txid: HexText
    role: Role
    leaf: ShortText
    fee_sats: Sats
    rate_kvb: Sats
    signed: bool
    broadcast: bool
    confirmations: Count
    stopped: StopReason | None
    paid_rate_kvb: Sats | None = None
    refused_by: Annotated[tuple[ShortText, ...], Meta(max_length=2 * MAX_NODES)] = ()


class InvoiceProgress(Struct, frozen=True):
    """How far the payment of an invoice has come. `swap` is the swap's id, and `preimage` is the receipt."""

    stage: InvoiceStage
    payment_hash: HexText
    swap: HexText | None
    refund_height: Count | None
    preimage: HexText | None


class ChannelPayment(Struct, frozen=True):
    """A payment through Lightning channels. `description` is the payee's unverified text.

    `fee_msat` is None until the members have certified what was sent, which is just after the preimage is known.
    """

    invoice: PaidInvoice
    payee: _Payee
    description: Annotated[str, Meta(max_length=MAX_ORDERED_CHARS)]
    amount_msat: Msat
    max_fee_msat: Msat
    fee_msat: Msat | None


class PaymentInfo(Struct, frozen=True):
    """A payment and its status.

    Attributes:
        reason: why the payment was stopped, or None. `explanation` says the same in words, or who must act.
        final: the result can no longer change. A stopped payment that is not final can still be mined.
        txid: the transaction that paid, or else the one most likely to.
        label: set by `assent label` at any time. Unlike `note`, it is not sent to the approvers.
        approvals: the nodes' latest verdicts, then the approvers' replies: on the open request, or else on the paying
            attempt that is mined or signed, or else on the newest attempt.
        request_id: the open signing request, if any. `number` is what its approvers may have to type.
        replaces: the id of the stopped payment that this one retries, if any.
        invoice: set for a Lightning invoice, whose `status` describes only the lockup until it is refunded.
        batch: the id of the batch that pays this payment together with others, if any.
        members: how many payments this one pays as a batch, or 0.
        retried_by: the id of the later payment that retries this one, and may have paid its payees.
        channel: set for an invoice that is paid through channels. It has no transaction, and is `broadcast` while
            its HTLCs are on their way and `confirmed` once `invoice` has the preimage.
        front_end: `dashboard` or `python` if `origin` is `terminal` and that asked; otherwise empty.
        source: the Lightning address, the host of the LNURL or the `offer:ID` that was asked for the invoice.
        perhaps_paid: the nodes refused it because its invoice may have been paid elsewhere, as by another client.
            Or an equal transaction from elsewhere was mined in its place.
        equal_elsewhere: for an open payment with a key, the txid of an equal one that this client did not start.
        condition: what `status` leaves open. It is `held` if this client may have paid it already, `not_kept` until
            the state store has it, and `ruled_out` if only a reorganisation lets the stopped payment be mined.
            An open request may have `only_delay` left, or `no_quorum`.
        payee_texts: what the server of a Lightning address or an LNURL sent with the invoice, if anything.
        stays_in_wallet: its signed transaction pays only this wallet and the fee.
    """

    id: PaymentId
    key: ShortText | None
    kind: PaymentKind
    status: Status
    reason: StopReason | None
    explanation: LongText
    final: bool
    confirmations: Count
    txid: HexText | None
    summary: LongText
    outputs: Annotated[tuple[OutputInfo, ...], Meta(max_length=MAX_PAYEES)]
    note: Note
    origin: Origin
    device: ShortText
    created_ms: Instant
    deadline_ms: Instant
    replaces: PaymentId | None
    attempts: Annotated[tuple[AttemptInfo, ...], Meta(max_length=MAX_LISTED)]
    approvals: _Verdicts
    request_id: _RequestId | None
    number: _Number | None
    label: LongText = ""
    invoice: InvoiceProgress | None = None
    batch: PaymentId | None = None
    members: Count = 0
    retried_by: PaymentId | None = None
    channel: ChannelPayment | None = None
    front_end: ShortText = ""
    source: LongText | None = None
    perhaps_paid: bool = False
    equal_elsewhere: HexText | None = None
    condition: PaymentCondition | None = None
    payee_texts: PayeeTexts | None = None
    stays_in_wallet: bool = False

    @property
    def can_be_mined(self) -> bool:
        """True if it is withdrawn or has failed, and yet whoever has its signatures could have it mined."""
        is_stopped = self.status in (Status.WITHDRAWN, Status.FAILED) and not self.confirmations
        return is_stopped and not self.final and self.condition is not PaymentCondition.RULED_OUT


class PaymentResult(Struct, frozen=True):
    """The result of paying, bumping or cancelling. The fields up to `verdicts` describe the command's own transaction.

    `verdicts` is empty if an earlier run had already obtained the signature.
    """

    wallet: ShortText
    state: OnChain
    txid: HexText
    sent_sats: Sats
    fee_sats: Sats
    verdicts: _Verdicts
    payment: PaymentInfo
    outcome: Outcome
