"""Refuses a new payment whose bill any wallet of the client has paid, or still can pay."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from assent._client.datadir.held_programs import check_not_held
from assent._client.payment_state import refusals
from assent._client.payment_state.loop_outs import loop_with_hash
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import OPEN, InvoiceStage, Status
from assent._client.payments.all_wallets import AllWallets
from assent._client.payments.errors import (
    already_paid,
    check_no_equal_rival,
    frozen_coin_advice,
    key_reused,
    paired_by_link,
    perhaps_paid,
    refused_before,
)
from assent._client.payments.order import Order
from assent._client.payments.repeats import bills
from assent._client.payments.repeats.bills import Earlier, Match
from assent._client.payments.repeats.repeats import Repeat, check_hides_no_id, find_repeat, was_broadcast
from assent._client.payments.results.results import Outcome, payment_info
from assent._client.payments.wording import IN_DOUBT, describe
from cluster.errors import ChainError, ClusterError, Refused, UsageError
from cluster.io.walletdb.swap_history import SwapState
from cluster.protocol.records.client.payments import Origin, PaymentKind
from taproot import Invoice

__all__ = ["check_not_in_doubt", "check_unpaid", "checked_repeat", "other_way"]


def checked_repeat(
    wallets: AllWallets,
    order: Order,
    has_coins_to_move: Callable[[PaymentState], bool],
    *,
    for_draft: bool = True,
) -> Repeat:
    """Return how an order relates to its wallet's payments. Raise as `check_unpaid` does if it repeats none."""
    ledger = wallets[wallets.here]
    # Another command may have stored another invoice for this bill, or this invoice for another bill.
    earlier = bills.earlier_payment(wallets, order) if order.source_name else None
    if earlier is not None and not (
        earlier.match in (Match.KEY, Match.PAYEES) and earlier.payment.fingerprint == order.fingerprint
    ):
        raise _refusal(wallets, earlier, order)
    is_known = order.key is not None and ledger.index.with_key(order.key) is not None
    elsewhere = None if is_known else bills.retried_elsewhere(wallets, order)
    retried_id = b""
    if order.replaces is not None and not is_known:
        retried_id = wallets.named(order.replaces)[1] if elsewhere is None else elsewhere.id
    repeat = find_repeat(ledger, order, has_coins_to_move, retried_id, for_draft=for_draft)
    if repeat.match is None:
        repeat = replace(repeat, elsewhere=elsewhere)
        is_named = repeat.is_named or bills.is_named_retry(wallets, order, repeat.replaced_id)
        repeat = replace(repeat, is_named=is_named)
        check_unpaid(wallets, order, repeat.replaced_id)
    return repeat


def check_unpaid(wallets: AllWallets, order: Order, replaced_id: bytes = b"") -> None:
    """Raise ClusterError unless an order may start a payment, which replaces the one with `replaced_id`, if any.

    Whoever stores a new payment calls this first, and keeps the client's lock in between.
    """
    if (earlier := bills.earlier_payment(wallets, order, _rivals(wallets, order, replaced_id))) is not None:
        raise _refusal(wallets, earlier, order)
    _check_hold(wallets, order, replaced_id)
    if order.key is not None:
        check_hides_no_id(wallets, order.key)
    _check_retry_keeps_way(wallets, order)
    if replaced_id and (
        order.replaces or not (order.key or order.again) or bills.is_named_retry(wallets, order, replaced_id)
    ):
        _check_not_paid_elsewhere(wallets, replaced_id)
    for invoice in order.invoices:
        _check_no_swap(wallets, order, invoice)
        if order.kind is not PaymentKind.INVOICE:  # the nodes do not see the invoice beside an address
            check_not_in_doubt(wallets, invoice)
        if any(loop_with_hash(ledger.book, invoice.payment_hash) for _, ledger in wallets):
            raise _used_hash()  # its preimage may be public, so that any node on the route could take the money


def check_not_in_doubt(wallets: AllWallets, invoice: Invoice) -> None:
    """Raise Refused if nodes have refused a payment of an invoice as its second, or the owner has called it paid."""
    for earlier in bills.payments_of_invoice(wallets, invoice):
        if refusals.is_perhaps_paid(earlier.payment):
            raise perhaps_paid(
                f"payment {earlier.payment.short_id} of this invoice was stopped as its second"
            )


def _check_not_paid_elsewhere(wallets: AllWallets, retried_id: bytes) -> None:
    for _, ledger in wallets:
        if retried_id in (state := ledger.state_of(retried_id)).payments:
            check_no_equal_rival(state, state.payments[retried_id])


def _check_retry_keeps_way(wallets: AllWallets, order: Order) -> None:
    """Raise Refused if `replaces` alone would turn a refused payment through channels into a transaction."""
    if order.replaces is None or order.fee.rate_kvb or not (order.invoices or order.source):
        return
    name, payment_id = wallets.named(order.replaces)
    retried = wallets[name].index.load(payment_id)
    if retried is not None and retried.channel is not None and refusals.was_refused(retried):
        raise refused_before(retried, "a retry through a channel needs a new key, and replaces no payment")


def _check_hold(wallets: AllWallets, order: Order, replaced_id: bytes) -> None:
    """Raise if the client may have missed the payment of this order's key, or of the bill that it retries."""
    ledger = wallets[wallets.here]
    if order.relies_on_key:
        check_not_held(wallets.book, ledger.wallet_id)
    if replaced_id and (order.replaces is not None or not (order.key or order.again)):
        state = ledger.state_of(replaced_id)
        if (retried := state.payments.get(replaced_id)) is not None and state.is_in_doubt(retried):
            error = UsageError(
                f"payment {retried.short_id} cannot be retried: {IN_DOUBT}", code="payment-still-open"
            )
            error.facts = {"payment": payment_info(ledger, state, retried), "outcome": Outcome.PENDING}
            raise error


def _rivals(wallets: AllWallets, order: Order, replaced_id: bytes) -> set[bytes]:
    """Return the ids of the payments that the conflict rule keeps from being mined together with the new one."""
    ledger, rivals = wallets[wallets.here], set[bytes]()
    if order.swapped is not None:
        rivals.update(ledger.index.equal(order.fingerprint))
    if replaced_id and order.key is not None and ledger.index.with_key(order.key) == replaced_id:
        rivals.add(replaced_id)
    if replaced_id and order.invoices and replaced_id in (state := ledger.state_of(replaced_id)).payments:
        line = state.line(
            state.payments[replaced_id], same_bill=bills.is_named_retry(wallets, order, replaced_id)
        )
        rivals.update(payment.id for payment in line)
    return {payment_id for payment_id in rivals if ledger.index.channels.load(payment_id) is None}


def _check_no_swap(wallets: AllWallets, order: Order, invoice: Invoice) -> None:
    """Raise Refused if a swap of this hash is funded. It need not have a payment, as after a recovery."""
    for name, ledger in wallets:
        is_planned_here = order.swapped is not None and name == wallets.here  # see `check_payable`
        for offer in () if is_planned_here else ledger.swaps.of(invoice):
            if (state := ledger.swaps.state(offer)) not in (SwapState.OFFERED, SwapState.REFUNDED):
                if order.source_name:
                    raise _used_hash()
                text = f"this invoice is {state} already; see `assent swap show {offer.id} --wallet {name}`"
                raise _for_order(_invoice_taken(text, is_paid=state is SwapState.PAID), order)


def _refusal(wallets: AllWallets, earlier: Earlier, order: Order) -> ClusterError:
    state, payment = earlier.state, earlier.payment
    if earlier.match is Match.ONLY_KEY:
        return key_reused(payment, earlier.wallet)
    if earlier.match is Match.INVOICE and order.source_name:
        return _used_hash()
    if earlier.is_paired and (state.has_paid(payment) or earlier.match is Match.PAYEES):
        return _for_order(_paired(wallets, earlier, order), order)
    has_invoice = earlier.match is Match.INVOICE or PaymentKind.INVOICE in (order.kind, payment.record.kind)
    if not earlier.is_live or (has_invoice and earlier.match is not Match.PAYEES):
        is_barred = wallets[earlier.wallet].refused.bar_retry(state, payment)
        return _for_order(other_way(earlier, needs_frozen_coin=is_barred), order)
    error, outcome = _same_payees(earlier)
    error.facts = {"payment": payment_info(wallets[earlier.wallet], state, payment), "outcome": outcome}
    return error


def _paired(wallets: AllWallets, earlier: Earlier, order: Order) -> ClusterError:
    payment, network = earlier.payment, wallets[earlier.wallet].book.wallet.network
    # A token may be limited to another wallet.
    paid = "" if order.origin is Origin.TOKEN else f" ({describe(payment, network)})"
    named = "payee" if order.source_name else "invoice"
    return paired_by_link(f"payment {payment.short_id} of wallet {earlier.wallet}{paid}", named)


def _used_hash() -> ClusterError:
    text = (
        "the payee sent an invoice with the hash of another payment, so nothing was paid now; tell the payee"
    )
    error = Refused(text, code="payment-hash-reused")
    error.facts = {"outcome": Outcome.NOT_PAID}
    return error


def _same_payees(earlier: Earlier) -> tuple[ClusterError, Outcome]:
    state, payment = earlier.state, earlier.payment
    see = f"see `assent payments {payment.short_id} --wallet {earlier.wallet}`"
    again = "; to pay the same again, add --again or a new --key" if earlier.match is Match.PAYEES else ""
    is_sent = state.has_paid(payment) or (was_broadcast(state, payment) and earlier.match is not Match.RETRY)
    if is_sent and state.stage(payment) in (None, InvoiceStage.PAID):
        return already_paid(state, payment, f"nothing was paid now, {see}{again}"), Outcome.ALREADY_PAID
    if state.status(payment) in OPEN or payment.record.kind is PaymentKind.INVOICE:
        text = f"payment {payment.short_id} can still pay this, so no other was started; {see}"
        return UsageError(text, code="payment-still-open"), Outcome.PENDING
    text = f"payment {payment.short_id} is stopped, but that is not final; wait until it is, {see}"
    return ChainError(text, code="earlier-attempt-pending"), Outcome.PENDING


def other_way(earlier: Earlier, *, needs_frozen_coin: bool = False) -> ClusterError:
    """Return the error for an invoice or a key that an earlier payment has taken. Its outcome is that payment's."""
    state, payment = earlier.state, earlier.payment
    stage, named = state.stage(payment), f"{payment.short_id} --wallet {earlier.wallet}"
    how = "through a channel" if payment.channel else "to an address" if stage is None else "by a swap"
    if stage is InvoiceStage.PAID or (stage is None and state.has_paid(payment)):
        return _invoice_taken(
            f"this invoice was already paid {how}; see `assent payments {named}`", is_paid=True
        )
    if not earlier.is_live:
        text = (
            f"the key belongs to payment {payment.short_id}, which went {how} and has ended; give a new key"
        )
        return UsageError(text, code="key-reused")
    can_cancel = payment.channel is None and state.status(payment) in (Status.WITHDRAWN, Status.FAILED)
    advice = f"`assent cancel {named} --on-chain` ends it" if can_cancel else f"see `assent payments {named}`"
    if can_cancel and stage is None and needs_frozen_coin:
        advice = frozen_coin_advice(is_link=True)
    text = f"payment {payment.short_id} can still pay this invoice {how}, so no other was started; {advice}"
    return _invoice_taken(text, is_paid=False)


def _invoice_taken(text: str, *, is_paid: bool) -> ClusterError:
    error = Refused(text, code="invoice-already-paid" if is_paid else "invoice-already-funded")
    error.facts = {"outcome": Outcome.ALREADY_PAID if is_paid else Outcome.PENDING}
    return error


def _for_order(error: ClusterError, order: Order) -> ClusterError:
    """Keep an error about one link from speaking for the order's other payees."""
    if len(order.outputs) > 1 and isinstance(error, Refused):
        error = Refused(f"nobody was paid now, because of one payee's link: {error}", code=error.code)
        error.facts = {"outcome": None}
    return error
