"""A payment's facts, as commands and devices report them."""

from __future__ import annotations

from assent._client.payment_state.database.payee_texts import texts_of
from assent._client.payment_state.database.sources import source_name
from assent._client.payment_state.duplicates import equal_elsewhere, reported_stop
from assent._client.payment_state.labels import payment_label
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.refusals import is_perhaps_paid
from assent._client.payment_state.rules.by_channel import UNDECIDED, ByChannel
from assent._client.payment_state.rules.invoices import channel_stage, preimage_of
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import HOLDING, Attempt, InvoiceStage, Payment, Status
from assent._client.payments.repeats.repeats import retry_of
from assent._client.payments.wording import (
    IN_DOUBT,
    NEEDS_INTENT,
    PAYEE_HAS_SPENT,
    PERHAPS_PAID,
    RULED_OUT,
    describe,
    explain_channel,
    explain_equal_rival,
    explain_queued,
    explain_stage,
    explain_stop,
    node_text,
    shown_txid,
)
from assent._client.signing.awaited_words import awaited_condition, awaited_text
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.records.client.payment_terms import OnChain, Outcome, PaymentCondition
from cluster.protocol.records.client.payments import PaymentKind, StopReason, StopRecord
from cluster.protocol.requests.service.payment_results import (
    AttemptInfo,
    ChannelPayment,
    InvoiceProgress,
    OutputInfo,
    PayeeTexts,
    PaymentInfo,
    PaymentResult,
)
from cluster.protocol.requests.subject import request_number
from taproot import script_to_address

__all__ = [
    "Outcome",
    "PaymentInfo",
    "PaymentResult",
    "approved_attempt",
    "known_outcome",
    "outcome_of",
    "payment_info",
    "payment_result",
]


_SENT = (Status.SIGNED, Status.BROADCAST, Status.CONFIRMED)


def outcome_of(info: PaymentInfo, *, was_broadcast: bool) -> Outcome:
    """Return a call's outcome from the payment's facts now, and from whether it was broadcast before the call."""
    status = info.status
    if status in (Status.CONFIRMED, Status.BROADCAST):
        if info.invoice is not None and info.invoice.stage is not InvoiceStage.PAID:
            return Outcome.PENDING
        return Outcome.ALREADY_PAID if was_broadcast else Outcome.PAID
    return Outcome.PENDING if status in HOLDING else Outcome.NOT_PAID


def known_outcome(info: PaymentInfo, *, was_broadcast: bool) -> Outcome | None:
    """Act as `outcome_of`, but return None for a stopped payment whose invoice was perhaps paid elsewhere."""
    outcome = outcome_of(info, was_broadcast=was_broadcast)
    return None if info.perhaps_paid and outcome is Outcome.NOT_PAID else outcome


def payment_info(ledger: Ledger, state: PaymentState, payment: Payment) -> PaymentInfo:
    """Return the facts of a payment."""
    if payment.channel is not None:
        return _channel_info(ledger, state, payment, payment.channel)
    record, status, txid = payment.record, state.status(payment), state.paying_txid(payment)
    stop = None if state.confirmations(payment) else reported_stop(state, payment)
    stage = state.stage(payment)
    reason = None if stop is None else stop.reason
    carrier = state.carrier(payment)
    unsigned, approved = state.to_request(carrier), approved_attempt(state, payment)
    request = None if unsigned is None else unsigned.request
    rival = None if stop is None else state.equal_rival(payment)
    retry = None if payment.stop is None or payment.members else _retry(ledger, payment)
    condition, explanation = _explained(state, payment, status, stop)
    return PaymentInfo(
        id=record.id.hex(),
        key=record.key or None,
        kind=record.kind,
        status=status,
        reason=StopReason.REFUNDED if stage is InvoiceStage.REFUNDED else reason,
        explanation=_with_doubt(payment, explanation),
        condition=condition,
        perhaps_paid=is_perhaps_paid(payment) or rival is not None,
        equal_elsewhere=_equal_txid(ledger, payment) if record.key and status in HOLDING else None,
        final=state.is_final(payment),
        confirmations=state.confirmations(payment),
        txid=shown_txid(txid) or None,
        summary=describe(payment, ledger.book.wallet.network),
        outputs=_outputs(ledger, payment, state.attempt(txid)),
        note=record.note,
        label=payment_label(ledger.labels, payment),
        origin=record.origin,
        device=record.device,
        front_end=record.front_end,
        created_ms=record.at_ms,
        deadline_ms=max((attempt.deadline_ms for attempt in payment.paying), default=payment.deadline_ms),
        replaces=record.replaces.hex() or None,
        attempts=tuple(_attempt_info(state, payment, attempt) for attempt in payment.attempts),
        approvals=() if approved is None else approved.verdicts,
        request_id=None if request is None else request.id.hex(),
        number=None if request is None else request_number(request.id),
        invoice=None if stage is None else _invoice_progress(payment, stage),
        batch=payment.batch_id.hex() or None,
        source=source_name(record),
        payee_texts=_shown_texts(ledger, payment, stage),
        members=len(payment.members),
        retried_by=None if retry is None else retry.hex(),
        stays_in_wallet=status in _SENT and _stays_in_wallet(ledger, state.attempt(txid)),
    )


def approved_attempt(state: PaymentState, payment: Payment) -> Attempt | None:
    """Return the attempt whose verdicts are the payment's. A replacement that was never signed approves nothing."""
    carrier = state.carrier(payment)
    if (unsigned := state.to_request(carrier)) is not None:
        return unsigned
    paying = (state.attempt(state.paying_txid(carrier)), *reversed(carrier.paying))
    signed = (a for a in paying if a is not None and (a.raw or state.graph.confirmations(a.txid)))
    return next(signed, None) or next(reversed(carrier.attempts), None)


def _stays_in_wallet(ledger: Ledger, attempt: Attempt | None) -> bool:
    return attempt is not None and 0 < len(attempt.record.outputs) == len(
        ledger.book.own_outputs(attempt.txid)
    )


def _explained(
    state: PaymentState, payment: Payment, status: Status, stop: StopRecord | None
) -> tuple[PaymentCondition | None, str]:
    if state.is_in_doubt(payment):
        return PaymentCondition.HELD, IN_DOUBT
    if stop is not None and (rival := state.equal_rival(payment)) is not None:
        return None, explain_equal_rival(rival)
    if status is Status.CANCELLING:
        return None, "it can still be mined instead of its cancellation"
    carrier = state.carrier(payment)
    if stop is not None:
        usual = explain_stop(stop)
    else:
        usual = explain_stage(payment, state.stage(payment)) or explain_queued(carrier)
    if status in (Status.WITHDRAWN, Status.FAILED) and _is_ruled_out(state, payment):
        says_no_more = stop is not None and stop.reason is StopReason.CONFLICT and not stop.detail
        return PaymentCondition.RULED_OUT, RULED_OUT if says_no_more else f"{usual}; {RULED_OUT}"
    if state.needs_intent(payment):
        return None, NEEDS_INTENT
    if status is Status.SIGNED and state.awaits_replacement(carrier):
        return None, PAYEE_HAS_SPENT
    unsigned = state.to_request(carrier)
    if unsigned is not None and unsigned.request is not None:
        return awaited_condition(unsigned.verdicts), awaited_text(unsigned.verdicts) or usual
    return None, usual


def _equal_txid(ledger: Ledger, payment: Payment) -> str | None:
    coins = payment.paying[-1].inputs if payment.paying else ()
    equal = equal_elsewhere(ledger, payment.fingerprint, payment.record.outputs, coins)
    return None if equal is None else shown_txid(equal.txid)


def _with_doubt(payment: Payment, explanation: str) -> str:
    return f"{PERHAPS_PAID}; {explanation}" if is_perhaps_paid(payment) else explanation


def _is_ruled_out(state: PaymentState, payment: Payment) -> bool:
    """Return True if only a reorganisation could let a payment be mined, and it is not final yet."""
    rivals = [state.graph.rivals(attempt.txid) for attempt in payment.paying]
    return bool(rivals) and all(rivals) and not state.is_final(payment)


def _channel_condition(channel: ByChannel, stop: StopRecord | None) -> PaymentCondition | None:
    is_waiting = stop is None and channel.progress == UNDECIDED and not channel.trouble
    return awaited_condition(channel.verdicts) if is_waiting and not channel.preimage else None


def _channel_info(ledger: Ledger, state: PaymentState, payment: Payment, channel: ByChannel) -> PaymentInfo:
    record, order, request_id = payment.record, channel.order, channel.open_request_id
    stop, payee = None if channel.preimage else payment.stop, node_text(record.outputs[0].script)
    retry = None if stop is None else _retry(ledger, payment)
    return PaymentInfo(
        id=record.id.hex(),
        key=record.key or None,
        kind=record.kind,
        status=state.status(payment),
        reason=None if stop is None else stop.reason,
        explanation=IN_DOUBT
        if state.is_in_doubt(payment)
        else _with_doubt(payment, explain_channel(channel, stop)),
        condition=PaymentCondition.HELD if state.is_in_doubt(payment) else _channel_condition(channel, stop),
        perhaps_paid=is_perhaps_paid(payment),
        final=state.is_final(payment),
        confirmations=0,
        txid=None,
        summary=describe(payment, ledger.book.wallet.network),
        outputs=(OutputInfo(payee, record.outputs[0].sats, record.outputs[0].name),),
        note=record.note,
        origin=record.origin,
        device=record.device,
        front_end=record.front_end,
        created_ms=record.at_ms,
        deadline_ms=record.deadline_ms,
        replaces=record.replaces.hex() or None,
        attempts=(),
        approvals=channel.verdicts,
        request_id=request_id.hex() or None,
        number=request_number(request_id) if request_id else None,
        invoice=_invoice_progress(payment, channel_stage(channel)),
        retried_by=None if retry is None else retry.hex(),
        source=source_name(record),
        payee_texts=_shown_texts(ledger, payment, channel_stage(channel)),
        channel=ChannelPayment(
            order.invoice, payee, order.description, order.amount_msat, order.max_fee_msat, channel.fee_msat
        ),
    )


def _shown_texts(ledger: Ledger, payment: Payment, stage: InvoiceStage | None) -> PayeeTexts | None:
    texts = texts_of(ledger.book, payment.record)
    return texts and texts.shown(is_paid=stage is InvoiceStage.PAID)


def _retry(ledger: Ledger, payment: Payment) -> bytes | None:
    return ledger.index.retry_elsewhere(payment.id) or retry_of(ledger, payment.id)


def _invoice_progress(payment: Payment, stage: InvoiceStage) -> InvoiceProgress:
    lockup = next(iter(payment.lockups), None)
    return InvoiceProgress(
        stage=stage,
        payment_hash=payment.record.reference.hex(),
        swap=None if lockup is None else lockup.swap_id,
        refund_height=None if lockup is None else lockup.timeout,
        preimage=preimage_of(payment).hex() if stage is InvoiceStage.PAID else None,
    )


def _outputs(ledger: Ledger, payment: Payment, attempt: Attempt | None) -> tuple[OutputInfo, ...]:
    is_open_ended = attempt is not None and not all(output.sats for output in payment.record.outputs)
    network, paid = (
        ledger.book.wallet.network,
        dict(attempt.record.outputs if attempt and is_open_ended else ()),
    )
    return tuple(
        OutputInfo(
            script_to_address(output.script, network), output.sats or paid.get(output.script, 0), output.name
        )
        for output in payment.record.outputs
    )


def _attempt_info(state: PaymentState, payment: Payment, attempt: Attempt) -> AttemptInfo:
    record, confirmations = attempt.record, state.graph.confirmations(attempt.txid)
    is_signed = bool(attempt.raw or confirmations)
    return AttemptInfo(
        txid=shown_txid(attempt.txid),
        role=record.role,
        leaf=record.leaf,
        fee_sats=record.fee_sats,
        rate_kvb=record.rate_kvb,
        paid_rate_kvb=attempt.paid_rate_kvb,
        signed=is_signed,
        broadcast=bool(confirmations) or (attempt.has_evidence and attempt is state.standing(payment)),
        confirmations=confirmations,
        stopped=None if attempt.stop is None else attempt.stop.reason,
        refused_by=() if is_signed else tuple(v.node for v in attempt.verdicts if v.decision == "refuse"),
    )


def payment_result(
    wallet: SyncedWallet, state: PaymentState, payment: Payment, *, was_broadcast: bool, was_signed: bool
) -> PaymentResult:
    """Return a command's result. It describes the attempt that is in a block, or else the one that stands."""
    info = payment_info(wallet.ledger, state, payment)
    if (channel := payment.channel) is not None:
        return PaymentResult(
            wallet=wallet.known.wallet.charter.name,
            state=OnChain.CONFIRMED if channel.preimage else OnChain.UNKNOWN,
            txid="",
            sent_sats=payment.record.outputs[0].sats if channel.preimage else 0,
            fee_sats=-(-(channel.fee_msat or 0) // 1000),
            verdicts=tuple(v for v in channel.verdicts if not v.approver),
            payment=info,
            outcome=outcome_of(info, was_broadcast=was_broadcast),
        )
    mined = next((a for a in payment.attempts if state.graph.confirmations(a.txid)), None)
    standing = state.standing(payment)
    attempt = mined or standing or next(reversed(payment.attempts), None)
    unconfirmed = OnChain.WAITING if standing else OnChain.UNKNOWN
    is_known = (mined or standing) and payment.record.kind is not PaymentKind.REFUND
    return PaymentResult(
        wallet=wallet.known.wallet.charter.name,
        state=OnChain.CONFIRMED if mined else unconfirmed,
        txid="" if attempt is None else shown_txid(attempt.txid),
        sent_sats=_sent_sats(wallet, payment, attempt) if attempt and is_known else 0,
        fee_sats=0 if attempt is None else attempt.record.fee_sats,
        verdicts=tuple(v for v in attempt.verdicts if not v.approver) if attempt and not was_signed else (),
        payment=info,
        outcome=outcome_of(info, was_broadcast=was_broadcast),
    )


def _sent_sats(wallet: SyncedWallet, payment: Payment, attempt: Attempt) -> int:
    if payment.batch_id and attempt.pays:
        return sum(output.sats for output in payment.record.outputs)
    own = wallet.book.own_outputs(attempt.txid)
    return sum(sats for vout, (_, sats) in enumerate(attempt.record.outputs) if vout not in own)
