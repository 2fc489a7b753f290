"""Print the result of a payment or of a dry run."""

from __future__ import annotations

from assent._client.payment_state.rules.model import Status
from assent._client.payments.commands.dry_run import Forecast, Preview, lacks_only_intent
from assent._client.payments.results.results import PaymentInfo, PaymentResult
from assent._client.payments.wording import IN_DOUBT
from assent._client.signing.events import with_codes
from assent._client.signing.verdict_words import decided
from assent.cli.common.output import Output
from assent.events import Level
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.client.payment_terms import PaymentCondition
from cluster.protocol.requests.service.payment_stages import Stage, stage_of
from policy.profile.wording import sats

__all__ = ["late_signature_text", "print_payment", "print_preview"]

_LEVELS = {Decision.APPROVE: Level.APPROVAL, Decision.REFUSE: Level.REFUSAL}


def late_signature_text(payment: PaymentInfo) -> str:
    """Say that a stopped payment can still be mined, or return "" if it cannot."""
    if not payment.can_be_mined:
        return ""
    is_signed = stage_of(payment) is Stage.STILL_PAYABLE
    why = "it was signed, so" if is_signed else "if it was signed and the coordinator withholds that,"
    return (
        f"{why} it can still be mined; a later payment that spends one of its coins rules that out at no cost, "
        f"or `assent cancel {payment.id[:12]} --on-chain` does now"
    )


def print_payment(output: Output, result: PaymentResult) -> None:
    """Print the result of `pay`, `bump`, `cancel` or `consolidate`."""
    payment, short_id = result.payment, result.payment.id[:12]
    match payment.status:
        case Status.WITHDRAWN | Status.FAILED if payment.channel is not None:
            text = f"payment {short_id} is withdrawn, and nothing was paid"
        case Status.CONFIRMED:
            text = f"{result.txid} is confirmed"
        case Status.CANCELLED:
            text = f"{result.txid} is confirmed, so payment {short_id} is cancelled"
        case Status.CANCELLING if payment.condition is PaymentCondition.HELD:
            text = f"payment {short_id} is not cancelled yet: {IN_DOUBT}"
        case Status.CANCELLING:
            text = f"{result.txid} is unconfirmed; until it confirms, payment {short_id} can still be mined"
        case Status.WITHDRAWN | Status.FAILED:
            is_signed = stage_of(payment) is Stage.STILL_PAYABLE
            stopped = "stopped after signing" if is_signed else "cancelled, not sent"
            text = f"payment {short_id} is {stopped}, and its coins are free"
            if caveat := late_signature_text(payment):
                output.talk(caveat)
        case _:
            text = (
                f"{result.txid} is unconfirmed; `assent history` shows it, and `assent bump` makes it faster"
            )
    output.give(result, text)


def print_preview(output: Output, preview: Preview) -> None:
    """Print a dry run: each node's predicted verdict on stderr, and the draft transaction's summary on stdout."""
    for forecast in preview.verdicts:
        _print_forecast(output, forecast)
    coins = f"{len(preview.coins)} coin{'s' if len(preview.coins) > 1 else ''}"
    summary = output.amounts(f"{coins}, fee {sats(preview.fee_sats)}, change {sats(preview.change_sats)}")
    output.give(preview, f"{summary}; {_outcome(preview)}")


def _outcome(preview: Preview) -> str:
    refusing = [said for said in preview.verdicts if said.decision == "refuse"]
    lacks_intent = bool(refusing) and all(map(lacks_only_intent, refusing))
    if preview.refused:
        why = " without --sign-intent or --intent FILE" if lacks_intent else ""
        return f"nothing was paid, and the nodes WOULD REFUSE it{why} ({', '.join(said.node for said in refusing)})"
    if lacks_intent:
        return "nothing was paid; the nodes miss only the intent, which a dry run does not sign"
    return f"nobody could be asked: {preview.trouble}" if preview.trouble else "nothing was paid"


def _print_forecast(output: Output, forecast: Forecast) -> None:
    if forecast.decision is None:
        reason = forecast.other_release or "it is offline, or declines dry runs"
        output.talk(f"  {forecast.node}: no answer ({reason})")
        return
    decision = Decision[forecast.decision.upper()]
    text = with_codes(decided(decision, forecast.codes), forecast.codes)
    if refusers := forecast.rejected_by:
        text += f"; {' and '.join(refusers)} refused this payee lately, so it needs their approval"
    text += _second_payment(decision, is_no_stricter=bool(forecast.room_for_another))
    output.talk(f"  {forecast.node}: {text}", _LEVELS.get(decision, Level.WARNING))


def _second_payment(decision: Decision, *, is_no_stricter: bool) -> str:
    """Return a clause that says how a node would treat the same payment made a second time, or "".

    In a dry run, a node reveals only whether its verdict on such a repeat would be stricter than `decision`.
    """
    if decision is Decision.APPROVE:
        return f"; it would {'also' if is_no_stricter else 'not'} approve a second one like it right away"
    if decision is Decision.ASK and not is_no_stricter:
        return "; it would delay or refuse a second one like it"
    return ""
