"""The errors that tell a caller that a payment is already paid, or that it has been stopped."""

from __future__ import annotations

from assent._client.payment_state.refusals import is_perhaps_paid
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import InvoiceStage, Payment
from assent._client.payments.wording import (
    PERHAPS_PAID,
    explain_equal_rival,
    explain_stage,
    explain_stop,
    shown_txid,
)
from cluster.admin.dates import local_date
from cluster.errors import AlreadyPaid, ChainError, ClusterError, NoQuorum, PeerError, Refused, UsageError
from cluster.protocol.records.client.payments import StopReason, StopRecord
from policy.profile.wording import shown

__all__ = [
    "bump_lowers_amount",
    "already_paid",
    "channel_failure",
    "check_no_equal_rival",
    "frozen_coin_advice",
    "in_other_wallet",
    "key_reused",
    "paired_by_link",
    "perhaps_paid",
    "refused_before",
    "stop_error",
    "trouble_error",
]


def already_paid(state: PaymentState, payment: Payment, advice: str, *, lead: str = "") -> ClusterError:
    """Return the error for an instruction that came after its payment was made. It names the date and the txid.

    That is AlreadyPaid, except for an invoice whose lockup is confirmed but whose preimage is not known.
    """
    if (stage := state.stage(payment)) not in (None, InvoiceStage.PAID):
        return Refused(
            f"{lead}the lockup of payment {payment.short_id} is confirmed, and {explain_stage(payment, stage)}; "
            f"{advice}",
            code="invoice-already-funded",
        )
    how = "through a channel" if payment.channel else f"in {shown_txid(state.paying_txid(payment))}"
    return AlreadyPaid(
        f"{lead}this was already paid, by payment {payment.short_id} of {local_date(payment.record.at_ms)}, {how}; "
        f"{advice}"
    )


def key_reused(payment: Payment, wallet: str = "") -> UsageError:
    """Return the error for an order that has the key of `payment`, but pays something else."""
    where = f" of wallet {wallet}" if wallet else ""
    return UsageError(
        f"the key {shown(payment.record.key, 128)} belongs to payment {payment.short_id}{where}, which has other "
        "payees or amounts; if this is another bill, give it its own key",
        code="key-reused",
    )


def in_other_wallet() -> UsageError:
    """Return the error for a token that is limited to one wallet, and names a payment of another."""
    return UsageError(
        "that key belongs to a payment of a wallet that this token cannot see; it may be paid, so ask the owner",
        code="key-reused",
    )


def frozen_coin_advice(*, is_link: bool) -> str:
    """Return how to pay a bill whose retry would have to spend a coin that the policies freeze."""
    what = "the link's address and amount, without its invoice, " if is_link else ""
    return f"a retry needs the same frozen coin; pay {what}from others with --again or a new --key, not --replaces"


def stop_error(stop: StopRecord, consequence: str) -> ClusterError:
    """Return the error for a stopped payment or attempt. `consequence` says what that means for the payees."""
    text = f"{explain_stop(stop)}; {consequence}"
    match stop.reason:
        case StopReason.WITHDRAW | StopReason.CANCEL:
            return Refused(text, code="payment-withdrawn")
        case StopReason.REFUSED:
            return Refused(text, code="refused-by-nodes")
        case StopReason.EXPIRED:
            return NoQuorum(text, code="request-expired")
        case StopReason.REJECTED:
            return ChainError(text, code="transaction-rejected")
        case StopReason.CONFLICT | StopReason.DUPLICATE:
            return ChainError(text, code="payment-conflict")
        case StopReason.REFUNDED:
            return PeerError(text, code="swap-refunded")


def paired_by_link(payment: str, named: str) -> ClusterError:
    """Return the error for an invoice or a payee that was only `named` in the link of a `payment`."""
    error = Refused(
        f"{payment} is for a link that also named this {named}, but anybody can write such a link; "
        "nothing was paid now, so ask the payee whether that payment was to them",
        code="named-in-paid-link",
    )
    error.facts = {"outcome": None}
    return error


def perhaps_paid(refusal: str) -> ClusterError:
    """Return the error for an invoice that nodes refuse to pay twice. It has no outcome."""
    error = Refused(f"{refusal}; {PERHAPS_PAID}", code="perhaps-paid")
    error.facts = {"outcome": None}
    return error


def check_no_equal_rival(state: PaymentState, payment: Payment) -> None:
    """Raise Refused, without an outcome, if an equal transaction from elsewhere was mined in a payment's place."""
    if (rival := state.equal_rival(payment)) is not None:
        error = Refused(explain_equal_rival(rival), code="perhaps-paid")
        error.facts = {"outcome": None}
        raise error


def refused_before(refused: Payment, obstacle: str) -> ClusterError:
    """Return the error for a bill that cannot go the way of its `refused` payment now, and must not go another."""
    return Refused(
        f"{obstacle}; payment {refused.short_id} of this bill was refused or given up, so no other way is tried",
        code="refused-before",
    )


def channel_failure(payment: Payment) -> ClusterError:
    """Return the error for a payment through channels that can no longer succeed."""
    stop, result = payment.stop, None if payment.channel is None else payment.channel.result
    if stop is not None and is_perhaps_paid(payment):
        return perhaps_paid(explain_stop(stop))
    if stop is not None and stop.reason is not StopReason.REJECTED:
        return stop_error(stop, "nothing was paid")
    text = "it has failed" if stop is None else explain_stop(stop)
    return trouble_error("" if result is None else result.code, f"{text}; nothing was paid")


def trouble_error(tag: str, text: str) -> ClusterError:
    """Return the error for a host's reason why channels cannot pay an invoice."""
    match tag:
        case "payment-no-channel" | "payment-no-capacity":
            return Refused(text, code="channel-capacity")
        case "payment-no-route" | "payment-too-slow" | "payment-timeout":
            return PeerError(text, code="no-route")
        case "payment-fee-cap":
            return Refused(text, code="routing-fee-too-high")
        case "payment-peer-away":
            return PeerError(text, code="channel-peer-failed")
        case "payment-rejected":
            return PeerError(text, code="invoice-rejected")
        case "members-asleep":
            return NoQuorum(text, code="channel-members-asleep")
        case _:
            return Refused(text, code="channel-refused")


def bump_lowers_amount(short_id: str) -> UsageError:
    """Return the error for a bump that would take its fee from the payee, although nobody has asked for that."""
    return UsageError(
        f"payment {short_id} sends all funds, so a higher fee would lower what its payee gets",
        code="bump-lowers-amount",
    )
