"""The rules for our payments: `pay`, `ended`, and which HTLCs count against what the members approved."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from msgspec.structs import replace

from lightning.group import Group
from lightning.log import forwarding
from lightning.log.certificates import check_payment_verdicts
from lightning.log.state import (
    MAX_AHEAD,
    MAX_ENTERED,
    MAX_PARTS,
    MAX_PAYMENTS,
    Add,
    ForwardStage,
    Part,
    Paying,
    Payment,
    State,
)
from lightning.log.steps import End, Pay
from lightning.log.tags import Tag
from lightning.preimages import hash_of
from lightning.terms import Htlc
from lightning.values import Refusal

_MARK_BYTES = 8


def pay(group: Group, state: State, step: Pay) -> State:
    """Return the state with a new payment, or with the approval of one that has kept its place."""
    payment, held = step.payment, state.paying(step.payment.id)
    if held is None:
        state = _enter(state, payment)
    elif held.payment != payment or held.is_approved or not step.verdicts:
        raise Refusal(Tag.ONCE, f"payment {_name(payment.id)} is already in the log")
    if not step.verdicts:
        return state
    check_payment_verdicts(group, payment, step.verdicts)
    check_one_of_hash(state, payment)
    approved = Paying(payment, is_approved=True)
    return (
        replace(state, payments=(*state.payments[:-1], approved)) if held is None else _with(state, approved)
    )


def has_entered(state: State, payment: Payment) -> bool:
    """Return True if the payment has been in the log. The state knows that only up to its `last_height`."""
    # A match across two marks is as unlikely as a collision, and only refuses a payment.
    mark = payment.id[:_MARK_BYTES]
    return any(height == payment.last_height and mark in marks for height, marks in state.entered)


def check_new(state: State, payment: Payment) -> None:
    """Raise Refusal if the payment may have been in the log, since its verdicts would then serve twice."""
    if _beneath(state) > payment.last_height:
        reason = (
            f"payment {_name(payment.id)} could enter the log only up to its height {payment.last_height}"
        )
        raise Refusal(Tag.LOG_VERDICTS, reason)
    if has_entered(state, payment):
        raise Refusal(Tag.ONCE, f"payment {_name(payment.id)} has ended")


def check_one_of_hash(state: State, payment: Payment) -> None:
    """Raise Refusal for a second approved payment of one hash. The first one's preimage would take its HTLCs."""
    if payment.payment_hash in [held.payment.payment_hash for held in state.payments if held.is_approved]:
        raise Refusal(Tag.ONCE, "another payment of this invoice is in progress")


def free_places(state: State) -> int:
    """Return how many more payments may enter. Places come free as payments end, and as the log's height grows."""
    remembered = sum(len(marks) for _, marks in state.entered) // _MARK_BYTES
    return min(MAX_PAYMENTS - len(state.payments), MAX_ENTERED - remembered)


def without_old_marks(state: State) -> State:
    """Forget the payments that can no longer enter in the entry that has begun."""
    if not state.entered or state.entered[0][0] >= _beneath(state):
        return state
    return replace(state, entered=tuple(marks for marks in state.entered if marks[0] >= _beneath(state)))


def end(state: State, step: End) -> State:
    """Return the state without a payment. The step is the proof of its result, so it must repeat the state's."""
    held = state.paying(step.payment.id)
    if held is None:
        raise Refusal(Tag.PAYMENT_ENDED, f"payment {_name(step.payment.id)} is not in the log")
    check_result(held, step)
    return replace(state, payments=tuple([other for other in state.payments if other is not held]))


def check_result(held: Paying, step: End) -> None:
    """Raise Refusal unless the payment's result can no longer change, and the step states it."""
    if held.parts:
        raise Refusal(Tag.PAYMENT_ENDED, f"payment {_name(held.payment.id)} still has an open HTLC")
    if step != End(held.payment, held.sent_msat, held.preimage):
        raise Refusal(Tag.PAYMENT_ENDED, f"this is not the result of payment {_name(held.payment.id)}")


def with_adds(state: State, channel_id: bytes, adds: Iterable[Add]) -> State:
    """Return the state in which each new HTLC of ours is an open part of its payment."""
    payments = {held.payment.id: held for held in state.payments}
    for add in adds:
        held, htlc = payments.get(add.payment or b""), add.htlc
        if held is None:
            raise Refusal(Tag.PAYMENT_APPROVED, f"HTLC {htlc.id} belongs to no payment in the log")
        check_approved(held, htlc)
        check_expiry(held.payment, htlc)
        if len(held.parts) >= MAX_PARTS:
            raise Refusal(Tag.HTLC_COUNT, f"a payment has at most {MAX_PARTS} open HTLCs")
        part = Part(channel_id, htlc.id, htlc.msat, htlc.expiry)
        payments[held.payment.id] = replace(held, parts=(*held.parts, part))
    return replace(state, payments=tuple(payments.values()))


def unspent_msat(held: Paying) -> int:
    """Return what new HTLCs of a payment may hold: its amount and fee cap, less all that is paid out or may be."""
    used_msat = held.sent_msat + sum(part.msat for part in held.parts)
    return held.payment.msat + held.payment.max_fee_msat - used_msat


def check_approved(held: Paying, htlc: Htlc) -> None:
    """Raise Refusal unless only the payee can take the HTLC, and it is within what the members approved."""
    name = _name(held.payment.id)
    if not held.is_approved or htlc.payment_hash != held.payment.payment_hash:
        raise Refusal(
            Tag.PAYMENT_APPROVED, f"the members have not approved HTLC {htlc.id} for payment {name}"
        )
    # A part that is paid out shows that the peer has the preimage, even if we have not seen it.
    if held.preimage is not None or held.sent_msat:
        raise Refusal(Tag.PAYMENT_APPROVED, f"the preimage of payment {name} is known, so it takes no HTLC")
    if htlc.msat > unspent_msat(held):
        reason = f"HTLC {htlc.id} has {htlc.msat:,} msat, and payment {name} has {unspent_msat(held):,} left"
        raise Refusal(Tag.PAYMENT_APPROVED, reason)


def check_expiry(payment: Payment, htlc: Htlc) -> None:
    """Raise Refusal if the HTLC could lock our money for longer than the members approved."""
    if htlc.expiry > payment.last_block:
        reason = f"HTLC {htlc.id} expires at block {htlc.expiry}, and the limit is {payment.last_block}"
        raise Refusal(Tag.CLTV_RANGE, reason)


def with_paid(state: State, channel_id: bytes, htlc_ids: Collection[int]) -> State:
    """Return the state in which these HTLCs of ours, as far as they are open, count as sent for good."""
    state, payments = forwarding.with_ended(state, channel_id, htlc_ids, ForwardStage.PAID), []
    for held in state.payments:
        paid = [part for part in held.parts if part.id in htlc_ids and part.channel == channel_id]
        payments.append(_closed(held, paid, sum(part.msat for part in paid)))
    return replace(state, payments=tuple(payments))


def with_failed(state: State, channel_id: bytes, htlc_ids: Collection[int]) -> State:
    """Return the state without these open HTLCs of ours, which nobody can take any more."""
    state = forwarding.with_ended(state, channel_id, htlc_ids, ForwardStage.GONE)
    payments = (
        _closed(held, [part for part in held.parts if part.id in htlc_ids and part.channel == channel_id], 0)
        for held in state.payments
    )
    return replace(state, payments=tuple(payments))


def open_ids(state: State, channel_id: bytes) -> set[int]:
    """Return the ids of our HTLCs in a channel that are open parts of payments or forwards."""
    ids = {part.id for held in state.payments for part in held.parts if part.channel == channel_id}
    return ids.union(forwarding.open_in(state, channel_id))


def with_preimages(state: State, preimages: Iterable[bytes]) -> State:
    """Return the state in which each approved payment, forward and invoice of these hashes has its preimage."""
    known = {hash_of(preimage): preimage for preimage in preimages}
    state = forwarding.with_preimages(state, known)
    accepted = (
        replace(each, preimage=known[each.invoice.payment_hash])
        if each.invoice.payment_hash in known
        else each
        for each in state.accepted
    )
    payments = (_with_preimage(held, known) for held in state.payments)
    return replace(state, payments=tuple(payments), accepted=tuple(accepted))


def _with_preimage(held: Paying, known: Mapping[bytes, bytes]) -> Paying:
    # A refused second request for an invoice must not end as paid.
    preimage = known.get(held.payment.payment_hash)
    return replace(held, preimage=preimage) if preimage and held.is_approved else held


def _beneath(state: State) -> int:
    """Return the log's height while an entry is applied. Members give verdicts by the same height."""
    return state.height - 1


def _enter(state: State, payment: Payment) -> State:
    check_new(state, payment)
    if payment.last_height > _beneath(state) + MAX_AHEAD:
        reason = f"the last height of a payment is at most {MAX_AHEAD:,} above the log's, {_beneath(state):,}"
        raise Refusal(Tag.LOG_VERDICTS, reason)
    if free_places(state) < 1:
        raise Refusal(Tag.LOG_STEP, "the log holds too many payments", "wait until some have ended")
    entered = dict(state.entered)
    entered[payment.last_height] = entered.get(payment.last_height, b"") + payment.id[:_MARK_BYTES]
    return replace(state, payments=(*state.payments, Paying(payment)), entered=tuple(sorted(entered.items())))


def _closed(held: Paying, parts: Collection[Part], paid_msat: int) -> Paying:
    if not parts:
        return held
    left = tuple(part for part in held.parts if part not in parts)
    return replace(held, parts=left, sent_msat=held.sent_msat + paid_msat)


def _with(state: State, changed: Paying) -> State:
    payments = (changed if held.payment.id == changed.payment.id else held for held in state.payments)
    return replace(state, payments=tuple(payments))


def _name(payment_id: bytes) -> str:
    return payment_id.hex()[:16]
