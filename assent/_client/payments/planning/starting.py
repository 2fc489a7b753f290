"""Plans a payment: a new one, or the repeat of an earlier one."""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import dataclass, replace

from msgspec import structs

from assent._client.datadir.held_programs import hold_of
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import LONG_LIFE_MS, OPEN, SWEEPING, Attempt, Payment, life_ms
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.authority import conforms
from assent._client.payments.drafting.coins import classify, unfrozen_sats
from assent._client.payments.drafting.drafting import (
    AttemptTerms,
    draft_payment,
    read_payment,
    record_of,
    selector_for,
)
from assent._client.payments.drafting.intending import expiry_notices, outdates, verified_intent
from assent._client.payments.drafting.selection import Selector
from assent._client.payments.errors import already_paid
from assent._client.payments.events import (
    AttemptSuperseded,
    FundsLeft,
    LabelledCoinsLeft,
    LinkForgotten,
    PaymentResumed,
    TermsIgnored,
)
from assent._client.payments.fees import choose_rate
from assent._client.payments.order import Intending, Order
from assent._client.payments.planning.once import checked_repeat
from assent._client.payments.planning.plan import (
    Plan,
    ancestor_notices,
    displaced_by,
    superseding,
    uninstructed,
    withdrawing,
)
from assent._client.payments.repeats.other_clients import check_not_repeated, equal_notices, spends_elsewhere
from assent._client.payments.repeats.repeats import Repeat, was_broadcast
from assent._client.payments.wording import describe, shown_txid
from assent._client.syncing.state import SyncedWallet
from assent.events import Event
from cluster.admin.dates import local_date
from cluster.errors import ChainError, UsageError
from cluster.protocol.records.client.payments import AttemptRecord, PaymentKind, QueuedRecord, Role
from taproot import CHANGE, OutPoint, WalletPath
from taproot.build import DUST_SATS
from taproot.choose import Terms

__all__ = ["PaymentPlanner"]


@dataclass(slots=True)
class PaymentPlanner:
    """The `Planner` for an order."""

    wallet: SyncedWallet
    order: Order
    _rate_kvb: int | None = None

    def repeat(self) -> Repeat:
        """Return how the order relates to the payments that are stored now. Raise as `checked_repeat` does."""
        with all_wallets(self.wallet.ledger) as wallets:
            return checked_repeat(wallets, self.order, self._has_coins_to_move)

    def __call__(self, earlier: Plan | None = None) -> Plan:
        """Return the plan. Raise AlreadyPaid if the order repeats a paid payment, and ChainError for lack of coins."""
        revision, repeat = self.wallet.ledger.revision, self.repeat()
        if repeat.match is None:
            check_not_repeated(self.wallet, self.order)
            return self._with_warning(self._start(repeat, revision, earlier))
        if repeat.is_too_late:
            raise already_paid(repeat.state, repeat.match, self._advice())
        state, match = repeat.state, repeat.match
        is_keyed = self.order.key == match.record.key  # the same key always means the same payment
        is_unsigned = (
            state.status(match) in OPEN and state.best(match) is None and not state.is_in_doubt(match)
        )
        if is_unsigned and not is_keyed and self._outdates(match):
            return self._start(Repeat(state, replaces=match), revision, earlier)
        return self._continue(state, match, revision, earlier)

    def _with_warning(self, plan: Plan) -> Plan:
        if self.order.key is None and (self.order.again or self.order.kind is not PaymentKind.PAY):
            return plan
        coins = () if plan.attempt is None else Attempt(plan.attempt).inputs
        notices = equal_notices(self.wallet, spends_elsewhere(self.wallet), self.order, coins)
        return replace(plan, notices=(*plan.notices, *notices))

    def _completed(self, replaced: Payment | None) -> Order:
        """Return the order with its outputs, for a new payment. An invoice's planner gets them from a provider."""
        return self.order

    def _outdates(self, payment: Payment) -> bool:
        """Return True if the order needs other outputs than this equal payment has, as with another swap provider."""
        return False

    def _advice(self) -> str:
        if self.order.replaces is not None:
            return "nothing more was paid"
        if self.order.kind is PaymentKind.CONSOLIDATE:
            return "fewer than two small coins can be spent now, so there is nothing more to merge"
        if self.order.again:
            return "that payment was itself made with --again, so to pay once more, give a new --key"
        return "nothing was paid now; to pay the same again, add --again or a new --key"

    def _has_coins_to_move(self, state: PaymentState) -> bool:
        if self.order.coins:  # they may be reserved or frozen, which the plan then resolves or reports
            return any(held.coin.outpoint in self.order.coins for held in self.wallet.book.coins())
        if self.order.coin_names:
            from assent._client.payments.drafting.named_coins import choose_named  # few orders name coins

            with suppress(UsageError):
                named, _ = choose_named(self.order.coin_names, classify(self.wallet, state))
                return any(held.coin.outpoint in named for held in self.wallet.book.coins())
            return False
        available = classify(self.wallet, state).available
        amounts = [held.coin.amount_sats for held in available.values()]
        if self.order.kind is PaymentKind.CONSOLIDATE:
            return sum(2 * DUST_SATS < sats < self.order.merging.below_sats for sats in amounts) >= 2
        return any(sats > 2 * DUST_SATS for sats in amounts)

    def _start(self, repeat: Repeat, revision: int, earlier: Plan | None) -> Plan:
        state, replaced = repeat.state, repeat.replaces
        order, terms = self._completed(replaced), self._terms(state, None)
        payment_id = earlier.payment.id if earlier is not None and earlier.is_new else os.urandom(16)
        payment = repeat.new_record(order, payment_id, terms.rate_kvb, terms.deadline_ms)
        plan = Plan(Role.PAY, payment, revision, is_new=True, order=order)
        ledger, is_link = self.wallet.ledger, order.swapped is None and (order.source or order.links)
        if is_link and hold_of(ledger.client_wallets(), ledger.wallet_id):
            plan = replace(plan, notices=(LinkForgotten(),))
        try:
            return self._with_attempt(plan, state, terms, replaced, earlier)
        except ChainError as error:
            is_short = error.code == "insufficient-funds"
            if is_short and (ahead := payments_ahead(self.wallet, state, order, terms.rate_kvb)):
                if order.may_queue:
                    return queued_behind(self.wallet, plan, order, ahead)
                error.facts = {"can_queue": True}
            if error.code != "earlier-attempt-pending" or not order.again or payment.is_named_retry:
                raise
        unprotected = replace(plan, payment=structs.replace(payment, replaces=b""))
        return self._with_attempt(unprotected, state, terms, None, earlier)

    def _continue(self, state: PaymentState, payment: Payment, revision: int, earlier: Plan | None) -> Plan:
        is_sent, txid = was_broadcast(state, payment), state.paying_txid(payment)
        resumed = PaymentResumed(
            payment.short_id, shown_txid(txid) if is_sent else "", self.order.key is not None
        )
        signed, newest = state.best(payment), next(reversed(state.intended(payment)), None)
        followed = state.attempt(txid)
        plan = Plan(
            Role.PAY,
            payment.record,
            revision,
            followed=None if followed is None else followed.record,
            was_broadcast=is_sent,
        )
        if payment.stop is not None and not is_sent:
            return plan
        plan = replace(plan, notices=(resumed,))
        if state.status(payment) not in OPEN or payment.batch_id or state.is_in_doubt(payment):
            return plan
        if newest is None:
            if not self.order.intent or payment.members:
                return plan
            return self._with_attempt(plan, state, self._terms(state, None), payment, earlier)
        if signed is not None:
            ignored = TermsIgnored(payment.short_id, signed.paid_rate_kvb)
            return replace(plan, notices=(resumed, ignored)) if self._differs(payment, signed) else plan
        intent = self.order.intent
        if state.needs_intent(payment) and not intent.signs and intent.given in (None, newest.intent):
            return plan
        if (
            self._differs(payment, newest)
            or (intent.signs and not state.wanted(payment))
            or outdates(intent, self.wallet, newest)
            or (self.order.offline and not newest.record.offline)
            or self.order.life_ms not in (None, newest.life_ms)
            or self._is_bad(payment, newest)
        ):
            notices = (resumed, AttemptSuperseded(newest.paid_rate_kvb))
            plan = replace(plan, stops=superseding(state, payment), notices=notices)
            return self._with_attempt(plan, state, self._terms(state, newest), payment, earlier)
        return replace(plan, followed=newest.record, attempt=uninstructed(newest, self.order.fee.rate_kvb))

    def _differs(self, payment: Payment, attempt: Attempt) -> bool:
        has_other_rate = not payment.has_rate(attempt, self.order.fee.rate_kvb)
        return has_other_rate or self._has_other_coins(attempt) or self.order.leaf != attempt.record.leaf

    def _has_other_coins(self, attempt: Attempt) -> bool:
        """Return True if the order rules out an attempt's inputs. Further coins that have its label by now do not."""
        if names := self.order.coin_names:
            from assent._client.payments.drafting.named_coins import names_exactly

            return not (attempt.record.has_chosen_coins and names_exactly(names, self.wallet, attempt.inputs))
        return bool(self.order.coins) and self.order.coins != attempt.inputs

    def _with_named_coins(
        self, state: PaymentState, terms: AttemptTerms, line: Payment | None
    ) -> tuple[AttemptTerms, list[Event]]:
        """Add the coins that the order names, unless the terms keep an earlier attempt's. Those of `line` are free."""
        if terms.coins or not self.order.coin_names:
            return terms, []
        from assent._client.payments.drafting.named_coins import choose_named

        released = [line] if line is not None and state.status(line) in OPEN else []
        coins, left = choose_named(self.order.coin_names, classify(self.wallet, state, released))
        return replace(terms, coins=coins), [LabelledCoinsLeft(left)] if left else []

    def _is_bad(self, payment: Payment, attempt: Attempt) -> bool:
        record = attempt.record
        return not conforms(payment.record, record, read_payment(self.wallet, record.psbt, record.leaf).spend)

    def _terms(self, state: PaymentState, superseded: Attempt | None) -> AttemptTerms:
        """Return the order's terms. What the order leaves open stays as it was in the superseded attempt."""
        order, offline, coins = self.order, self.order.offline, self.order.coins
        if superseded is not None:
            offline |= superseded.record.offline
            if superseded.record.has_chosen_coins and not self._has_other_coins(superseded):
                coins = superseded.inputs
        if superseded is not None and order.fee.rate_kvb is None:
            self._rate_kvb = superseded.record.rate_kvb
        elif self._rate_kvb is None:
            self._rate_kvb = choose_rate(self.wallet, order.fee)
        usual_ms = max(order.usual_life_ms, life_ms(offline=offline))
        chosen_ms, deadline_ms = order.life_ms, state.now_ms + (order.life_ms or usual_ms)
        if (
            superseded is not None
            and superseded.life_ms is not None
            and chosen_ms in (None, superseded.life_ms)
        ):
            chosen_ms, deadline_ms = superseded.life_ms, superseded.deadline_ms
        deadline_ms = min(deadline_ms, order.expires_ms or deadline_ms)
        given = order.intent.given if order.intent or superseded is None else superseded.intent
        intent = verified_intent(self.wallet, given)
        return AttemptTerms(
            Role.PAY, self._rate_kvb, deadline_ms, order.leaf, offline, coins, intent, chosen_ms
        )

    def _with_attempt(
        self, plan: Plan, state: PaymentState, terms: AttemptTerms, line: Payment | None, earlier: Plan | None
    ) -> Plan:
        """Add a transaction to `plan` that conflicts with the attempts of `line` and of the payments it replaces."""
        wallet, payment = self.wallet, plan.payment
        terms, left_out = self._with_named_coins(state, terms, line)
        own = [] if plan.is_new or line is None else [line]
        displaced = displaced_by(state, terms.coins, own)
        guards = [] if line is None else state.guards(line, same_bill=payment.is_named_retry)
        if plan.is_new and line is not None and state.status(line) in OPEN and line not in displaced:
            displaced.append(line)
        if payment.kind is PaymentKind.INVOICE:
            guards += (guard for guard in state.lockup_guards(payment.reference) if guard not in guards)
        selector = selector_for(wallet, state, terms, [*own, *displaced], guards)
        kept = None if earlier is None else earlier.attempt
        if kept is None or kept.payments != (payment.id,) or not _still_fits(selector, kept, guards):
            draft = draft_payment(selector, payment, terms, guards, self.order.merging)
            kept = record_of(wallet, payment.id, wallet.psbt_of(draft), terms)
        notices: list[Event] = [*plan.notices, *left_out, *ancestor_notices(state, kept)]
        if terms.intent is not None and terms.life_ms is not None:
            notices += expiry_notices(terms.intent, terms.deadline_ms)
        if (
            payment.kind is PaymentKind.SWEEP
            and not terms.coins
            and (left := selector.coins.explain_unavailable())
        ):
            notices.append(FundsLeft(left))
        intent = self.order.intent if terms.intent is None else Intending(terms.intent.signed)
        plan = replace(plan, attempt=kept, notices=tuple(notices), intent=intent)
        return withdrawing(plan, state, displaced, wallet.book.wallet.network)


def _still_fits(selector: Selector, attempt: AttemptRecord, guards: list[Attempt]) -> bool:
    inputs, graph = {OutPoint(*outpoint) for outpoint in attempt.inputs}, selector.coins.state.graph
    if attempt.change_index not in (None, selector.terms.change.index):
        return False  # another payment has taken its change address
    if not attempt.has_chosen_coins and any(map(selector.coins.is_refused, inputs)):
        return False
    if any(guard.inputs & selector.coins.taken.keys() for guard in guards):
        return False  # it may also have to conflict with another client's transaction
    return inputs <= selector.candidates.keys() and all(
        graph.conflicting(guard.txid, inputs) for guard in guards
    )


# Queues a command's payment behind the unsigned ones that reserve the coins it needs.


class QueuedBehind(Event, frozen=True):
    """A payment gets no transaction until the payment `ahead`, or another one, has ended."""

    summary: str
    ahead: str
    deadline_ms: int

    def describe(self) -> str:
        """Return what is queued, what it waits for, and for how long."""
        return (
            f"queue {self.summary}\nit is drafted, with its fee, once payment {self.ahead} is sent or has ended, "
            f"and expires at {local_date(self.deadline_ms)}"
        )


def payments_ahead(wallet: SyncedWallet, state: PaymentState, order: Order, rate_kvb: int) -> list[Payment]:
    """Return the unsigned payments for which an order can wait, or none if the funds are too few once they are paid."""
    if not order.is_plain or order.intent or order.is_move:
        return []
    ahead = [p for p in state.holders() if state.standing(p) is None and state.wanted(p)]
    if not ahead:
        return []
    leaving_sats = sum(_leaving_sats(state, payment) for payment in ahead)
    left_sats = unfrozen_sats(wallet) - leaving_sats - wallet.ledger.index.queue.owed_sats()
    fee_sats = Terms(wallet.book.wallet, rate_kvb, WalletPath(CHANGE, 0)).fee(
        1, [o.script for o in order.outputs]
    )
    return ahead if sum(output.sats for output in order.outputs) + fee_sats <= left_sats else []


def _leaving_sats(state: PaymentState, payment: Payment) -> int:
    """Return what an unsigned payment takes from the balance, apart from what the queue counts as owed."""
    attempt = state.wanted(payment)[-1].record
    if payment.record.kind in SWEEPING:
        return attempt.fee_sats + sum(sats for _, sats in attempt.outputs)
    return attempt.fee_sats + (0 if payment.queued else sum(output.sats for output in payment.record.outputs))


def queued_behind(wallet: SyncedWallet, plan: Plan, order: Order, ahead: list[Payment]) -> Plan:
    """Return the plan of a new payment as a queued one. By default it expires a day after the last one `ahead`."""
    payment = structs.replace(plan.payment, rate_kvb=order.fee.rate_kvb or 0)
    if order.life_ms is None:
        last_ms = max(attempt.deadline_ms for other in ahead for attempt in other.attempts)
        deadline_ms = min(last_ms + life_ms(offline=False), payment.at_ms + LONG_LIFE_MS)
        payment = structs.replace(payment, deadline_ms=deadline_ms)
    within = 0 if payment.rate_kvb else order.fee.within
    queued = QueuedRecord(payment.at_ms, payment.id, b"", within, batch=False, members=(), instruction=None)
    summary = describe(Payment(payment), wallet.book.wallet.network)
    notice = QueuedBehind(summary, ahead[0].short_id, payment.deadline_ms)
    return replace(plan, payment=payment, queued=queued, notices=(*plan.notices, notice))
