"""Compares payments with what was last reported of them, and logs the differences."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec import Struct, msgpack
from msgspec.structs import replace

from assent._client.payment_state.database.sources import source_name
from assent._client.payment_state.duplicates import reported_stop
from assent._client.payment_state.events.event_log import Change, EventApproval, EventPayment, EventType
from assent._client.payment_state.refusals import is_perhaps_paid
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import InvoiceStage, Payment, Status
from assent._client.signing.awaited_words import has_judged
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import StopReason
from cluster.protocol.requests.service.payment_results import NodeVerdict

__all__ = ["PaymentUpdate", "payment_updates", "store_updates"]

_PAGE = 500

_UNSIGNED = (Status.QUEUED, Status.AWAITING_APPROVAL)


class _Facts(Struct, frozen=True, array_like=True):
    """All that a payment's events depend on. It is cheap to build, and its encoding is compared as bytes."""

    status: Status
    stop: StopReason | None
    is_final: bool
    txid: bytes
    request_id: bytes
    verdicts: tuple[NodeVerdict, ...]


class PaymentUpdate(NamedTuple):
    """A payment's new row of `reported_payment`, and its events. `answers` are those of the last `payment.approval`."""

    id: bytes
    facts: bytes
    answers: bytes
    is_final: bool
    changes: Sequence[Change]
    is_first_report: bool


def payment_updates(
    book: WalletDb, state: PaymentState, payments: Iterable[Payment], *, trusts_chain: bool
) -> Iterator[PaymentUpdate]:
    """Yield an update for each payment that differs from its last report.

    Without `trusts_chain`, leave out the changes that a rescan or a backend that is behind could have caused.
    """
    listed = list(payments)
    for start in range(0, len(listed), _PAGE):
        page = listed[start : start + _PAGE]
        reported = _reported(book, page)
        for payment in page:
            now = _facts(state, payment)
            encoded, answers = reported.get(payment.id, (b"", b""))
            if msgpack.encode(now) == encoded:
                continue
            before = msgpack.decode(encoded, type=_Facts) if encoded else None
            if trusts_chain or _is_off_chain(payment, before, now):
                yield _update(state, payment, before, now, answers)


def store_updates(book: WalletDb, updates: Sequence[PaymentUpdate]) -> None:
    """Mark payments as reported, and their members as due. Call this in the transaction that logs their events."""
    with book.writing() as db:
        db.executemany("REPLACE INTO reported_payment VALUES (?, ?, ?, ?)", (row[:4] for row in updates))
        members = "INSERT OR IGNORE INTO unreported_payment SELECT member FROM batch_member WHERE batch = ?"
        db.executemany(members, (row[:1] for row in updates))


def _reported(book: WalletDb, payments: Sequence[Payment]) -> dict[bytes, tuple[bytes, bytes]]:
    query = f"SELECT id, facts, answers FROM reported_payment WHERE id IN ({','.join('?' * len(payments))})"  # noqa: S608
    return {row[0]: (row[1], row[2]) for row in book.rows(query, *(payment.id for payment in payments))}


def _facts(state: PaymentState, payment: Payment) -> _Facts:
    if (channel := payment.channel) is not None:
        stop = None if payment.stop is None else payment.stop.reason
        status, is_final = state.status(payment), state.is_final(payment)
        return _Facts(status, stop, is_final, b"", channel.open_request_id, channel.verdicts)
    newest = payment.attempts[-1] if payment.attempts and not payment.batch_id else None
    reason = None if (reported := reported_stop(state, payment)) is None else reported.reason
    if payment.batch_id and reason is StopReason.DUPLICATE and state.confirmations(payment):
        reason = None  # its earlier batch was mined instead of the later one, and it was never stopped itself
    return _Facts(
        state.status(payment),
        reason,
        state.is_final(payment),
        payment.paying[0].txid if len(payment.paying) == 1 else state.paying_txid(payment),
        b"" if newest is None or newest.request is None else newest.request.id,
        () if newest is None else newest.verdicts,
    )


def _is_off_chain(payment: Payment, before: _Facts | None, now: _Facts) -> bool:
    """Return True if a payment has no transaction, or has been waiting for its first signature."""
    if not payment.attempts:
        return True
    is_unsigned = not any(attempt.raw for attempt in payment.attempts)
    was_unsigned = before is None or before.status in _UNSIGNED
    return is_unsigned and was_unsigned and now.status is Status.AWAITING_APPROVAL


def _update(
    state: PaymentState, payment: Payment, before: _Facts | None, now: _Facts, answers: bytes
) -> PaymentUpdate:
    shown = _shown(state, payment, now)
    changes = [Change(kind, shown) for kind in _status_events(before, now)]
    approval = _approval(now.verdicts, is_open=shown.request_id is not None)
    given = _answers(payment, approval, shown.request_id)
    has_ended = payment.channel is not None and before is not None and before.is_final
    # A restart forgets verdicts until the nodes repeat them, so only an answer that is new makes an event.
    if not has_ended and not given <= set(msgpack.decode(answers) if answers else ()):
        changes.append(Change(EventType.PAYMENT_APPROVAL, replace(shown, approval=approval)))
        answers = msgpack.encode(sorted(given))
    if now.is_final and (before is None or not before.is_final or before.status is not now.status):
        changes.append(Change(EventType.PAYMENT_FINAL, shown))
    if payment.members:  # a batch's approvals are reported once, and all else for each of its members
        changes = [change for change in changes if change.type is EventType.PAYMENT_APPROVAL]
    return PaymentUpdate(payment.id, msgpack.encode(now), answers, now.is_final, changes, before is None)


def _status_events(before: _Facts | None, now: _Facts) -> Iterator[EventType]:
    is_new = before is None or before.status is not now.status
    if (
        before is None
        or is_new
        or (before.txid, before.stop) != (now.txid, now.stop)
        or before.is_final > now.is_final
    ):
        yield EventType(f"payment.{now.status}")
    if is_new and now.status is Status.CONFIRMED and now.stop is not None:
        yield EventType.PAYMENT_PAID_AFTER_STOP


def _shown(state: PaymentState, payment: Payment, facts: _Facts) -> EventPayment:
    if (channel := payment.channel) is not None:
        return EventPayment(
            id=payment.id.hex(),
            key=payment.record.key or None,
            status=facts.status,
            reason=None if channel.preimage else facts.stop,
            final=facts.is_final,
            txid=None,
            sats=payment.record.outputs[0].sats,
            batch=None,
            request_id=facts.request_id.hex() or None,
            preimage=channel.preimage.hex() or None,
            fee_msat=channel.fee_msat,
            perhaps_paid=is_perhaps_paid(payment),
            source=source_name(payment.record),
        )
    reason = None if state.confirmations(payment) else facts.stop
    unsigned = state.to_request(state.carrier(payment))
    attempt = None if payment.batch_id else state.attempt(facts.txid)
    paid = dict(() if attempt is None else attempt.record.outputs)
    return EventPayment(
        id=payment.id.hex(),
        key=payment.record.key or None,
        status=facts.status,
        reason=StopReason.REFUNDED if state.stage(payment) is InvoiceStage.REFUNDED else reason,
        final=facts.is_final,
        txid=facts.txid[::-1].hex() or None,
        sats=sum(output.sats or paid.get(output.script, 0) for output in payment.record.outputs),
        batch=(payment.id if payment.members else payment.batch_id).hex() or None,
        request_id=None if unsigned is None or unsigned.request is None else unsigned.request.id.hex(),
        perhaps_paid=is_perhaps_paid(payment) or bool(payment.stop and state.equal_rival(payment)),
        source=source_name(payment.record),
    )


def _approval(verdicts: Sequence[NodeVerdict], *, is_open: bool) -> EventApproval:
    def names(decision: str) -> tuple[str, ...]:
        return tuple(v.node for v in verdicts if v.decision == decision and has_judged(v.codes))

    asked, delaying = (names("ask"), names("wait")) if is_open else ((), ())
    return EventApproval(names("approve"), names("refuse"), asked, delaying)


def _answers(payment: Payment, approval: EventApproval, request_id: str | None) -> set[str]:
    """Return a text for each answer. A new transaction needs new answers, and a new request asks people again."""
    attempt = payment.attempts[-1].number if payment.attempts else 0
    return {
        *(f"{attempt} approved {name}" for name in approval.approved),
        *(f"{attempt} refused {name}" for name in approval.refused),
        *(f"{request_id} asked {name}" for name in approval.asked),
        *(f"{request_id} delaying {name}" for name in approval.delaying),
    }
