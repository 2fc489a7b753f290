"""A plan: the records that an instruction would add. A front end shows it, and `commit` then stores it."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from msgspec import structs

from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment, Status
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.authority import Authority
from assent._client.payments.drafting.drafting import coins_spent, read_payment
from assent._client.payments.drafting.intending import intent_for
from assent._client.payments.drafting.selection import ancestors_of, fee_shortfall
from assent._client.payments.events import AncestorsUsed, PaymentWithdrawn, WithdrawnByRescue
from assent._client.payments.order import Intending, Order
from assent._client.payments.planning.batches import batch_without
from assent._client.payments.planning.once import check_unpaid
from assent._client.payments.repeats.repeats import was_broadcast
from assent._client.payments.wording import shown_txid, summarise
from assent._client.syncing.state import SyncedWallet
from assent.events import Event
from cluster.errors import StateError
from cluster.protocol.members.predecessors import earlier_keys
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    IntentRecord,
    PaymentKind,
    PaymentRecord,
    QueuedRecord,
    Role,
    StopReason,
    StopRecord,
)
from cluster.protocol.records.log import Body
from taproot import Network, OutPoint

__all__ = [
    "Plan",
    "Planner",
    "StalePlan",
    "ancestor_notices",
    "commit",
    "displaced_by",
    "following",
    "queue_stops",
    "superseding",
    "uninstructed",
    "withdrawing",
]


@dataclass(frozen=True, slots=True)
class Plan:
    """What starting, bumping or cancelling a payment would do. Nothing has been stored.

    Attributes:
        role: which of the three it is.
        revision: the `Ledger.revision` at which the plan was made.
        is_new: the payment has no record yet.
        attempt: the transaction to record and request, or None if the plan only follows or withdraws a payment.
        followed: the recorded attempt that the plan waits for, if it has no new one.
        stops: the payments and attempts that the plan stops.
        leaves_batch: the plan withdraws the payment from its batch, whose other members get a new one.
        was_broadcast: the payment was broadcast or confirmed before this instruction.
        notices: what the user should know, apart from the transaction itself.
        order: what a new payment was planned from, if it pays a bill.
        intent: where the intent of the new attempt comes from.
        queued: set if a new payment gets no attempt yet, and waits for its coins.
        adopted: the first attempt of a new payment whose transaction was signed elsewhere.
    """

    role: Role
    payment: PaymentRecord
    revision: int
    is_new: bool = False
    attempt: AttemptRecord | None = None
    followed: AttemptRecord | None = None
    stops: tuple[StopRecord, ...] = ()
    was_broadcast: bool = False
    notices: tuple[Event, ...] = ()
    leaves_batch: bool = False
    order: Order | None = None
    intent: Intending = field(default_factory=Intending)
    queued: QueuedRecord | None = None
    adopted: AttemptRecord | None = None

    @property
    def is_urgent(self) -> bool:
        """True for a cancellation, refund or rescue. Its coins are given, so it waits for no list of other payments."""
        return self.role is Role.CANCEL or self.payment.kind in (PaymentKind.REFUND, PaymentKind.RESCUE)

    @property
    def transaction(self) -> AttemptRecord | None:
        """The attempt that the instruction is about, new or not."""
        return self.attempt or self.followed

    def has_effect_of(self, other: Plan) -> bool:
        """Return True if both plans would request the same PSBT and stop the same payments."""
        return self._effect() == other._effect()

    def has_summary_of(self, shown: Plan) -> bool:
        """Return True if this plan differs from `shown` only in its coins and change, at no higher fee or risk."""
        new, old = self.attempt, shown.attempt
        if new is None or old is None or self.payment.kind is not PaymentKind.PAY:
            return self.has_effect_of(shown)
        is_same = replace(self, attempt=old).has_effect_of(shown) and self._warnings() == shown._warnings()
        is_riskier = self._has_ancestors() and not shown._has_ancestors()
        return is_same and not is_riskier and new.role is old.role and new.fee_sats <= old.fee_sats

    def _has_ancestors(self) -> bool:
        return any(isinstance(notice, AncestorsUsed) for notice in self.notices)

    def _warnings(self) -> list[Event]:
        return [notice for notice in self.notices if not isinstance(notice, AncestorsUsed)]

    def _effect(self) -> tuple[object, ...]:
        psbt = None if self.transaction is None else self.transaction.psbt
        return self.payment.id, psbt, {(stop.payment, stop.txid, stop.reason) for stop in self.stops}


Planner = Callable[[Plan | None], Plan]
"""Makes a plan from the current records. Given an earlier plan, it keeps that plan's transaction if it can."""


class StalePlan(StateError):
    """The wallet has changed since a plan was shown, and the instruction would now do something else."""

    code = "stale-draft"


def commit(
    wallet: SyncedWallet,
    plan: Plan,
    planner: Planner,
    authority: Authority,
    *,
    was_shown: bool,
    only_summary: bool = False,
) -> Plan:
    """Sign and store a plan under the client's lock, and return the plan that was stored.

    If other payments have changed in the meantime, `planner` makes the plan again. This process then holds the
    payment's lock, unless another one does.

    Raises:
        StalePlan: the new plan differs from the one that the user `was_shown`. Nothing was stored. With
            `only_summary`, the user saw only the number and labels of the coins, so a payment may have others.
    """
    ledger = wallet.ledger
    with ledger.locked():
        refresh(ledger)
        if plan.revision != ledger.revision:
            shown, plan = plan, planner(plan)
            is_alike = only_summary and plan.has_summary_of(shown) and _spends_no_more(wallet, plan, shown)
            if was_shown and not (is_alike or plan.has_effect_of(shown)):
                raise StalePlan("the wallet has changed since this draft was made; review it and try again")
        records: list[Body] = [plan.payment] if plan.is_new else []
        if plan.order is not None:  # the revision does not show the payments of other wallets
            with all_wallets(ledger) as wallets:
                check_unpaid(wallets, plan.order, plan.payment.replaces)
            records += plan.order.bill_records(plan.payment)
        if plan.leaves_batch:  # before the old batch's stop, which then reaches only this member
            records += batch_without(ledger, authority, plan.payment.id)
        records += () if plan.adopted is None else (plan.adopted,)
        records += (*plan.stops, *queue_stops(wallet, plan))
        if plan.attempt is not None:
            records.append(authority.sign(plan.payment, plan.attempt))
            records += _intent_records(wallet, plan.intent, plan.attempt, authority)
        elif plan.queued is not None:
            records.append(authority.sign(plan.payment, plan.queued))
        else:
            records += _renewed(ledger, plan, authority)
        wallet.locks.take(plan.payment.id)
        if records:
            ledger.append(records)
            refresh(ledger)
    return plan


def _spends_no_more(wallet: SyncedWallet, plan: Plan, shown: Plan) -> bool:
    """Return True if a plan has no more coins than the one that was shown, and no other label."""
    if plan.attempt is None or shown.attempt is None:
        return False
    new, old = coins_spent(wallet, plan.attempt), coins_spent(wallet, shown.attempt)
    return new.count <= old.count and set(new.labels) <= set(old.labels)


def queue_stops(wallet: SyncedWallet, plan: Plan) -> list[StopRecord]:
    """Report the payments without coins that a rescue withdraws, and return their stops. Hold the client's lock.

    They are no part of the plan, or a program that keeps queueing could make every plan of the rescue stale.
    """
    if plan.payment.kind is not PaymentKind.RESCUE or plan.role is Role.CANCEL:
        return []
    state = wallet.ledger.state(*wallet.ledger.index.queue.all_waiting())
    queued = [
        payment
        for payment in state.holders()
        if state.status(payment) is Status.QUEUED
        and not (payment.has_given_inputs or payment.is_funding)
        # Until the wallet is synced, a broadcast payment can seem to have lost its coins.
        and (state.graph.is_current or not any(attempt.raw for attempt in payment.attempts))
    ]
    for payment in queued:
        wallet.progress(WithdrawnByRescue(summarise(payment, wallet.book.wallet.network)))
    return [StopRecord(state.now_ms, p.id, b"", StopReason.WITHDRAW, "a rescue withdrew it") for p in queued]


def _intent_records(
    wallet: SyncedWallet, intending: Intending, attempt: AttemptRecord, authority: Authority
) -> list[Body]:
    intent = intending.given
    if intending.signs:
        intent = intent_for(authority, attempt, read_payment(wallet, attempt.psbt, attempt.leaf).spend)
    return [] if intent is None else [IntentRecord(attempt.at_ms, attempt.payments[0], attempt.txid, intent)]


def _renewed(ledger: Ledger, plan: Plan, authority: Authority) -> list[Body]:
    """Return a new instruction for a repeated command whose attempt an earlier key of this client has signed."""
    if plan.followed is None or ledger.party is None or ledger.party.roster_store is None:
        return []
    keys = ledger.client_wallets().predecessors.union(
        earlier_keys(ledger.party.roster_store.history, authority.identity.public)
    )
    return [record for key in keys if (record := authority.renew(plan.payment, plan.followed, key))]


def following(wallet: SyncedWallet, payment_id: bytes, txid: bytes) -> Plan:
    """Return a plan that adds nothing, and only follows the attempt `txid` of a recorded payment."""
    state = wallet.ledger.state(payment_id)
    payment, attempt = state.payments[payment_id], state.attempt(txid)
    assert attempt is not None
    record, is_sent = attempt.record, was_broadcast(state, payment)
    return Plan(record.role, payment.record, wallet.ledger.revision, followed=record, was_broadcast=is_sent)


def superseding(state: PaymentState, payment: Payment) -> tuple[StopRecord, ...]:
    """Return the stops that withdraw a payment's unsigned attempts, so that a late signature is never broadcast."""
    unsigned = [attempt for attempt in state.intended(payment) if not attempt.raw]
    return tuple(StopRecord(state.now_ms, payment.id, a.txid, StopReason.WITHDRAW, "") for a in unsigned)


def displaced_by(state: PaymentState, coins: Collection[OutPoint], own: Collection[Payment]) -> list[Payment]:
    """Return the payments that give way when the user chooses `coins`: unsigned ones, and failed cancellations."""
    holders = {
        payment for outpoint in coins for payment in state.reserved.get(outpoint, ()) if payment not in own
    }
    return [
        payment
        for payment in sorted(holders, key=lambda payment: payment.number)
        if (state.best(payment) is None if payment.stop is None else not state.wanted(payment))
    ]


def withdrawing(plan: Plan, state: PaymentState, displaced: Collection[Payment], network: Network) -> Plan:
    """Return `plan` with a stop and a notice for each of the `displaced` payments that is not stopped yet."""
    unsigned = [payment for payment in displaced if payment.stop is None]
    stops = (StopRecord(state.now_ms, p.id, b"", StopReason.WITHDRAW, "") for p in unsigned)
    notices = (PaymentWithdrawn(summarise(p, network)) for p in unsigned)
    return replace(plan, stops=(*plan.stops, *stops), notices=(*plan.notices, *notices))


def uninstructed(attempt: Attempt, rate_kvb: int | None) -> AttemptRecord | None:
    """Return the record of an unsigned attempt that has no instruction, or None for any other attempt.

    Repeating its command gives it one, and tells the fee rate that was typed.
    """
    record = attempt.record
    if attempt.raw or record.instruction is not None:
        return None
    return structs.replace(record, rate_kvb=rate_kvb or record.rate_kvb)


def ancestor_notices(state: PaymentState, attempt: AttemptRecord) -> tuple[Event, ...]:
    """Return a notice that names the unconfirmed ancestors of a new attempt, if it has any."""
    ancestors = ancestors_of(state, [OutPoint(*outpoint) for outpoint in attempt.inputs])
    if not ancestors:
        return ()
    extra_sats = fee_shortfall(state, ancestors, attempt.rate_kvb)
    return (AncestorsUsed(tuple(sorted(map(shown_txid, ancestors))), extra_sats),)
