"""What a person is told of an event, in plain sentences.

A payment's note, names and key are left out: whoever requests a payment chooses them, and a notification must not
lend them credibility. `assent approve` shows what the node itself has checked.
"""

from __future__ import annotations

from typing import NamedTuple

from assent._client.payment_state.events.event_log import EventPayment, EventType, WalletEvent
from assent._client.signing.awaited_words import awaited_condition, awaited_line, awaited_text
from assent.service.delivery.event_body import event_body
from assent.service.late_deposits import late_deposit_advice
from cluster.errors import one_line
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.records.client.payments import Role
from cluster.protocol.requests.service.payment_results import NodeVerdict
from cluster.protocol.wallets.leaf_locks import day
from policy.judging.tags import APPROVER_CODES, needs_owner

__all__ = [
    "Asking",
    "Notice",
    "asked_in",
    "event_notice",
    "late_deposit_notice",
    "request_notice",
    "still_asking",
]

_SUBJECTS = {Role.PAY: "", Role.BUMP: "a higher fee for ", Role.CANCEL: "the cancellation of "}

_HAPPENED = {
    EventType.PAYMENT_AWAITING_APPROVAL: "awaits approval",
    EventType.PAYMENT_APPROVAL: "has a new answer to its request",
    EventType.PAYMENT_CANCELLING: "is being cancelled",
    EventType.PAYMENT_FAILED: "has failed",
    EventType.PAYMENT_PAID_AFTER_STOP: "was mined although it had been stopped",
    EventType.DEPOSIT_REVERTED: "was reverted by a reorganisation",
    EventType.LOOP_OUT_FAILED: "has failed, and nothing was paid",
    EventType.LOOP_OUT_LOST: "was paid, and brought no coins",
}


class Notice(NamedTuple):
    """An event and its text. `needs_reply` marks a request for approval."""

    event: WalletEvent
    text: str
    needs_reply: bool

    @property
    def is_urgent(self) -> bool:
        """True if somebody must act."""
        return self.needs_reply

    def body(self) -> bytes:
        """Return the event and its text as JSON."""
        return event_body(self.event, text=self.text)


class Asking(NamedTuple):
    """An open request with its latest verdicts: that of a transaction, or of a payment through channels."""

    request_id: bytes
    expires_ms: int
    verdicts: tuple[NodeVerdict, ...]
    role: Role = Role.PAY
    leaf: str = ""


def asked_in(event: WalletEvent) -> tuple[str, ...]:
    """Return the nodes that waited for a person's reply according to an event."""
    approval = None if event.payment is None else event.payment.approval
    return () if approval is None else approval.asked


def still_asking(event: WalletEvent, asking: Asking) -> list[NodeVerdict]:
    """Return the nodes that wait for a person now. After a restart, one that asked may have no verdict for a time."""
    return [
        verdict
        for verdict in asking.verdicts
        if (verdict.decision == "ask" and UNPROVEN not in verdict.codes)
        or (verdict.decision is None and verdict.node in asked_in(event))
    ]


def request_notice(event: WalletEvent, asking: Asking, *, amounts: bool) -> Notice:
    """Say that a request needs a reply, from whom, and what to type."""
    payment, verdicts = event.payment, still_asking(event, asking)
    assert payment is not None
    assert payment.request_id is not None
    by_owner = [v.node for v in verdicts if needs_owner(v.codes)]
    by_approvers = [v.node for v in verdicts if APPROVER_CODES & set(v.codes)]
    groups = {"the owner of": by_owner, "the approvers in the policy of": by_approvers}
    asked = "; ".join(f"{who} {', '.join(nodes)}" for who, nodes in groups.items() if nodes)
    awaited = awaited_text(asking.verdicts)
    whom = awaited_line(awaited, awaited_condition(asking.verdicts)) if awaited else f"asked: {asked}"
    whom = whom[0].upper() + whom[1:]
    subject = _SUBJECTS[asking.role] + _named(payment, amounts=amounts)
    text = f"{subject} needs a reply. {whom}. To review it, run: assent approve {payment.request_id[:16]}"
    return Notice(event, _in_wallet(event, text), needs_reply=True)


def event_notice(event: WalletEvent, *, amounts: bool) -> Notice:
    """Say what has happened to a payment, a deposit, an invoice or a recovery leaf."""
    happened = _HAPPENED.get(event.type, f"is {event.type.partition('.')[2]}")
    if (payment := event.payment) is not None:
        reason = "" if payment.reason is None else f" ({payment.reason})"
        others = (
            "" if payment.batch in (None, payment.id) else " The same may be true of the rest of its batch."
        )
        text = f"{_named(payment, amounts=amounts)} {happened}{reason}.{others} See: assent payments {payment.id[:12]}"
    elif (invoice := event.invoice or event.cancelled_invoice) is not None:
        amount = _amount(invoice.amount_msat // 1000, amounts)
        text = f"an invoice{amount} {happened}. See: assent invoice status {invoice.payment_hash[:12]}"
    elif (loop := event.loop_out) is not None:
        amount = _amount(loop.amount_sats, amounts)
        text = f"a loop out{amount} {happened}. See: assent channel loop-outs {loop.id[:12]}"
    elif (forward := event.forward) is not None:
        text = f"a forward{_amount(forward.sent_msat // 1000, amounts)} {happened}. See: assent history"
    elif (leaf := event.leaf) is not None:
        is_open = event.type is EventType.LEAF_OPEN
        coins = f"coins{_amount(leaf.open_sats if is_open else leaf.sats, amounts)}"
        when = f"is open for {coins}" if is_open else f"opens for {coins}, from about {day(leaf.opens_time)}"
        text = f"recovery leaf {leaf.leaf} {when}; {leaf.cure(event.wallet)}"
    else:
        assert event.deposit is not None
        text = f"a deposit{_amount(event.deposit.sats, amounts)} {happened}. See: assent history"
    return Notice(event, _in_wallet(event, text), needs_reply=False)


def late_deposit_notice(event: WalletEvent, *, amounts: bool) -> Notice:
    """Say that a moved wallet has received a deposit, and what to do."""
    assert event.deposit is not None
    text = f"a deposit{_amount(event.deposit.sats, amounts)} went to this moved wallet"
    return Notice(event, _in_wallet(event, f"{text}; {late_deposit_advice(event.wallet)}"), needs_reply=False)


def _named(payment: EventPayment, *, amounts: bool) -> str:
    kind = "batch" if payment.batch == payment.id else "payment"
    return f"{kind} {payment.id[:12]}{_amount(payment.sats, amounts)}"


def _amount(sats: int, is_shown: bool) -> str:
    return f" of {sats:,} sat" if is_shown else ""


def _in_wallet(event: WalletEvent, text: str) -> str:
    return one_line(f"Wallet {event.wallet}: {text}")
