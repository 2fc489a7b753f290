"""Names the stage of a payment. The terminal, the dashboard and the phone only put it into words."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.records.client.payment_terms import (
    InvoiceStage,
    PaymentCondition,
    PaymentKind,
    Role,
    Status,
    StopReason,
)
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.wallet_results import HistoryEntry
from cluster.protocol.requests.still_needed import StillNeeded
from policy.judging.tags import OWNER_NO, awaits_chain

__all__ = ["NOBODY_PAID", "OwnRequest", "Report", "Stage", "merged_stage", "stage_of"]


class Stage(StrEnum):
    """How far a payment or a deposit has come. The page has the texts `stage.VALUE.short`, `.title` and `.lead`."""

    QUEUED = "queued"
    WAITING = "waiting"
    NOT_KEPT = "not-kept"
    HELD = "held"
    SIGNED = "signed"
    BROADCAST = "broadcast"
    CONFIRMED = "confirmed"
    MOVING = "moving"  # unconfirmed, and pays only the wallet
    FEE_ONLY = "fee-only"
    MOVED = "moved"  # into or out of a channel
    CANCELLING = "cancelling"
    CANCELLED = "cancelled"
    STILL_PAYABLE = "still-payable"  # stopped, but signed
    WITHDRAWN = "withdrawn"
    REFUSED = "refused"
    EXPIRED = "expired"
    REJECTED = "rejected"
    CONFLICT = "conflict"
    DUPLICATE = "duplicate"
    FAILED = "failed"
    PERHAPS_PAID = "perhaps-paid"
    SWAP_SENT = "swap-sent"
    SWAP_CLAIMED = "swap-claimed"
    SWAP_PAID = "swap-paid"
    SWAP_REFUND_DUE = "swap-refund-due"
    SWAP_REFUNDED = "swap-refunded"
    LN_QUEUED = "ln-queued"
    LN_SENDING = "ln-sending"
    LN_PAID = "ln-paid"
    LN_UNPROVEN = "ln-unproven"
    LN_FAILED = "ln-failed"
    INCOMING = "incoming"
    RECEIVED = "received"
    REVERTED = "reverted"
    # The others need this device's own request.
    ASKED = "asked"
    APPROVED = "approved"
    LN_APPROVED = "ln-approved"
    SIGN_AGAIN = "sign-again"
    DELAYED = "delayed"
    NO_VIEW = "no-view"
    REFUSED_HERE = "refused-here"
    RULES_REFUSE = "rules-refuse"
    BLOCKED = "blocked"
    ENDED = "ended"
    REPLACING = "replacing"
    NOT_REPLACED = "not-replaced"
    DISPUTED = "disputed"  # reported as not sent, but signed here


_NOT_SENT = frozenset({Stage.WITHDRAWN, Stage.REFUSED, Stage.EXPIRED, Stage.REJECTED, Stage.FAILED})

NOBODY_PAID = _NOT_SENT | {Stage.CONFLICT, Stage.CANCELLED, Stage.FEE_ONLY, Stage.LN_FAILED, Stage.BLOCKED}
"""The stages that say that no payee has the money. None applies while a transaction known as signed can pay one."""

_UNSIGNED = (Stage.WAITING, Stage.NOT_KEPT, Stage.LN_QUEUED)
_STOPPED_HERE = (Stage.REFUSED_HERE, Stage.RULES_REFUSE, Stage.BLOCKED, Stage.ENDED)
_STARTING = frozenset({UNPROVEN, "restart-needed"})  # such a wait is no delay of the rules
_MOVES = ("channel-open", "channel-close", "loop-out")

_ON_CHAIN = {
    Status.QUEUED: Stage.QUEUED,
    Status.AWAITING_APPROVAL: Stage.WAITING,
    Status.SIGNED: Stage.SIGNED,
    Status.BROADCAST: Stage.BROADCAST,
    Status.CONFIRMED: Stage.CONFIRMED,
    Status.CANCELLING: Stage.CANCELLING,
    Status.CANCELLED: Stage.CANCELLED,
    Status.WITHDRAWN: Stage.WITHDRAWN,
}
_BY_CHANNEL = {
    Status.QUEUED: Stage.LN_QUEUED,
    Status.AWAITING_APPROVAL: Stage.WAITING,
    Status.CONFIRMED: Stage.LN_UNPROVEN,
    Status.CANCELLING: Stage.CANCELLING,
    Status.WITHDRAWN: Stage.LN_FAILED,
    Status.FAILED: Stage.LN_FAILED,
}
_FAILURES: dict[StopReason | None, Stage] = {
    StopReason.REFUSED: Stage.REFUSED,
    StopReason.EXPIRED: Stage.EXPIRED,
    StopReason.REJECTED: Stage.REJECTED,
    StopReason.CONFLICT: Stage.CONFLICT,
    StopReason.DUPLICATE: Stage.DUPLICATE,
    StopReason.REFUNDED: Stage.SWAP_REFUNDED,
}
_SWAPS: dict[InvoiceStage | None, Stage] = {
    InvoiceStage.CLAIMED: Stage.SWAP_CLAIMED,
    InvoiceStage.PAID: Stage.SWAP_PAID,
    InvoiceStage.REFUND_DUE: Stage.SWAP_REFUND_DUE,
    InvoiceStage.REFUNDED: Stage.SWAP_REFUNDED,
}
_PROGRESS = {"sending": Stage.LN_SENDING, "paid": Stage.LN_PAID, "failed": Stage.LN_FAILED}


class _Answers(Struct, frozen=True):
    can_be_signed: bool = True
    still: StillNeeded | None = None


class OwnRequest(Struct, frozen=True):
    """The fields that decide the stage, of a signing request that this device has verified; see `RequestShown`.

    `said` is an approver's own reply. `is_asked` is True if the request waits for this device's owner.
    `payments` is None once a node has dropped the details.
    """

    id: str
    state: str
    decision: str
    expires_at_ms: int
    codes: tuple[str, ...] = ()
    said: bool | None = None
    is_asked: bool = False
    approvals: _Answers | None = None
    payment_progress: str | None = None
    payments: tuple[object, ...] | None = None
    replaces: tuple[object, ...] | None = None


class Report(Struct, frozen=True):
    """The stage that the first device's word alone gives, and the payment's fields that go with it."""

    stage: Stage
    request_id: str | None = None
    can_be_mined: bool = False


def stage_of(
    payment: PaymentInfo | None,
    entry: HistoryEntry | None = None,
    request: OwnRequest | None = None,
    now_ms: int = 0,
) -> Stage:
    """Return the stage from all that a device has: the client's payment, its history entry, and the own request."""
    report = None if entry is None else Report(_of_entry(entry))
    if payment is not None:
        stage = _of_payment(payment)
        if stage is Stage.CONFIRMED and entry is not None and entry.channel_kind in _MOVES:
            stage = Stage.MOVED
        report = Report(stage, payment.request_id, payment.can_be_mined)
    return merged_stage(report, request, now_ms)


def merged_stage(report: Report | None, request: OwnRequest | None, now_ms: int) -> Stage:
    """Return the own request's stage, until the first device reports more than this device can know."""
    if request is None:
        return Stage.ENDED if report is None else report.stage
    own = _of_request(request, now_ms)
    if report is None:
        return _of_replacement(own) if request.replaces else own
    if report.stage in _UNSIGNED:
        is_outdated = own is Stage.ENDED or report.request_id not in (None, request.id)
        return report.stage if is_outdated else own
    return Stage.DISPUTED if _contradicts(request, report) else report.stage


def _contradicts(request: OwnRequest, report: Report) -> bool:
    """Return True if this device has seen a payment signed or paid that the first device calls unsent."""
    is_signed = request.state in ("final", "may-be-signed")
    if report.stage is Stage.LN_FAILED:
        return is_signed or request.payment_progress == "paid"
    if report.stage in (Stage.FEE_ONLY, Stage.MOVING, Stage.RECEIVED):
        return is_signed and bool(request.payments)
    is_denied = report.stage in _NOT_SENT or (report.stage is Stage.CONFLICT and report.can_be_mined)
    return is_denied and is_signed and request.payments != ()


def _of_payment(payment: PaymentInfo) -> Stage:
    status = payment.status
    if payment.channel is not None and payment.invoice is not None and payment.invoice.preimage:
        return Stage.LN_PAID
    if payment.condition is PaymentCondition.NOT_KEPT:
        return Stage.NOT_KEPT
    if payment.condition is PaymentCondition.HELD and status is not Status.CANCELLING:
        return Stage.HELD
    if payment.perhaps_paid and status in (Status.WITHDRAWN, Status.FAILED, Status.CANCELLED):
        return Stage.PERHAPS_PAID
    if payment.channel is not None:
        return _BY_CHANNEL.get(status, Stage.LN_SENDING)
    if status in (Status.BROADCAST, Status.CONFIRMED):
        return _of_sent(payment)
    stage = _ON_CHAIN.get(status) or _FAILURES.get(payment.reason, Stage.FAILED)
    is_signed = any(attempt.signed for attempt in payment.attempts if attempt.role is not Role.CANCEL)
    return Stage.STILL_PAYABLE if stage in NOBODY_PAID and is_signed and payment.can_be_mined else stage


def _of_sent(payment: PaymentInfo) -> Stage:
    is_confirmed = payment.status is Status.CONFIRMED
    if payment.kind is PaymentKind.INVOICE:  # the status is that of the swap's coins
        return _SWAPS.get(payment.invoice.stage if payment.invoice else None, Stage.SWAP_SENT)
    if payment.kind is PaymentKind.REFUND:
        return Stage.RECEIVED if is_confirmed else Stage.MOVING
    if payment.stays_in_wallet:
        return Stage.FEE_ONLY if is_confirmed else Stage.MOVING
    return _ON_CHAIN[payment.status]


def _of_entry(entry: HistoryEntry) -> Stage:
    is_confirmed = entry.height is not None
    if entry.reverted:
        return Stage.REVERTED
    if is_confirmed and entry.channel_kind in _MOVES:
        return Stage.MOVED
    if entry.sats > 0:
        return Stage.RECEIVED if is_confirmed else Stage.INCOMING
    if -entry.sats == entry.fee_sats:  # it may cancel a payment, which can be mined until then
        return Stage.FEE_ONLY if is_confirmed else Stage.MOVING
    return Stage.CONFIRMED if is_confirmed else Stage.SIGNED if entry.unsent else Stage.BROADCAST


def _of_request(request: OwnRequest, now_ms: int) -> Stage:
    state = request.state
    if state == "final":
        return Stage.SIGNED
    if state == "booked":
        return Stage.LN_APPROVED
    if request.payment_progress in _PROGRESS:
        return _PROGRESS[request.payment_progress]
    is_refused = request.said is False or request.decision == "refuse"
    if request.approvals is not None and state != "may-be-signed":
        if request.approvals.still is not None and request.approvals.still.is_blocked:
            return Stage.BLOCKED if is_refused else Stage.WAITING  # whoever refused can approve after all
        if not request.approvals.can_be_signed:
            return Stage.BLOCKED
    if is_refused and request.expires_at_ms > now_ms and state in ("open", "refused"):
        is_by_owner = request.said is False or OWNER_NO in request.codes
        return Stage.REFUSED_HERE if is_by_owner else Stage.RULES_REFUSE
    return _of_open_request(request) if state in ("open", "may-be-signed") else Stage.ENDED


def _of_open_request(request: OwnRequest) -> Stage:
    if request.state == "may-be-signed" and request.decision == "ask":
        return Stage.SIGN_AGAIN
    if request.is_asked:
        return Stage.ASKED
    if request.decision != "wait":
        return Stage.APPROVED if request.said or request.decision == "approve" else Stage.WAITING
    if not _STARTING.isdisjoint(request.codes):
        return Stage.WAITING
    return Stage.NO_VIEW if awaits_chain(request.codes) else Stage.DELAYED


def _of_replacement(own: Stage) -> Stage:
    """Return the stage of a request that conflicts with a signed transaction, which stands whatever the answer."""
    if own in (Stage.SIGNED, Stage.SIGN_AGAIN):
        return own
    return Stage.NOT_REPLACED if own in _STOPPED_HERE else Stage.REPLACING
