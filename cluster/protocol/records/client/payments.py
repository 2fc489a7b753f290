"""A client's records of its payments. `assent._client.payment_state` has the rules that read them."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct
from msgspec.structs import replace

from cluster.protocol.messages.types import Bytes16, Bytes32, Count, Millis, Note, PayeeText, SignedMessage
from cluster.protocol.records.client.channel_accounts import (
    ChannelAccountRecord,
    ChannelSumRecord,
    ForwardRecord,
    MovementRecord,
)
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from cluster.protocol.records.client.moves import MoveRecord, RetirementRecord
from cluster.protocol.records.client.own import OWN_KINDS
from cluster.protocol.records.client.payment_terms import Origin as Origin  # noqa: PLC0414
from cluster.protocol.records.client.payment_terms import PaymentKind as PaymentKind  # noqa: PLC0414
from cluster.protocol.records.client.payment_terms import Role as Role  # noqa: PLC0414
from cluster.protocol.records.client.payment_terms import StopReason as StopReason  # noqa: PLC0414
from cluster.protocol.records.client.tokens import TOKEN_KINDS
from cluster.protocol.records.log import Body
from taproot.lightning.invoices import MAX_ORDERED_CHARS

MAX_KEY_CHARS = 128
MAX_NAME_CHARS = 255

_Sats = Annotated[int, Meta(ge=0, le=2**53)]
_Msat = Annotated[int, Meta(ge=0, le=21 * 10**17)]
_Invoice = Annotated[str, Meta(max_length=MAX_ORDERED_CHARS)]
_Name = Annotated[str, Meta(max_length=MAX_NAME_CHARS)]


class PaymentOutput(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A payee's script, amount and unverified name. The amount is 0 if the payee gets all that the fee leaves."""

    script: bytes
    sats: _Sats
    name: _Name = ""


class PaymentRecord(Body, frozen=True):
    """A payment was started.

    `reference` is an invoice's payment hash, the lockup script of a refunded swap, a batch's own id, or the peer and
    amount of a channel. `device` names the origin.

    `rate_kvb` is 0 if a queued payment leaves the rate to an estimate. `replaces` is the id of a stopped
    payment that must not be mined as well as this one, or empty. `is_named_retry` is True if the user named that
    one, or its link.

    `life_ms` is how long the user lets it wait for approvals. `overdue_height` is the block at which a channel's peer
    forgets an unconfirmed funding. `source` is the offer, Lightning address or LNURL from which the invoice came.
    `new_addresses` has the scripts of the payees whose address the requester says to have changed.
    """

    id: Bytes16
    key: Annotated[str, Meta(max_length=MAX_KEY_CHARS)]
    kind: PaymentKind
    outputs: tuple[PaymentOutput, ...]
    reference: bytes
    note: Note
    origin: Origin
    device: _Name
    rate_kvb: _Sats
    again: bool
    replaces: bytes
    deadline_ms: Millis
    is_named_retry: bool = False
    life_ms: int | None = None
    front_end: str = ""
    overdue_height: int | None = None
    source: tuple[bytes, int, bytes, bool] | None = None
    new_addresses: tuple[bytes, ...] = ()


class PaymentLinkRecord(Body, frozen=True):
    """A payment is for a link that offers both this output and this invoice. It is stored with its `payment` record."""

    payment: Bytes16
    payment_hash: Bytes32
    script: bytes
    sats: _Sats


class PayeeTextsRecord(Body, frozen=True):
    """An LNURL's server sent these texts with an invoice. They are stored with the `payment` record that pays it."""

    payment_hash: Bytes32
    description: PayeeText
    message: PayeeText
    url: PayeeText


class QueuedRecord(Body, frozen=True):
    """A payment was accepted without a transaction, which the wallet service drafts.

    `token` is the id of the token that asked, or empty. `within` is the confirmation target in blocks, used if the
    payment names no fee rate. With `batch`, the payment waits to share a transaction with others. If `members` is not
    empty, the payment is such a batch, and pays their outputs in this order. `instruction` is the client key's
    signature of this record and its payment.
    """

    payment: Bytes16
    token: bytes
    within: Count
    batch: bool
    members: tuple[Bytes16, ...]
    instruction: SignedMessage | None


class AttemptRecord(Body, frozen=True):
    """A transaction was drafted for a payment. The fields from `txid` to `change_index` repeat facts of the PSBT.

    `has_chosen_coins` is True if the user picked the inputs. `transaction` is empty unless the transaction was signed
    before it was recorded. `instruction` is the client key's signature of this record and its payment.
    `is_by_token` marks a bump that a token asked for.
    """

    payments: Annotated[tuple[Bytes16, ...], Meta(min_length=1)]
    role: Role
    leaf: str
    rate_kvb: _Sats
    psbt: bytes
    txid: Bytes32
    inputs: tuple[tuple[Bytes32, Annotated[int, Meta(ge=0, le=2**32 - 1)]], ...]
    outputs: tuple[tuple[bytes, _Sats], ...]
    fee_sats: _Sats
    vsize: Count
    change_index: Count | None
    has_chosen_coins: bool
    offline: bool
    deadline_ms: Millis
    transaction: bytes
    instruction: SignedMessage | None
    life_ms: int | None = None
    is_by_token: bool = False


class IntentRecord(Body, frozen=True):
    """A signed intent is sent with the attempt `txid` or, if that is empty, with the payment's next draft.

    `payment` is empty if this client has made the intent for later use.
    """

    payment: bytes
    txid: bytes
    intent: SignedMessage


class RenewedRecord(Body, frozen=True):
    """The client's new key signed an instruction of its old key again. Nothing else about the payment changes.

    It is that of the attempt `txid` or, if that is empty, of the payment's `QueuedRecord` or `ChannelOrderRecord`.
    """

    payment: Bytes16
    txid: bytes
    instruction: SignedMessage


class StopRecord(Body, frozen=True):
    """A payment was stopped for good or, if `txid` is not empty, only that attempt. `detail` explains a failure.

    `codes` says whether nodes refused an attempt, and how many of them, or the coordinator, gave each code.
    """

    payment: Bytes16
    txid: bytes
    reason: StopReason
    detail: Note
    codes: tuple[bool, tuple[tuple[str, int], ...]] | None = None


class SettledRecord(Body, frozen=True):
    """A payment's result became final: paid by `txid` in block `height`, or unpaid if `txid` is empty.

    This keeps the result known if the wallet database is lost and the chain backend has pruned that block. For an
    invoice, `txid` is its lockup, which ended with `preimage` or else `is_refunded`.
    """

    payment: Bytes16
    txid: bytes
    height: Count
    preimage: bytes = b""
    is_refunded: bool = False


class ChannelOrderRecord(Body, frozen=True):
    """A payment of the kind INVOICE goes through channels, and so has requests instead of attempts.

    `description` and `amount_msat` repeat the invoice. `token` and `instruction` are as in `QueuedRecord`.
    """

    payment: Bytes16
    invoice: _Invoice
    description: _Invoice
    amount_msat: _Msat
    max_fee_msat: _Msat
    token: bytes
    instruction: SignedMessage | None


class ChannelRequestRecord(Body, frozen=True):
    """The request for a payment through channels. The fields before `request` repeat facts of that message."""

    payment: Bytes16
    request_id: Bytes32
    last_block: Count
    last_height: Count
    request: SignedMessage

    def remains(self) -> ChannelRequestRecord:
        """Return the record with an empty message."""
        return replace(self, request=SignedMessage(b"", bytes(64)))


class ChannelResultRecord(Body, frozen=True):
    """What the client has verified about a request. A later record of the same request repeats all of it.

    `sent_msat` is None until the payment's end is certified. With `is_lapsed`, the request came too late to enter the
    log, and another may follow. `code` is the host's unverified reason for a failure. `reported_ms` is when the money
    left, by the host's account, if that was before the client learned of it.
    """

    payment: Bytes16
    request_id: Bytes32
    preimage: bytes
    sent_msat: _Msat | None
    is_lapsed: bool
    code: _Name
    reported_ms: int | None = None

    @property
    def moved_ms(self) -> int:
        """The time of payment, if money has left."""
        return self.reported_ms or self.at_ms


class InvoiceRecord(Body, frozen=True):
    """The client made an invoice of a channel wallet, and verified the text that the host signed.

    `token` is the id of the token that asked for it. `route` is set if the host made it for a public route, without
    storing it. `lock` is its locked preimage, with which a new host can serve it.
    """

    payment_hash: Bytes32
    key: Annotated[str, Meta(max_length=MAX_KEY_CHARS)]
    invoice: _Invoice
    amount_msat: _Msat
    note: _Invoice
    expires_ms: Millis
    token: bytes | None = None
    description_hash: bytes | None = None
    route: str | None = None
    lock: bytes | None = None

    def remains(self) -> InvoiceRecord:
        """Return the record with an empty text, and without its lock."""
        return replace(self, invoice="", lock=None)


class InvoicePaidRecord(Body, frozen=True):
    """The client saw the preimage of one of its invoices. Of `received_msat`, only the invoice's amount is proven.

    `reported_ms` is when the money arrived, by the host's account, if that was before the client learned of it.
    """

    payment_hash: Bytes32
    preimage: Bytes32
    received_msat: _Msat
    reported_ms: int | None = None

    @property
    def moved_ms(self) -> int:
        """The time of payment."""
        return self.reported_ms or self.at_ms


class InvoiceCancelledRecord(Body, frozen=True):
    """The host said that it takes no payment of an invoice. With `lacks_history`, an earlier one may have."""

    payment_hash: Bytes32
    lacks_history: bool


CHANNEL_KINDS: dict[str, type[Body]] = {
    "payment-channel": ChannelOrderRecord,
    "payment-channel-request": ChannelRequestRecord,
    "payment-channel-result": ChannelResultRecord,
    "channel-account": ChannelAccountRecord,
    "invoice": InvoiceRecord,
    "invoice-paid": InvoicePaidRecord,
    "invoice-cancelled": InvoiceCancelledRecord,
    "loop-out": LoopOutRecord,
    "forward": ForwardRecord,
    "movement": MovementRecord,
    "channel-sum": ChannelSumRecord,
}
"""The stored names of the records that only a client with a channel wallet has."""


class AddressKeyRecord(Body, frozen=True):
    """The receiving address at `index` was handed out under `key`. It is stored together with its `address` record."""

    key: Annotated[str, Meta(min_length=1, max_length=MAX_KEY_CHARS)]
    index: Count
    token: bytes | None = None


StoredAnswer = tuple[
    str, str, str | None, tuple[str, ...], bool, tuple[str, ...], tuple[str, ...], int | None, int | None
]
"""The fields of a `NodeVerdict`."""


class Answers(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The answers, as of `seen_ms`, on the attempt with the txid `ref`, or on the channel payment with that id.

    With `is_delayed`, a policy's delay has extended the attempt's deadline.
    """

    ref: bytes
    seen_ms: Millis
    verdicts: tuple[StoredAnswer, ...]
    is_delayed: bool


class AnswersRecord(Body, frozen=True):
    """Nodes or people have answered signing requests. This replaces the earlier answers, and authorises nothing."""

    answers: tuple[Answers, ...]


class AppRequestRecord(Body, frozen=True):
    """An app has asked for a payment with this key. If that was refused, a replay must not pay."""

    key: str


class SwapProviderRecord(Body, frozen=True):
    """The provider at `url` has offered the swap with this lockup script. `id` is its name for the swap, or empty."""

    script: bytes
    url: str
    id: Annotated[str, Meta(pattern=r"\A[A-Za-z0-9_-]{0,128}\Z")]


class SwapTakenRecord(Body, frozen=True):
    """A swap was taken from the nodes or a backup, so no PSBT in this log has the terms that its refund needs."""

    script: bytes
    terms: bytes


class WebhooksRecord(Body, frozen=True):
    """All webhooks from now on, with their secrets and subscriptions, sealed once for each key of the client."""

    sealed: tuple[bytes, ...]


FACT_KINDS: dict[str, type[Body]] = {
    "payment-answers": AnswersRecord,
    "app-request": AppRequestRecord,
    "swap-provider": SwapProviderRecord,
    "swap-taken": SwapTakenRecord,
}
"""The stored names of the records whose facts reach the wallet database first."""

RECORD_KINDS: dict[str, type[Body]] = {
    "payment": PaymentRecord,
    "payment-link": PaymentLinkRecord,
    "payment-texts": PayeeTextsRecord,
    "payment-queued": QueuedRecord,
    "payment-attempt": AttemptRecord,
    "payment-intent": IntentRecord,
    "payment-renewed": RenewedRecord,
    "payment-stop": StopRecord,
    "payment-settled": SettledRecord,
    "address-key": AddressKeyRecord,
    "wallet-move": MoveRecord,
    "wallet-retirement": RetirementRecord,
    "webhooks": WebhooksRecord,
    **FACT_KINDS,
    **CHANNEL_KINDS,
    **TOKEN_KINDS,
    **OWN_KINDS,
}
"""The stored name of each kind of record that only a client has."""
