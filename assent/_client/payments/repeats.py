"""Decides whether an order repeats an earlier payment, and which stopped payment a new one replaces."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from assent._client.payment_state.duplicates import paid_for
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import OPEN, Payment
from assent._client.payments.order import Order
from cluster.errors import UsageError
from cluster.records.payments import Origin, PaymentKind
from policy.profile.wording import shown

__all__ = [
    "Repeat",
    "check_hides_no_id",
    "exact_id",
    "find_named",
    "find_repeat",
    "retry_of",
    "was_broadcast",
]

_Load = Callable[..., PaymentState]

_WHOLE_ID = re.compile(r"[0-9a-fA-F]{32}|[0-9a-fA-F]{64}")
_SHOWN_ID = re.compile(r"[0-9a-f]{12,32}")

_MOVING = (PaymentKind.SWEEP, PaymentKind.CONSOLIDATE)
"""The kinds of payment that move whatever coins there are, so that a repeat may have new ones to move."""


@dataclass(frozen=True, slots=True)
class Repeat:
    """How an order relates to earlier payments.

    `match` is the payment that the order means, or None if the order starts a new one. `is_too_late` means that the
    match is paid and the order must fail. `replaces` is the stopped payment that a new one retries.
    """

    state: PaymentState
    match: Payment | None = None
    is_too_late: bool = False
    replaces: Payment | None = None


def find_repeat(
    ledger: Ledger, order: Order, has_coins_to_move: Callable[[PaymentState], bool], *, for_draft: bool = True
) -> Repeat:
    """Apply the repeat rules to an order. Raise UsageError if its key or `replaces` contradicts the records.

    Unless it is `for_draft`, the result's state has only the payments concerned.
    """
    load: _Load = ledger.state if for_draft else ledger.state_of
    if order.key is not None and (keyed := ledger.index.with_key(order.key)) is not None:
        return _by_key(load(keyed), keyed, order)
    if order.key is not None and order.origin is not Origin.TERMINAL:
        check_hides_no_id(ledger, order.key)
    # A new key asks for a new payment, and so does `replaces`, but nothing can pay an invoice twice.
    is_new = (order.key is not None or order.replaces is not None) and order.kind is not PaymentKind.INVOICE
    for state, payment in _loaded(load, () if is_new else ledger.index.equal(order.fingerprint)):
        if state.status(payment) in OPEN or state.confirmations(payment):
            has_more = order.kind in _MOVING and state.confirmations(payment) and has_coins_to_move(state)
            if not has_more and (repeat := _without_key(state, payment, order)) is not None:
                return repeat
            break
    if order.replaces is not None:
        return _retry(ledger, load, order, find_named(ledger, order.replaces))
    for state, payment in _loaded(load, ledger.index.stopped(order.fingerprint)):
        if (order.key is not None or order.again) and ledger.refused.bar_retry(state, payment):
            continue  # this is another bill, and the conflict would only get it refused too
        if not any(map(state.has_paid, state.line(payment))):
            return Repeat(state, replaces=payment)
    return Repeat(load())


def check_hides_no_id(ledger: Ledger, key: str) -> None:
    """Raise UsageError if a new key would make `assent cancel ID` mean another payment than the one with that id."""
    if _SHOWN_ID.fullmatch(key) and any(found.hex().startswith(key) for found in ledger.index.named(key)):
        raise UsageError(
            "a key must not be the id of another payment; add a prefix to it", code="invalid-key"
        )


def _by_key(state: PaymentState, payment_id: bytes, order: Order) -> Repeat:
    payment = state.payments[payment_id]
    if payment.fingerprint != order.fingerprint:
        raise UsageError(
            f"the key {shown(order.key or '', 128)} belongs to payment {payment.short_id}, which has other payees or "
            "amounts; give each payment its own key",
            code="key-reused",
        )
    return Repeat(state, payment)


def _without_key(state: PaymentState, payment: Payment, order: Order) -> Repeat | None:
    """Return what an order does about the newest equal payment, or None if it starts a new payment."""
    if not was_broadcast(state, payment):
        return Repeat(state, payment)
    if not order.again:
        return Repeat(state, payment, is_too_late=state.is_final(payment))
    # A repeat of the very command that made the second payment must not make a third.
    if payment.record.again and not state.is_final(payment):
        return Repeat(state, payment, is_too_late=True)
    return None


def _retry(ledger: Ledger, load: _Load, order: Order, named_id: bytes) -> Repeat:
    """Handle an order that names the payment that it retries. Earlier retries of that payment count too."""
    ids = [named_id]
    while (later := retry_of(ledger, ids[-1])) is not None and later not in ids:
        ids.append(later)
    state = load(ids[-1])
    last = state.payments[ids[-1]]
    is_repeat = len(ids) > 1 and order.key is None and last.fingerprint == order.fingerprint
    if is_repeat and (state.status(last) in OPEN or state.confirmations(last)):
        return Repeat(state, last, is_too_late=state.is_final(last))
    if (paid := paid_for(state, last)) is not None:
        return Repeat(state, paid, is_too_late=True)
    if state.status(last) in OPEN or (last.channel is not None and last.channel.can_succeed):
        raise UsageError(
            f"payment {last.short_id} is still open, so nothing can replace it; wait for it, or stop it with "
            f"`assent cancel {last.short_id}`",
            code="payment-still-open",
        )
    return Repeat(state, replaces=last)


def retry_of(ledger: Ledger, payment_id: bytes) -> bytes | None:
    """Return the id of the payment that retries this one, or None.

    An equal payment with a key of its own also replaces it, but is for another bill unless it names it.
    """
    later = ledger.index.load(ledger.index.replacement(payment_id) or b"")
    return None if later is None or later.is_own_bill else later.id


def was_broadcast(state: PaymentState, payment: Payment) -> bool:
    """Return True if a payment is in a block, or if the network has accepted an attempt that can still be mined."""
    if state.confirmations(payment):
        return True
    return any(attempt.was_broadcast for attempt in state.wanted(payment) if attempt.pays)


def find_named(ledger: Ledger, name: str) -> bytes:
    """Return the id of the payment that `name` means: its key, or the start of its id or of an attempt's txid.

    Raise UsageError unless exactly one payment matches.
    """
    keyed = ledger.index.with_key(name) if name.isprintable() else None
    # A short key such as 1001 may also be the start of some txid, but is far less likely to mean that.
    matches = [keyed] if keyed is not None else ledger.index.named(name)
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise UsageError(
            f"several payments start with {shown(name, 64)}; give more digits", code="ambiguous-id"
        )
    raise UsageError(
        f"this wallet has no payment with the id, txid or key '{shown(name, 128)}'; see `assent payments`",
        code="unknown-payment",
    )


def exact_id(ledger: Ledger, name: str) -> str:
    """Return the id of the payment with this key, whole id or whole txid. Raise UsageError if there is none.

    A person may type the first digits of an id. A program's unknown key, such as 1042, must not match that way.
    """
    is_key = name.isprintable() and bool(name) and ledger.index.with_key(name) is not None
    if not is_key and not _WHOLE_ID.fullmatch(name):
        raise UsageError(
            f"this wallet has no payment with the key, id or txid '{shown(name, 128)}'",
            code="unknown-payment",
        )
    return find_named(ledger, name).hex()


def _loaded(load: _Load, payment_ids: Iterable[bytes]) -> Iterator[tuple[PaymentState, Payment]]:
    state = None
    for payment_id in payment_ids:
        if state is None or payment_id not in state.payments:
            state = load(payment_id)
        yield state, state.payments[payment_id]
