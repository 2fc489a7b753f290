"""Decides what the state store must confirm before a device or the dashboard gets an answer."""

from __future__ import annotations

from concurrent.futures import Future

from msgspec.structs import replace

from assent._client.keeping import NotKept
from assent._client.payments.results.confirming import unconfirmed
from assent._client.store_gate import NOT_PAID, StoreGate
from cluster.protocol.records.client.payment_terms import PaymentCondition, Status
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.alarm_payloads import GetNodeAlarms
from cluster.protocol.requests.service.books_payloads import BooksPart, GetBooks
from cluster.protocol.requests.service.channel_payloads import GetChannels
from cluster.protocol.requests.service.invoice_payloads import ChannelPaymentShown, OwnInvoiceShown
from cluster.protocol.requests.service.list_payloads import ListWish
from cluster.protocol.requests.service.payment_results import PaymentInfo, PaymentResult
from cluster.protocol.requests.service.phone_requests import Result, Wish

__all__ = ["held_answer"]

_NeverWaiting = payloads.GetPrice | payloads.QuoteFees | ListWish | GetNodeAlarms | GetChannels
"""The requests whose answers acknowledge nothing. Any other waits, also one that is added later."""

_CANCELLATION_OBSTACLES = frozenset(
    {
        "backend-unreachable",
        "cancel-whole-batch",
        "coin-unavailable",
        "dependent-payment",
        "funding-not-replaceable",
        "intent-needed",
        "invalid-fee-rate",
        "not-own-payment",
        "reads-only",
        "refund-not-replaceable",
        "replacement-fee-too-low",
    }
)
"""The errors that tell an owner how else to cancel a payment, and do not say that it has ended."""

_UNCONFIRMED = "the state store does not answer, so this status is not confirmed"


def held_answer(gate: StoreGate, wish: Wish, result: Result) -> tuple[Result, Future[None] | None]:
    """Return the answer to send, and the confirmation that must come first, if any."""
    if not gate.is_on:
        return result, None
    if isinstance(result, payloads.Failed) and result.kind == NotKept.__name__:
        raise NotKept(result.text, code=result.code)  # a device takes a signed error as final
    if isinstance(wish, _NeverWaiting) or _advances_cancellation(wish, result):
        return result, None
    if isinstance(result, payloads.Drafted) and result.payment is None:
        return result, None  # nothing is stored yet, and a dashboard may get the store's keys only to confirm
    if isinstance(result, payloads.Overview | payloads.PaymentList):
        # People pick the payment to cancel from these lists, so those cannot depend on the store.
        if _is_confirmed_soon(gate):
            return result, None
        if isinstance(result, payloads.Overview):
            result = replace(result, earlier=tuple(map(_unconfirmed, result.earlier)))
        return replace(result, payments=tuple(map(_unconfirmed, result.payments))), None
    if isinstance(result, BooksPart) and isinstance(wish, GetBooks) and not wish.needs_store:
        return replace(result, is_unconfirmed=not _is_confirmed_soon(gate)), None
    return result, gate.kept(fresh=_needs_fresh_answer(result))


def _is_confirmed_soon(gate: StoreGate) -> bool:
    """Return False if the store is silent. Raise NotKept if it has another writer."""
    if gate.is_kept_soon(fresh=True):
        return True
    gate.check_writer()
    return False


def _advances_cancellation(wish: Wish, result: Result) -> bool:
    """Return True for the answers that a device needs to confirm and approve a cancellation."""
    if isinstance(result, payloads.Failed) and isinstance(wish, payloads.DraftCancel):
        is_stopped = result.payment is not None and result.payment.status in NOT_PAID
        return result.code in _CANCELLATION_OBSTACLES and not is_stopped
    if isinstance(result, payloads.Drafted) and isinstance(wish, payloads.DraftCancel):
        return bool(result.psbt) or (result.payment is not None and result.payment.status not in NOT_PAID)
    if isinstance(result, payloads.Standing):
        return result.result.payment.status is Status.CANCELLING
    return isinstance(result, payloads.Accepted) and result.payment.status is Status.CANCELLING


def _needs_fresh_answer(result: Result) -> bool:
    """Return False if an answer stays true whatever another writer has done since."""
    match result:
        case (
            payloads.Accepted(payment)
            | payloads.Standing(PaymentResult(payment=payment))
            | ChannelPaymentShown(payment)
        ):
            return payment.status in NOT_PAID
        case OwnInvoiceShown():
            return result.status not in ("open", "paid")
    return not isinstance(result, payloads.Token | payloads.AddressTaken)


def _unconfirmed(payment: PaymentInfo) -> PaymentInfo:
    if payment.status in ("queued", "awaiting_approval"):
        return replace(
            payment, explanation=_UNCONFIRMED, condition=PaymentCondition.NOT_KEPT, perhaps_paid=False
        )
    return unconfirmed(payment)
