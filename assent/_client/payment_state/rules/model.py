"""A payment and its attempts, as the state machine sees them: their records, and what has happened to them since."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property

from assent._client.payment_state.rules.by_channel import ByChannel
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.messages.spending.offline import ROUND_TRIP_MS
from cluster.protocol.records.client.payment_terms import InvoiceStage, Status
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    Origin,
    PaymentKind,
    PaymentOutput,
    PaymentRecord,
    QueuedRecord,
    Role,
    SettledRecord,
    StopRecord,
)
from cluster.protocol.requests.service.payment_results import NodeVerdict
from curve import tagged_hash
from taproot import OutPoint
from taproot.build import DUST_SATS

__all__ = [
    "FINAL_DEPTH",
    "HOLDING",
    "LONG_LIFE_MS",
    "OPEN",
    "REQUEST_DIGITS",
    "SWEEPING",
    "Attempt",
    "InvoiceStage",
    "Lockup",
    "OpenRequest",
    "Payment",
    "Queued",
    "Status",
    "fingerprint",
    "is_move",
    "life_ms",
]

FINAL_DEPTH = 6
"""The number of confirmations after which a transaction is assumed to stay in the chain."""

LONG_LIFE_MS = ROUND_TRIP_MS
"""How long a payment may wait for its signature if an air-gapped signer is needed, or if a policy delays it."""

REQUEST_DIGITS = 8
"""The fewest digits of a request's id by which its payment is found."""

_REQUEST_SLACK_MS = 60_000

_LIFE_MS = 24 * 3_600_000
_CHANGE_VSIZE = 43

SWEEPING = frozenset({PaymentKind.SWEEP, PaymentKind.RESCUE})
"""The kinds of payment whose payee gets the whole value of the inputs, less the fee."""

_FUNDING_REFERENCE_BYTES = 33 + 8
"""A funding's reference is the peer's node id and the amount. That of a batch, its id, is shorter."""


OPEN = frozenset({Status.BROADCAST, Status.SIGNED, Status.AWAITING_APPROVAL, Status.QUEUED})
"""The statuses of a payment that is neither confirmed nor stopped."""

HOLDING = OPEN | {Status.CANCELLING}
"""The statuses in which a payment reserves its coins, and in which the driver has work to do."""


@dataclass(frozen=True, slots=True)
class Lockup:
    """What is known of a swap that a payment funds.

    Attributes:
        timeout: the height from which the coins can be refunded.
        expires_ms: when the invoice expires.
        is_abandoned: the provider says that the swap has failed.
        funded_by: the txids of the confirmed lockups of this invoice, in any swap and by anybody.
        is_claimed: a provider took the invoice's coins, and no preimage was seen.
        refunded_at: the height of the refund, or None.
    """

    swap_id: str
    timeout: int
    expires_ms: int
    is_abandoned: bool = False
    funded_by: frozenset[bytes] = frozenset()
    preimage: bytes = b""
    is_claimed: bool = False
    refunded_at: int | None = None


@dataclass(frozen=True, slots=True)
class OpenRequest:
    """A signing request that has no outcome yet. `height` is the position of its record in the record log."""

    id: bytes
    height: int
    expires_ms: int


@dataclass(frozen=True, eq=False)
class Attempt:
    """One transaction of a payment.

    Attributes:
        number: its position among all attempts of the wallet. A parent comes before its children.
        stop: why it was superseded or failed, if it was.
        raw: the signed transaction, or empty bytes.
        was_offered: a chain backend may have received it.
        was_broadcast: there has been evidence, at any time, that the network accepted it.
        has_evidence: the latest broadcast gave such evidence.
        checked: names the chain backend and the tip at the latest broadcast.
        is_delayed: a node's policy has made its request wait.
        intent: the signed intent that its request carries, if any.
        leftover: a request that is still open although another one got the signature.
        shift_ms: how far jumps of the clock have moved its deadline.
    """

    record: AttemptRecord
    number: int = 0
    stop: StopRecord | None = None
    raw: bytes = b""
    was_offered: bool = False
    was_broadcast: bool = False
    has_evidence: bool = False
    checked: str = ""
    request: OpenRequest | None = None
    verdicts: tuple[NodeVerdict, ...] = ()
    is_delayed: bool = False
    intent: SignedMessage | None = None
    leftover: OpenRequest | None = None
    shift_ms: int = 0

    @property
    def txid(self) -> bytes:
        """The transaction's id, in internal byte order."""
        return self.record.txid

    @cached_property
    def inputs(self) -> frozenset[OutPoint]:
        """The outpoints that the transaction spends."""
        return frozenset(OutPoint(*outpoint) for outpoint in self.record.inputs)

    @property
    def paid_rate_kvb(self) -> int:
        """Its fee over its size. That exceeds the rate asked for if it outbids, pays for a parent or lacks change."""
        record = self.record
        is_as_asked = record.fee_sats == -(-record.vsize * record.rate_kvb // 1000)
        return record.rate_kvb if is_as_asked else record.fee_sats * 1000 // max(1, record.vsize)

    @property
    def pays(self) -> bool:
        """True unless the transaction cancels its payment."""
        return self.record.role is not Role.CANCEL

    @property
    def locktime(self) -> int:
        """The signed transaction's nLockTime, or 0 while it is unsigned."""
        return int.from_bytes(self.raw[-4:], "little")

    @property
    def life_ms(self) -> int | None:
        """How long the user chose to let it wait, or None. No policy's delay extends a chosen deadline."""
        return self.record.life_ms

    @property
    def deadline_ms(self) -> int:
        """The time after which the transaction is no longer requested, or broadcast for the first time."""
        extended_ms = self.record.at_ms + LONG_LIFE_MS if self.is_delayed else 0
        return max(self.record.deadline_ms, extended_ms) + self.shift_ms

    def needs_longer_request(self, now_ms: int) -> bool:
        """Return True if a policy delays the attempt, and its request expires well before the extended deadline.

        A node's delay runs only while a request is open, so the longer one must arrive before this one expires.
        No request can outlast a week from now, also if the clock was set back since the draft.
        """
        is_from_future = self.record.at_ms + self.shift_ms > now_ms
        start_ms = now_ms - _LIFE_MS if is_from_future else self.record.at_ms + self.shift_ms
        enough_ms = start_ms + LONG_LIFE_MS - _REQUEST_SLACK_MS
        return self.is_delayed and self.request is not None and self.request.expires_ms < enough_ms


@dataclass(frozen=True, slots=True)
class Queued:
    """What is known of a payment that was accepted without a transaction.

    Attributes:
        is_waiting: it has neither a draft nor a batch yet, and is not stopped.
        batch: the id of the latest batch that has taken it, or empty bytes.
        is_revoked: the token that asked for it was revoked.
        obstacle: why it could not be drafted so far, or "".
    """

    record: QueuedRecord
    is_waiting: bool = False
    batch: bytes = b""
    is_revoked: bool = False
    obstacle: str = ""


@dataclass(frozen=True, eq=False)
class Payment:
    """A payment with its attempts, oldest first. `number` is its position among the wallet's payments.

    A member of a batch has the attempts of its batches. Those are payments too, and only they are driven.
    A payment through channels has `channel` instead of attempts. `next_intent` is for its next draft.
    `is_doubted` means that it was open when the client was held; see `PaymentState.is_in_doubt`.
    `shift_ms` is how far jumps of the clock have moved its deadline.
    """

    record: PaymentRecord
    number: int = 0
    attempts: tuple[Attempt, ...] = ()
    stop: StopRecord | None = None
    settled: SettledRecord | None = None
    lockups: tuple[Lockup, ...] = ()
    queued: Queued | None = None
    channel: ByChannel | None = None
    next_intent: SignedMessage | None = None
    is_doubted: bool = False
    shift_ms: int = 0

    @property
    def id(self) -> bytes:
        """The payment's random id, 16 bytes."""
        return self.record.id

    @property
    def short_id(self) -> str:
        """The first digits of the id, as messages show it and as commands accept it."""
        return self.record.id.hex()[:12]

    @property
    def batch_id(self) -> bytes:
        """The id of the batch that pays this payment, or empty bytes."""
        return b"" if self.queued is None else self.queued.batch

    @property
    def members(self) -> tuple[bytes, ...]:
        """The ids of the payments that this one pays as a batch."""
        return () if self.queued is None else self.queued.record.members

    @property
    def token(self) -> bytes:
        """The id of the token that asked for the payment, or empty bytes."""
        if self.channel is not None:
            return self.channel.order.token
        return b"" if self.queued is None else self.queued.record.token

    @property
    def life_ms(self) -> int | None:
        """How long the user chose to let the payment wait when it was started, or None."""
        return self.record.life_ms

    @property
    def deadline_ms(self) -> int:
        """The time after which a queued payment is no longer drafted."""
        return self.record.deadline_ms + self.shift_ms

    @property
    def is_waiting(self) -> bool:
        """True if the payment waits for its first draft or for a batch."""
        return self.queued is not None and self.queued.is_waiting

    @cached_property
    def paying(self) -> tuple[Attempt, ...]:
        """The attempts that pay the payees, as opposed to cancellations."""
        return tuple(attempt for attempt in self.attempts if attempt.pays)

    @property
    def is_imported(self) -> bool:
        """True if this client did not start the payment, but found it in a block."""
        return self.record.origin is Origin.CHAIN

    @property
    def is_own_bill(self) -> bool:
        """True if the payment is no retry, even if it replaces an equal one: it has `again` or a key of its own."""
        record = self.record
        return (
            bool(record.key or record.again)
            and not record.is_named_retry
            and record.kind is not PaymentKind.INVOICE
        )

    def is_within(self, outputs: Iterable[tuple[bytes, int]]) -> bool:
        """Return True if these scripts and amounts pay all payees of a plain payment or sweep, as a batch may."""
        record = self.record
        if record.kind not in (PaymentKind.PAY, PaymentKind.SWEEP) or not record.outputs:
            return False
        if record.kind is PaymentKind.SWEEP:
            return any(script == record.outputs[0].script for script, _ in outputs)
        return Counter((output.script, output.sats) for output in record.outputs) <= Counter(outputs)

    @property
    def is_funding(self) -> bool:
        """True if the payment funds a channel, whose commitments are signed for its one transaction."""
        return self.record.kind is PaymentKind.PAY and len(self.record.reference) == _FUNDING_REFERENCE_BYTES

    @property
    def is_held(self) -> bool:
        """True for a funding that must not be signed yet, because the channel's exit has not been verified."""
        return self.is_funding and all(attempt.record.instruction is None for attempt in self.attempts)

    @property
    def has_given_inputs(self) -> bool:
        """True if the inputs need not be UTXOs of the wallet database, so that the driver cannot choose others."""
        return self.record.kind in (PaymentKind.REFUND, PaymentKind.RESCUE)

    @property
    def fingerprint(self) -> bytes:
        """A hash that equal payments share."""
        return fingerprint(self.record.kind, self.record.outputs, self.record.reference)

    def is_urgent(self, attempt: Attempt) -> bool:
        """Return True for a cancellation, a refund or a rescue, which never waits for the state store."""
        return not attempt.pays or self.has_given_inputs

    def races(self, attempt: Attempt) -> bool:
        """Return True if somebody else may spend the coins first: for an urgent attempt, or a part of a move."""
        return self.is_urgent(attempt) or is_move(self.record)

    def has_rate(self, attempt: Attempt, rate_kvb: int | None) -> bool:
        """Return True if an attempt was drafted at this fee rate, or if no rate is given.

        An attempt without an instruction may not know its rate, so any rate counts that gives the same fee.
        """
        record = attempt.record
        if rate_kvb is None or record.instruction is not None:
            return rate_kvb in (None, record.rate_kvb)
        # Change that would have been dust went to the fee.
        has_no_change = record.change_index is None and self.record.kind not in SWEEPING
        spare_sats = DUST_SATS + _CHANGE_VSIZE * rate_kvb // 1000 if has_no_change else 0
        excess_sats = record.fee_sats - -(-record.vsize * rate_kvb // 1000)
        return rate_kvb == record.rate_kvb or 0 <= excess_sats <= spare_sats


def fingerprint(kind: PaymentKind, outputs: Iterable[PaymentOutput], reference: bytes = b"") -> bytes:
    """Return a hash that is the same for equal payments, whatever their fee, coins, names or order of outputs.

    An invoice, a refund, a batch or a channel's funding is identified by its `reference` alone.
    """
    parts = sorted((output.script, 0 if kind in SWEEPING else output.sats) for output in outputs)
    paid = "" if reference else " ".join(f"{script.hex()}:{sats}" for script, sats in parts)
    return tagged_hash("assent/payment/outputs", f"{kind} {reference.hex()} {paid}".encode())


def is_move(record: PaymentRecord) -> bool:
    """Return True for a part of a wallet move."""
    has_key = re.fullmatch(r"move-[0-9a-f]{12}-[0-9]+", record.key) is not None
    return record.again and has_key and record.origin is Origin.TERMINAL


def life_ms(*, offline: bool) -> int:
    """Return how long a new attempt may wait for its signature. `offline` means that an air-gapped signer is needed."""
    return LONG_LIFE_MS if offline else _LIFE_MS
