"""Decides whether an order repeats a payment of its own wallet, and which stopped payment a new one replaces.

A new payment replaces the newest one with equal outputs that is stopped, unpaid and not yet replaced, or the one that
`--replaces` names. With `--again` or a key of its own it is another bill, unless `--replaces` or a link's invoice
names the old one. The old payment never counts as paying another bill.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from msgspec import structs

from assent._client.payment_state.duplicates import paid_for
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.refused_coins import refusal_codes
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import OPEN, Payment
from assent._client.payments.all_wallets import AllWallets, all_wallets
from assent._client.payments.errors import key_reused
from assent._client.payments.order import Order
from cluster.errors import UsageError
from cluster.protocol.records.client.payments import PaymentKind, PaymentRecord
from policy.profile.wording import shown

__all__ = [
    "Repeat",
    "check_hides_no_id",
    "exact_id",
    "find_named",
    "find_repeat",
    "is_repeated",
    "passes_key_on",
    "retry_of",
    "was_broadcast",
]

_Load = Callable[..., PaymentState]

_SHOWN_ID = re.compile(r"[0-9a-fA-F]{12,64}")
_PAYMENT_ID = re.compile(r"[0-9a-f]{32}")

_MOVING = (PaymentKind.SWEEP, PaymentKind.CONSOLIDATE)
"""The kinds of payment that move whatever coins there are, so that a repeat may have new ones to move."""


@dataclass(frozen=True, slots=True)
class Repeat:
    """How an order relates to earlier payments.

    `match` is the payment that the order means, or None if the order starts a new one. `is_too_late` means that the
    match is paid and the order must fail. `replaces` is the stopped payment that a new one retries. Failing that,
    it retries `elsewhere`, which has ended in another wallet. `is_named` means that the order is for that very bill.
    """

    state: PaymentState
    match: Payment | None = None
    is_too_late: bool = False
    replaces: Payment | None = None
    elsewhere: Payment | None = None
    is_named: bool = False

    @property
    def replaced_id(self) -> bytes:
        """The id that a new payment's record names as replaced, or empty bytes."""
        replaced = self.replaces or self.elsewhere
        return b"" if replaced is None else replaced.id

    def new_record(self, order: Order, payment_id: bytes, rate_kvb: int, deadline_ms: int) -> PaymentRecord:
        """Return the record of the payment that an order starts."""
        record = order.record(payment_id, self.state.now_ms, rate_kvb, deadline_ms, self.replaced_id)
        return structs.replace(record, is_named_retry=True) if self.is_named else record


def find_repeat(
    ledger: Ledger,
    order: Order,
    has_coins_to_move: Callable[[PaymentState], bool],
    retried_id: bytes,
    *,
    for_draft: bool = True,
) -> Repeat:
    """Apply the repeat rules to an order. Raise UsageError if its key or `replaces` contradicts the records.

    `retried_id` is what `order.replaces` means.
    Unless it is `for_draft`, the result's state has only the payments concerned.
    """
    load: _Load = ledger.state if for_draft else ledger.state_of
    if order.key is not None and (keyed := ledger.index.with_key(order.key)) is not None:
        return _by_key(ledger, load(keyed), keyed, order, may_retry=for_draft and bool(order.intent))
    # A new key asks for a new payment, and so does `replaces`, but nothing can pay an invoice twice.
    is_new = (order.key is not None or order.replaces is not None) and order.kind is not PaymentKind.INVOICE
    for state, payment in _loaded(load, () if is_new else ledger.index.equal(order.fingerprint)):
        if state.status(payment) in OPEN or state.confirmations(payment):
            has_more = order.kind in _MOVING and state.confirmations(payment) and has_coins_to_move(state)
            if not has_more and (repeat := _without_key(state, payment, order)) is not None:
                return repeat
            break
    if order.replaces is not None:
        return _retry(ledger, load, order, retried_id)
    for state, payment in _loaded(load, ledger.index.stopped(order.fingerprint)):
        if (order.key is not None or order.again) and ledger.refused.bar_retry(state, payment):
            continue  # this is another bill, and the conflict would only get it refused too
        if not any(map(state.has_paid, state.line(payment))):
            return Repeat(state, replaces=payment)
    return Repeat(load())


def check_hides_no_id(wallets: AllWallets, key: str) -> None:
    """Raise UsageError if a new key would make `assent cancel ID` mean another payment than the one with that id."""
    if _SHOWN_ID.fullmatch(key.strip()) and any(wallets.starting_with(key)):
        raise UsageError(
            "a key must not be the id or txid of another payment; add a prefix to it", code="invalid-key"
        )


def _by_key(
    ledger: Ledger, state: PaymentState, payment_id: bytes, order: Order, *, may_retry: bool
) -> Repeat:
    payment = state.payments[payment_id]
    if payment.fingerprint != order.fingerprint:
        raise key_reused(payment)
    if may_retry and passes_key_on(ledger, state, payment):
        return Repeat(state, replaces=payment, is_named=True)
    return Repeat(state, payment)


def passes_key_on(ledger: Ledger, state: PaymentState, payment: Payment) -> bool:
    """Return True if the owner's repeat with an intent retries a payment, under the same key.

    The nodes must have refused it only for want of an intent, and no other payment may be for the same bill.
    """
    if payment.stop is None or payment.token or payment.batch_id or not payment.attempts:
        return False
    if any(attempt.raw or attempt.intent is not None for attempt in payment.attempts):
        return False
    is_replaced = ledger.index.replacement(payment.id) is not None or paid_for(state, payment) is not None
    return not is_replaced and set(refusal_codes(payment.attempts[-1])) == {"policy-intent"}


def is_repeated(state: PaymentState, payment: Payment, order: Order) -> bool:
    """Return True if an order without a key means `payment`, the newest equal one that is open or confirmed."""
    return _without_key(state, payment, order) is not None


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
    if (last := state.payments.get(ids[-1])) is None:  # it is another wallet's
        return Repeat(state)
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

    An equal payment with `again` or a key of its own also replaces it, but is for another bill unless it names it.
    """
    later = ledger.index.load(ledger.index.replacement(payment_id) or b"")
    return None if later is None or later.is_own_bill else later.id


def was_broadcast(state: PaymentState, payment: Payment) -> bool:
    """Return True if a payment is in a block, or if the network has accepted an attempt that can still be mined."""
    if state.confirmations(payment):
        return True
    return any(attempt.was_broadcast for attempt in state.wanted(payment) if attempt.pays)


def find_named(ledger: Ledger, name: str) -> bytes:
    """Return the id of this wallet's payment that `name` means; see `AllWallets.named`. Raise UsageError if none."""
    # Neither can mean another wallet's payment, so these need no lock.
    if _PAYMENT_ID.fullmatch(name) and (matches := ledger.index.named(name)):
        return matches[0]
    if (
        name.isprintable()
        and not _SHOWN_ID.fullmatch(name.strip())
        and (keyed := ledger.index.with_key(name))
    ):
        return keyed
    with all_wallets(ledger) as wallets:
        holder, payment_id = wallets.named(name)
    if holder != wallets.here:
        raise UsageError(
            f"payment '{shown(name, 128)}' belongs to wallet {holder}; add `--wallet {holder}`",
            code="unknown-payment",
        )
    return payment_id


def exact_id(ledger: Ledger, name: str) -> str:
    """Return the id of any wallet's payment with this key, whole id or whole txid. Raise UsageError if none."""
    with all_wallets(ledger) as wallets:
        return wallets.named(name, is_exact=True)[1].hex()


def _loaded(load: _Load, payment_ids: Iterable[bytes]) -> Iterator[tuple[PaymentState, Payment]]:
    state = None
    for payment_id in payment_ids:
        if state is None or payment_id not in state.payments:
            state = load(payment_id)
        yield state, state.payments[payment_id]
