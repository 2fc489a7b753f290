"""Plans a payment whose inputs are given rather than selected: a swap's refund, or a rescue."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass, replace

from msgspec import structs

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment, life_ms
from assent._client.payments.drafting.drafting import AttemptTerms, record_of
from assent._client.payments.events import AttemptSuperseded, PaymentOutranked, PaymentResumed
from assent._client.payments.fees import choose_rate
from assent._client.payments.order import Order
from assent._client.payments.planning.plan import (
    Plan,
    displaced_by,
    following,
    queue_stops,
    superseding,
    uninstructed,
    withdrawing,
)
from assent._client.payments.repeats.repeats import was_broadcast
from assent._client.payments.wording import summarise
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError
from cluster.protocol.records.client.payments import AttemptRecord, PaymentKind, Role
from policy.profile.wording import rate

__all__ = ["GivenPlanner"]


@dataclass(slots=True)
class GivenPlanner:
    """The `Planner` that moves exactly `order.coins`. `build` returns the PSBT for a fee rate in sat/kvB.

    An order repeats the open payment to the same place with which it shares a coin. Other coins, or another explicit
    fee rate, give that payment a new attempt.
    """

    wallet: SyncedWallet
    order: Order
    build: Callable[[int], bytes]
    _rate_kvb: int | None = None

    def match(self, state: PaymentState) -> Payment | None:
        """Return the open payment that the order repeats, or None."""
        equal = (p for p in state.holders() if p.fingerprint == self.order.fingerprint and p.stop is None)
        # The coins that a rescue's newest attempt has dropped need a payment of their own.
        first = -1 if self.order.kind is PaymentKind.RESCUE else 0
        sharing = [
            p
            for p in equal
            if any(attempt.inputs & self.order.coins for attempt in state.intended(p)[first:])
        ]
        return sharing[-1] if sharing else None

    def __call__(self, earlier: Plan | None = None) -> Plan:
        """Return the plan. Raise UsageError if the fee rate is below that of a transaction already broadcast."""
        revision, state = self.wallet.ledger.revision, self.wallet.ledger.state()
        payment = self.match(state)
        if payment is None:
            return self._start(state, revision, earlier)
        newest, signed = next(reversed(state.wanted(payment)), None), state.best(payment)
        plan = Plan(Role.PAY, payment.record, revision, was_broadcast=was_broadcast(state, payment))
        resumed = PaymentResumed(payment.short_id, "")
        if newest is not None and self._means(payment, newest):
            plan = replace(plan, role=newest.record.role, followed=newest.record, notices=(resumed,))
            return replace(plan, attempt=uninstructed(newest, self.order.fee.rate_kvb))
        plan = replace(plan, stops=superseding(state, payment))
        if signed is not None and self._means(payment, signed):
            return replace(plan, followed=signed.record, notices=(resumed,))
        terms = self._terms(state, Role.PAY if signed is None else Role.BUMP)
        if signed is not None and signed.was_broadcast and terms.rate_kvb < signed.record.rate_kvb:
            raise UsageError(
                f"payment {payment.short_id} is already broadcast at {rate(signed.paid_rate_kvb)}; "
                "only a higher fee rate can replace it",
                code="replacement-fee-too-low",
            )
        notices = tuple(AttemptSuperseded(a.paid_rate_kvb) for a in state.wanted(payment) if not a.raw)
        attempt = record_of(self.wallet, payment.id, self.build(terms.rate_kvb), terms)
        return self._with_attempt(replace(plan, role=terms.role, notices=notices), state, attempt)

    def _means(self, payment: Payment, attempt: Attempt) -> bool:
        return attempt.inputs == self.order.coins and payment.has_rate(attempt, self.order.fee.rate_kvb)

    def record_signed(self, raw: bytes) -> Plan:
        """Store the order with its transaction `raw`, which was signed without the driver. This needs no key."""
        ledger = self.wallet.ledger
        with ledger.locked():
            plan = self()
            assert plan.transaction is not None
            known = ledger.state(plan.payment.id).attempt(plan.transaction.txid)
            if plan.attempt is not None or known is None or not known.raw:
                attempt = structs.replace(plan.transaction, transaction=raw, instruction=None)
                stops = (*plan.stops, *queue_stops(self.wallet, plan))
                ledger.append([*([plan.payment] if plan.is_new else []), *stops, attempt])
        return plan

    def _start(self, state: PaymentState, revision: int, earlier: Plan | None) -> Plan:
        payment_id = earlier.payment.id if earlier is not None and earlier.is_new else os.urandom(16)
        terms = self._terms(state, Role.PAY)
        attempt = record_of(self.wallet, payment_id, self.build(terms.rate_kvb), terms)
        if (owner_id := self._standing_owner(attempt.txid)) is not None:
            return following(self.wallet, owner_id, attempt.txid)
        record = self.order.record(payment_id, state.now_ms, terms.rate_kvb, terms.deadline_ms)
        return self._with_attempt(Plan(Role.PAY, record, revision, is_new=True), state, attempt)

    def _standing_owner(self, txid: bytes) -> bytes | None:
        """Return the id of the payment whose mined or signed attempt is this very transaction, or None."""
        state = self.wallet.ledger.state(self.wallet.ledger.index.owner(txid) or b"")
        owner = state.owner(txid)
        if owner is None:
            return None
        return (
            owner.id if state.graph.confirmations(txid) or state.best(owner) is state.attempt(txid) else None
        )

    def _terms(self, state: PaymentState, role: Role) -> AttemptTerms:
        order = self.order
        if self._rate_kvb is None:
            # A backend that claims a high minimum fee must not be able to stop a rescue.
            is_rescue = order.kind is PaymentKind.RESCUE
            self._rate_kvb = order.fee.rate_kvb if is_rescue else choose_rate(self.wallet, order.fee)
        assert self._rate_kvb is not None  # a rescue always has an explicit rate
        return AttemptTerms(role, self._rate_kvb, state.now_ms + life_ms(offline=False), coins=order.coins)

    def _with_attempt(self, plan: Plan, state: PaymentState, attempt: AttemptRecord) -> Plan:
        network, coins = self.wallet.book.wallet.network, self.order.coins
        own = [payment for payment in state.holders() if payment.id == plan.payment.id]
        outranked = (
            PaymentOutranked(summarise(payment, network))
            for payment in state.holders()
            if payment not in own and (signed := state.standing(payment)) and signed.inputs & coins
        )
        plan = replace(plan, attempt=attempt, notices=(*plan.notices, *outranked))
        return withdrawing(plan, state, displaced_by(state, coins, own), network)
