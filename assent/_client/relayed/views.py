"""Converts the payments that the first device reports into the types that commands print."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import ValidationError, convert
from msgspec.structs import replace

from assent._client.payment_state.payee_texts import PayeeTexts
from assent._client.payments.results.results import Outcome, PaymentInfo, PaymentResult
from assent._client.signing.verdicts import NodeVerdict
from cluster.errors import PeerError, one_line
from cluster.io.walletdb.states import OnChain
from cluster.protocol.messages.tails import HAS_PAYEE_TEXTS, PAID_RATE
from cluster.protocol.requests.invoice_payloads import GetPayeeTexts, PayeeTextsShown
from cluster.protocol.requests.payment_tails import condition_of, is_perhaps_paid
from cluster.protocol.requests.phone_requests import Result, expect
from cluster.protocol.requests.wallet_payloads import PaymentShown, Standing, VerdictShown

__all__ = ["fetch_texts", "info_of", "result_of"]


def fetch_texts(
    shown: PaymentShown, wallet: str, call: Callable[[GetPayeeTexts], Result]
) -> PayeeTexts | None:
    """Ask the first device what an LNURL's server sent with a payment's invoice, if it has anything."""
    if not HAS_PAYEE_TEXTS.get(shown):
        return None
    texts = expect(call(GetPayeeTexts(wallet, shown.id)), PayeeTextsShown)
    return PayeeTexts(one_line(texts.description), one_line(texts.message), one_line(texts.url))


def info_of(shown: PaymentShown, texts: PayeeTexts | None = None) -> PaymentInfo:
    """Return a payment that the first device reported, with the texts that commands print unquoted escaped."""
    escaped = replace(
        shown.with_json_stage(),
        explanation=one_line(shown.explanation),
        summary=one_line(shown.summary),
        device=one_line(shown.device),
        attempts=tuple(replace(attempt, leaf=one_line(attempt.leaf)) for attempt in shown.attempts),
        approvals=_escaped(shown.approvals),
    )
    info = _converted(escaped, PaymentInfo)
    attempts = tuple(
        replace(attempt, paid_rate_kvb=PAID_RATE.get(sent))
        for attempt, sent in zip(info.attempts, shown.attempts, strict=True)
    )
    return replace(
        info,
        attempts=attempts,
        condition=condition_of(shown),
        perhaps_paid=is_perhaps_paid(shown),
        payee_texts=texts,
    )


def result_of(wallet: str, standing: Standing, outcome: Outcome, texts: PayeeTexts | None) -> PaymentResult:
    """Return the result of a command from the first device's last report."""
    return PaymentResult(
        wallet=wallet,
        state=_converted(standing.state, OnChain),
        txid=standing.txid,
        sent_sats=standing.sent_sats,
        fee_sats=standing.fee_sats,
        verdicts=_converted(_escaped(standing.verdicts), tuple[NodeVerdict, ...]),
        payment=info_of(standing.payment, texts),
        outcome=outcome,
    )


def _escaped(verdicts: tuple[VerdictShown, ...]) -> tuple[VerdictShown, ...]:
    return tuple(replace(said, node=one_line(said.node), reach=one_line(said.reach)) for said in verdicts)


def _converted[T](value: object, kind: type[T]) -> T:
    try:
        return convert(value, kind, from_attributes=True)
    except ValidationError:
        raise PeerError(
            "the first device reports a payment that this release cannot read; upgrade Assent here",
            code="upgrade-needed",
        ) from None
