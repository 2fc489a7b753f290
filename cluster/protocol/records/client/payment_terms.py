"""The enums of payments, apart from their records, which a signing node does not load."""

from __future__ import annotations

from collections.abc import Collection
from enum import StrEnum


class PaymentKind(StrEnum):
    """The purpose of a payment."""

    PAY = "pay"
    SWEEP = "sweep"
    CONSOLIDATE = "consolidate"
    INVOICE = "invoice"
    REFUND = "refund"
    RESCUE = "rescue"


class Origin(StrEnum):
    """Where a payment was started. CHAIN marks a confirmed spend that this client had no record of."""

    TERMINAL = "terminal"
    DEVICE = "device"
    TOKEN = "token"  # noqa: S105
    CHAIN = "chain"


class Role(StrEnum):
    """The purpose of one transaction of a payment."""

    PAY = "pay"
    BUMP = "bump"
    CANCEL = "cancel"


class StopReason(StrEnum):
    """Why a payment or an attempt was stopped: by its owner (WITHDRAW, CANCEL), or by a failure."""

    WITHDRAW = "withdraw"
    CANCEL = "cancel"
    REFUSED = "refused"
    REJECTED = "rejected"
    EXPIRED = "expired"
    CONFLICT = "conflict"
    DUPLICATE = "duplicate"
    REFUNDED = "refunded"  # an invoice's coins came back; this follows from the chain, and is never stored


class Status(StrEnum):
    """The status of a payment. The values appear in output that scripts parse."""

    CONFIRMED = "confirmed"
    CANCELLED = "cancelled"
    CANCELLING = "cancelling"
    WITHDRAWN = "withdrawn"
    FAILED = "failed"
    BROADCAST = "broadcast"
    SIGNED = "signed"
    AWAITING_APPROVAL = "awaiting_approval"
    QUEUED = "queued"


class InvoiceStage(StrEnum):
    """How far the payment of a Lightning invoice has come. The values appear in output that scripts parse.

    CLAIMED means that the provider took the coins, but the chain backend did not show the preimage. SENDING is
    the only stage between UNFUNDED and PAID of a payment through channels.
    """

    UNFUNDED = "unfunded"
    SENDING = "sending"
    LOCKUP_BROADCAST = "lockup_broadcast"
    LOCKED = "locked"
    CLAIMED = "claimed"
    PAID = "paid"
    REFUND_DUE = "refund_due"
    REFUNDED = "refunded"


class OnChain(StrEnum):
    """A transaction's chain state: confirmed, unconfirmed (WAITING), replaced, or never seen."""

    CONFIRMED = "confirmed"
    WAITING = "waiting"
    REPLACED = "replaced"
    UNKNOWN = "unknown"


class Outcome(StrEnum):
    """What a call did about a payment. The values appear in output that scripts parse."""

    PAID = "paid"
    ALREADY_PAID = "already_paid"
    PENDING = "pending"
    NOT_PAID = "not_paid"


DELAY = "delay"
"""The kind of wait that needs nobody to act. The other kinds are those of `Act`, and `catch_up`."""


class PaymentCondition(StrEnum):
    """What a payment's status leaves open. The values appear in output that scripts parse."""

    HELD = "held"
    NOT_KEPT = "not_kept"
    ONLY_DELAY = "only_delay"
    NO_QUORUM = "no_quorum"
    RULED_OUT = "ruled_out"


def condition_of_waits(kinds: Collection[str]) -> PaymentCondition | None:
    """Return the condition of a request that waits for things of these kinds."""
    if not {"reconsider", "refused", "suspended"}.isdisjoint(kinds):
        return PaymentCondition.NO_QUORUM
    return PaymentCondition.ONLY_DELAY if set(kinds) == {DELAY} else None
