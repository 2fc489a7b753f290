"""Plans a fee bump (RBF), and the withdrawal or cancellation of a payment."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial

from assent._client.payment_state.overdue import is_overdue, overdue_when
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import SWEEPING, Attempt, Payment, is_move, life_ms
from assent._client.payments.authority import conforms
from assent._client.payments.drafting.drafting import AttemptTerms, read_payment, record_of, selector_for
from assent._client.payments.drafting.intending import intent_coin, outdates, verified_intent
from assent._client.payments.drafting.selection import Selector
from assent._client.payments.errors import already_paid, bump_lowers_amount
from assent._client.payments.events import AttemptSuperseded
from assent._client.payments.fees import Fee, choose_rate
from assent._client.payments.order import Intending
from assent._client.payments.planning.plan import Plan, ancestor_notices, superseding, uninstructed
from assent._client.payments.repeats.repeats import find_named, was_broadcast
from assent._client.payments.results.standing import is_over
from assent._client.payments.wording import explain_stop
from assent._client.syncing.state import SyncedWallet
from chain.source import ChainTx
from cluster.errors import ChainError, UsageError
from cluster.protocol.records.client.payments import PaymentKind, Role, StopReason, StopRecord
from cluster.protocol.requests.intents import SignedIntent
from taproot import Coin, OutPoint
from taproot import Payment as Output
from taproot.choose import Draft

__all__ = ["ReplacementPlanner", "draft_cancel", "outbidding", "payment_to_bump", "payment_to_cancel"]

_RELAY_KVB = 1_000
"""The fee rate that a replacement pays for its own relay, on top of the fees that it evicts (BIP 125, rule 4)."""


def payment_to_bump(wallet: SyncedWallet, name: str) -> bytes:
    """Return the id of the payment called `name`, or else of the newest signed, unconfirmed one of no token."""
    if name:
        return find_named(wallet.ledger, name)
    state = wallet.ledger.state()
    own = (payment for payment in state.holders() if not payment.token and not payment.members)
    if signed := [payment for payment in own if state.standing(payment) is not None]:
        return signed[-1].id
    raise UsageError(
        "this wallet has no signed payment that is unconfirmed; see `assent payments`",
        code="no-unconfirmed-payment",
    )


def payment_to_cancel(wallet: SyncedWallet, name: str) -> bytes:
    """Return the id of the payment called `name`, or else of the newest one that is unconfirmed, open or not.

    A stopped payment counts, so that a repeated `assent cancel` does not go on to cancel an older one. A token's
    payment and a batch do not, because one may have been started at any moment.
    """
    if name:
        return find_named(wallet.ledger, name)
    state = wallet.ledger.state()
    for payment_id in wallet.ledger.index.newest(unpaid=True):
        if wallet.ledger.index.queue.is_token_or_batch(payment_id):
            continue
        if payment_id not in state.payments or not state.confirmations(state.payments[payment_id]):
            return payment_id
    raise UsageError(
        "this wallet has no unconfirmed payment; see `assent payments`", code="no-unconfirmed-payment"
    )


@dataclass(slots=True)
class ReplacementPlanner:
    """The `Planner` that bumps or cancels a payment, according to `role`.

    With `on_chain`, even an unsigned or stopped payment is cancelled by a transaction, which makes the result final.
    A bump ignores it.
    With `raises_estimate`, a bump pays the least that replaces the payment if the estimate is lower.
    Only with `from_amount` does a bump lower what a payee gets, except in a rescue or a move.
    A channel's funding can only be cancelled, and only once it is overdue.
    """

    wallet: SyncedWallet
    payment_id: bytes
    role: Role
    fee: Fee
    on_chain: bool = False
    raises_estimate: bool = False
    intent: Intending = field(default_factory=Intending)
    from_amount: bool = False
    _rate_kvb: int | None = None

    def __call__(self, earlier: Plan | None = None) -> Plan:
        """Return the plan. Raise UsageError if the payment has ended, and AlreadyPaid if a cancellation is too late."""
        revision, state = self.wallet.ledger.revision, self.wallet.ledger.state(self.payment_id)
        payment = state.payments[self.payment_id]
        if payment.channel is not None:
            return self._withdraw_from_channels(state, payment, revision)
        self._check_unfinished(state, payment)
        if payment.is_funding:
            self._check_overdue(state, payment)
        if payment.batch_id and self.role is Role.CANCEL:
            return self._leave_batch(state, payment, revision)
        payment = state.carrier(payment)
        role = self.role if payment.stop is None else Role.CANCEL  # a bump then raises the cancellation's fee
        plan = Plan(role, payment.record, revision, was_broadcast=was_broadcast(state, payment))
        if (
            role is Role.CANCEL
            and payment.stop is None
            and (not self.on_chain or payment.is_waiting)
            and _can_withdraw(state, payment)
        ):
            return replace(plan, stops=(StopRecord(state.now_ms, payment.id, b"", StopReason.WITHDRAW, ""),))
        if payment.is_waiting:
            raise ChainError(
                f"payment {payment.short_id} is queued and has no transaction yet, so there is no fee to raise",
                code="payment-queued",
            )
        pending = next((a for a in reversed(state.wanted(payment)) if a.record.role is role), None)
        if pending is not None and self._means(payment, pending):
            return replace(plan, followed=pending.record, attempt=uninstructed(pending, self.fee.rate_kvb))
        return self._replace(plan, state, payment)

    def _check_overdue(self, state: PaymentState, funding: Payment) -> None:
        if is_overdue(state, funding) and (self.role is Role.CANCEL or funding.stop is not None):
            return
        short_id = funding.short_id
        if state.standing(funding) is None:
            advice = f"until it is signed, `assent channel close {short_id}` cancels it"
        else:
            advice = (
                f"if it is not mined {overdue_when(funding)}, `assent cancel {short_id}` then frees its coins"
            )
        raise UsageError(
            f"payment {short_id} funds a channel, whose exit is signed for this very transaction, so it cannot be "
            f"replaced; {advice}",
            code="funding-not-replaceable",
        )

    def _withdraw_from_channels(self, state: PaymentState, payment: Payment, revision: int) -> Plan:
        if self.role is not Role.CANCEL or self.on_chain:
            raise UsageError(
                f"payment {payment.short_id} goes through a channel, so it has no transaction to replace",
                code="no-transaction",
            )
        if state.has_paid(payment):
            raise already_paid(state, payment, "it cannot be cancelled", lead="too late: ")
        self._check_unfinished(state, payment)
        stops = () if payment.stop else (StopRecord(state.now_ms, payment.id, b"", StopReason.WITHDRAW, ""),)
        return Plan(Role.CANCEL, payment.record, revision, stops=stops)

    def _leave_batch(self, state: PaymentState, member: Payment, revision: int) -> Plan:
        """Plan a member's withdrawal. A caller that names one payment must never cancel the others by surprise."""
        batch = state.carrier(member)
        if member.stop is not None or (self.on_chain and batch.attempts) or not _can_withdraw(state, batch):
            raise UsageError(
                f"payment {member.short_id} shares a transaction that can be cancelled only as a whole; to cancel "
                f"all {len(batch.members):,} payments, cancel their batch {batch.id.hex()}",
                code="cancel-whole-batch",
            )
        stop = StopRecord(state.now_ms, batch.id, b"", StopReason.WITHDRAW, "")
        return Plan(Role.CANCEL, member.record, revision, stops=(stop,), leaves_batch=True)

    def _check_unfinished(self, state: PaymentState, payment: Payment) -> None:
        if state.confirmations(payment) and self.role is Role.CANCEL:
            raise already_paid(state, payment, "it cannot be cancelled", lead="too late: ")
        if state.confirmations(payment):
            raise UsageError(
                f"payment {payment.short_id} is already confirmed", code="no-unconfirmed-payment"
            )
        can_be_mined = any(not state.graph.rivals(attempt.txid) for attempt in payment.paying)
        makes_final = self.role is Role.CANCEL and self.on_chain and can_be_mined
        if payment.stop is not None and is_over(state, payment) and not makes_final:
            raise UsageError(
                f"payment {payment.short_id} has already ended: {explain_stop(payment.stop)}; "
                "`assent payments` lists the open ones",
                code="no-unconfirmed-payment",
            )

    def _means(self, payment: Payment, pending: Attempt) -> bool:
        """Return True if the instruction repeats the one that made `pending`, instead of asking for a new attempt."""
        record, rate_kvb = pending.record, self.fee.rate_kvb
        if not pending.raw:
            if outdates(self.intent, self.wallet, pending):
                return False
            spend = read_payment(self.wallet, record.psbt, record.leaf).spend
            return payment.has_rate(pending, rate_kvb) and conforms(payment.record, record, spend)
        if self.role is Role.BUMP and pending.has_evidence:
            return rate_kvb == record.rate_kvb
        return rate_kvb is None or rate_kvb <= record.rate_kvb

    def _replace(self, plan: Plan, state: PaymentState, payment: Payment) -> Plan:
        if payment.record.kind is PaymentKind.REFUND:
            raise UsageError(
                "a signed refund cannot be cancelled; to raise its fee, run `assent swap refund ID --fee RATE`",
                code="refund-not-replaceable",
            )
        standing = state.standing(payment)
        original = standing or next(reversed(state.wanted(payment)), None) or payment.attempts[-1]
        evicted = [] if standing is None else _evicted(state, standing)
        if self._rate_kvb is None:
            self._rate_kvb = choose_rate(self.wallet, self.fee)
        record = original.record
        deadline_ms = state.now_ms + max(life_ms(offline=record.offline), payment.life_ms or 0)
        terms = AttemptTerms(
            plan.role,
            self._rate_kvb,
            deadline_ms,
            record.leaf,
            record.offline,
            intent=self._new_intent(payment),
        )
        may_raise = (self.role is not Role.BUMP or self.raises_estimate) and self.fee.rate_kvb is None
        terms, draft = outbidding(
            evicted, terms, partial(self._draft, state, payment, original), may_raise=may_raise
        )
        is_sweep = payment.record.kind is PaymentKind.SWEEP and not is_move(payment.record)
        if plan.role is Role.BUMP and is_sweep and not self.from_amount:
            raise bump_lowers_amount(payment.short_id)
        attempt = record_of(self.wallet, payment.id, self.wallet.psbt_of(draft), terms)
        superseded = [a for a in state.wanted(payment) if not a.raw and a.record.role is plan.role]
        notices = (
            *(AttemptSuperseded(a.paid_rate_kvb) for a in superseded),
            *ancestor_notices(state, attempt),
        )
        stops = superseding(state, payment)
        if plan.role is Role.CANCEL:
            stops += (StopRecord(state.now_ms, payment.id, b"", StopReason.CANCEL, ""),)
        return replace(plan, attempt=attempt, stops=stops, notices=notices, intent=self.intent)

    def _new_intent(self, payment: Payment) -> SignedIntent | None:
        """Return the given intent. Raise UsageError if a signed attempt had one, and there is no new one."""
        used = [attempt.intent for attempt in payment.attempts if attempt.raw and attempt.intent is not None]
        if used and not self.intent.signs and self.intent.given in (None, *used):
            raise UsageError(
                f"payment {payment.short_id} was signed under an intent, which serves one transaction, so its "
                "replacement needs a new one; nothing was changed",
                code="intent-needed",
            )
        return verified_intent(self.wallet, self.intent.given)

    def _draft(self, state: PaymentState, payment: Payment, original: Attempt, terms: AttemptTerms) -> Draft:
        selector = selector_for(self.wallet, state, terms, [payment])
        if terms.role is Role.CANCEL:
            return draft_cancel(selector, payment, terms.intent)
        if original not in state.wanted(payment):
            raise ChainError(
                f"the coins of payment {payment.short_id} were replaced, so it must be drafted again before a bump; "
                "repeat its command, or start `assent run`",
                code="payment-queued",
            )
        outpoints = [*sorted(original.inputs), *intent_coin(selector, terms.intent, original.inputs)]
        inputs, record = _coins(self.wallet, outpoints), payment.record
        if record.kind in SWEEPING:
            return selector.sweep(inputs, [], record.outputs[0].script)
        if not record.outputs:
            return selector.sweep(inputs, [], selector.terms.wallet.script(selector.terms.change))
        return selector.pay(inputs, [Output(o.script, o.sats) for o in record.outputs], confirmed_only=True)


def _can_withdraw(state: PaymentState, payment: Payment) -> bool:
    """Return True if no signed attempt of a payment stands. Only a synced wallet knows that its coins are gone."""
    is_known = state.graph.is_current or not any(attempt.raw for attempt in state.intended(payment))
    return is_known and state.standing(payment) is None


def draft_cancel(selector: Selector, payment: Payment, intent: SignedIntent | None) -> Draft:
    """Build a transaction that sends a payment's remaining inputs back to the wallet, frozen or not.

    Raise ChainError if none remains, because other payments have taken them.
    """
    state, wallet = selector.coins.state, selector.coins.wallet
    minable = [attempt for attempt in payment.paying if not state.graph.rivals(attempt.txid)]
    inputs = sorted(
        outpoint
        for outpoint in {outpoint for attempt in minable for outpoint in attempt.inputs}
        if state.reserved.get(outpoint, [payment]) == [payment]
        and outpoint not in state.graph.missing
        and (not payment.has_given_inputs or wallet.book.coin(outpoint) is not None)
        and state.will_exist(outpoint.txid)
    )
    for guard in minable:
        with suppress(ChainError):
            inputs = selector.conflicting([guard], inputs)
    if not inputs:
        raise ChainError(
            f"payment {payment.short_id} has no coin left to spend: other payments have taken them, or they left the "
            "chain; it becomes final once such a payment has six confirmations",
            code="nothing-to-cancel",
        )
    inputs += intent_coin(selector, intent, inputs)
    return selector.sweep(_coins(wallet, inputs), [], selector.terms.wallet.script(selector.terms.change))


def _coins(wallet: SyncedWallet, outpoints: Sequence[OutPoint]) -> list[Coin]:
    coins = [coin for outpoint in outpoints if (coin := wallet.book.coin(outpoint)) is not None]
    if len(coins) < len(outpoints):
        raise ChainError(
            "the wallet does not know all coins of this payment; run `assent rescan`", code="coin-unavailable"
        )
    return coins


def _evicted(state: PaymentState, original: Attempt) -> list[Attempt]:
    """Return the signed transactions that a replacement evicts. Raise UsageError if a later one pays somebody."""
    family = state.graph.with_descendants([original.txid]) - {original.txid}
    children = [a for p in state.holders() if (a := state.standing(p)) is not None and a.txid in family]
    for child in sorted(children, key=lambda attempt: -attempt.number):
        owner = state.owner(child.txid)
        if child.pays and owner is not None and owner.record.outputs:
            raise UsageError(
                "replacing this payment would undo a later payment that spends its change; "
                f"bump or cancel payment {owner.id.hex()} instead",
                code="dependent-payment",
            )
    return [original, *children]


def outbidding(
    evicted: Sequence[Attempt],
    terms: AttemptTerms,
    draft_at: Callable[[AttemptTerms], Draft],
    *,
    may_raise: bool,
) -> tuple[AttemptTerms, Draft]:
    """Draft a replacement of `evicted`. If the rate of `terms` is too low, raise it, or else raise UsageError."""
    draft = draft_at(terms)
    while (least_kvb := _least_rate_kvb(evicted, terms.rate_kvb, draft)) is not None:
        if not may_raise:
            raise UsageError(
                f"the fee is too low for a replacement; pay {-(-least_kvb // 100) / 10:.1f}sat/vB or more",
                code="replacement-fee-too-low",
            )
        terms = replace(terms, rate_kvb=least_kvb)
        draft = draft_at(terms)
    return terms, draft


def _least_rate_kvb(evicted: Sequence[Attempt], rate_kvb: int, draft: Draft) -> int | None:
    """Return the lowest fee rate at which nodes relay the replacement (BIP 125), or None if `draft` pays enough."""
    if not evicted:
        return None
    original = evicted[0]
    least_sats = sum(attempt.record.fee_sats for attempt in evicted) + -(-draft.vsize * _RELAY_KVB // 1000)
    original_kvb = original.record.fee_sats * 1000 // ChainTx.read(original.raw).vsize
    paid_kvb = draft.fee_sats * 1000 // draft.vsize
    if draft.fee_sats >= least_sats and paid_kvb > original_kvb:
        return None
    return max(-(-least_sats * 1000 // draft.vsize), original_kvb, rate_kvb) + 1
