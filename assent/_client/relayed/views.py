"""Converts the payments that the first device reports into the types that commands print."""

from __future__ import annotations

from msgspec import ValidationError, convert
from msgspec.structs import replace

from assent._client.payment_state.payee_texts import PayeeTexts
from assent._client.payments.results.results import Outcome, PaymentInfo, PaymentResult
from assent._client.signing.verdicts import NodeVerdict
from cluster.errors import PeerError, one_line
from cluster.io.walletdb.states import OnChain
from cluster.protocol.requests.wallet_payloads import PaymentShown, Standing, VerdictShown

__all__ = ["info_of", "result_of"]


def info_of(shown: PaymentShown) -> PaymentInfo:
    """Return a payment that the first device reported, with the texts that commands print unquoted escaped."""
    escaped = replace(
        shown.with_json_stage(),
        explanation=one_line(shown.explanation),
        summary=one_line(shown.summary),
        device=one_line(shown.device),
        attempts=tuple(replace(attempt, leaf=one_line(attempt.leaf)) for attempt in shown.attempts),
        approvals=_escaped(shown.approvals),
    )
    return replace(_converted(escaped, PaymentInfo), payee_texts=_payee_texts(shown))


def result_of(wallet: str, standing: Standing, outcome: Outcome) -> PaymentResult:
    """Return the result of a command from the first device's last report."""
    return PaymentResult(
        wallet=wallet,
        state=_converted(standing.state, OnChain),
        txid=standing.txid,
        sent_sats=standing.sent_sats,
        fee_sats=standing.fee_sats,
        verdicts=_converted(_escaped(standing.verdicts), tuple[NodeVerdict, ...]),
        payment=info_of(standing.payment),
        outcome=outcome,
    )


def _payee_texts(shown: PaymentShown) -> PayeeTexts | None:
    if (texts := shown.payee_texts) is None:
        return None
    escaped = PayeeTexts(one_line(texts.description), one_line(texts.message), one_line(texts.url))
    return escaped.shown(is_paid=shown.invoice is not None and bool(shown.invoice.preimage))


def _escaped(verdicts: tuple[VerdictShown, ...]) -> tuple[VerdictShown, ...]:
    return tuple(replace(said, node=one_line(said.node), reach=one_line(said.reach)) for said in verdicts)


def _converted[T](value: object, kind: type[T]) -> T:
    try:
        return convert(value, kind, from_attributes=True)
    except ValidationError:
        raise PeerError("the first device reports an invalid payment", code="malformed-reply") from None
