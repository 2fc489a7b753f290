"""Drafts the transaction of a new attempt at a payment."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from assent._client.events import CoinsSpent
from assent._client.payment_state.nearest_labels import coin_labels
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from assent._client.payments.drafting.coins import Use, classify
from assent._client.payments.drafting.intending import check_fits, intent_coin, named_coin
from assent._client.payments.drafting.selection import Selector, unlocked_coins
from assent._client.payments.fees import terms_of
from assent._client.payments.order import Merging
from assent._client.payments.repeats.other_clients import pending_elsewhere, spends_elsewhere
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ChainError, UsageError
from cluster.protocol.messages.kinds import NO_ID, Request, SignedMessage
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    IntentRecord,
    PaymentKind,
    PaymentRecord,
    Role,
)
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.intents import SignedIntent
from cluster.protocol.requests.subject import Subject, read_once
from policy.profile.wording import sats
from taproot import CHANGE, Coin, OutPoint
from taproot import Payment as Output
from taproot.build import by_amount
from taproot.choose import Draft

__all__ = [
    "AttemptTerms",
    "as_usage_error",
    "coins_spent",
    "draft_payment",
    "read_payment",
    "record_of",
    "selector_for",
]


@dataclass(frozen=True, slots=True)
class AttemptTerms:
    """What may differ between the attempts of one payment. `coins` and `life_ms` are set if the user chose them."""

    role: Role
    rate_kvb: int
    deadline_ms: int
    leaf: str = ""
    offline: bool = False
    coins: frozenset[OutPoint] = frozenset()
    intent: SignedIntent | None = None
    life_ms: int | None = None
    is_by_token: bool = False

    def intent_records(self, attempt: AttemptRecord) -> list[IntentRecord]:
        """Return the records to store with an attempt that was drafted on these terms."""
        if self.intent is None:
            return []
        return [IntentRecord(attempt.at_ms, attempt.payments[0], attempt.txid, self.intent.signed)]

    @classmethod
    def of(cls, attempt: Attempt) -> AttemptTerms:
        """Return the terms of an earlier attempt, to draft it again. Coins that the owner chose stay."""
        record = attempt.record
        return cls(
            record.role,
            record.rate_kvb,
            attempt.deadline_ms,
            record.leaf,
            record.offline,
            coins=attempt.inputs if record.has_chosen_coins else frozenset(),
            life_ms=attempt.life_ms,
            is_by_token=record.is_by_token,
        )


def selector_for(
    wallet: SyncedWallet,
    state: PaymentState,
    terms: AttemptTerms,
    released: Collection[Payment],
    guards: Sequence[Attempt] = (),
    *,
    is_funding: bool = False,
) -> Selector:
    """Return a selector over the coins that an attempt may spend, if it must conflict with `guards`. See `classify`.

    Raise UsageError if one of the coins that the user chose cannot be spent now, and ChainError if a timelock
    blocks all coins.
    """
    building = terms_of(wallet, terms.rate_kvb, wallet.next_change(state), terms.leaf, offline=terms.offline)
    needed = {point for guard in guards for point in guard.inputs}
    if terms.intent is not None:
        needed.add(named_coin(terms.intent))
    coins = classify(wallet, state, released, terms.coins, is_funding=is_funding, needed=needed)
    if building.leaf is not None and coins.available:
        wallet.online()  # only the backend has the times of the coins' blocks
    candidates, locked = unlocked_coins(coins, building.leaf)
    if locked and not candidates:
        raise ChainError(f"no coin can be spent by this leaf yet: {locked}", code="leaf-locked")
    coins = replace(coins, locked=locked)
    if missing := terms.coins - candidates.keys():
        advice = coins.explain_unavailable() or "see `assent coins`"
        raise UsageError(f"coin {min(missing)} cannot be spent now; {advice}", code="coin-unavailable")
    chosen = {outpoint: candidates[outpoint] for outpoint in terms.coins}
    return Selector(coins, building, chosen or candidates)


def draft_payment(
    selector: Selector,
    payment: PaymentRecord,
    terms: AttemptTerms,
    guards: Sequence[Attempt],
    merging: Merging | None = None,
) -> Draft:
    """Build a transaction for `payment` that conflicts with all `guards`. `merging` limits a consolidation."""
    required = [*sorted(terms.coins), *intent_coin(selector, terms.intent, terms.coins)]
    if payment.kind is PaymentKind.CONSOLIDATE:
        named = [] if terms.coins else _coins(selector, required)
        return _consolidation(selector if terms.coins else selector.without_refused(), named, merging)
    selector, required = _for_retry(selector, payment, guards, required, may_add=not terms.coins)
    required = selector.conflicting(guards, required)
    inputs = _coins(selector, required)
    if payment.kind is PaymentKind.SWEEP:
        allowed = selector.without_refused().candidates
        spare = [held.coin for outpoint, held in allowed.items() if outpoint not in required]
        return selector.sweep(inputs, spare, payment.outputs[0].script)
    outputs = [Output(output.script, output.sats) for output in payment.outputs]
    return selector.settling(selector.pay(inputs, outputs), inputs, outputs)


def _consolidation(selector: Selector, required: Sequence[Coin], merging: Merging | None) -> Draft:
    economical = selector.terms.worth([held.coin for held in selector.candidates.values()])
    smallest = by_amount(coin for coin in economical if coin not in required)
    if merging is not None:
        small = [coin for coin in smallest if coin.amount_sats < merging.below_sats]
        smallest = small[: merging.most - len(required)]
    if len(required) + len(smallest) < 2:
        size = "" if merging is None else f" below {sats(merging.below_sats)}"
        parts = (
            f"nothing to consolidate: fewer than two spendable coins{size} are worth more than the fee to spend them",
            "a higher `--below` merges larger coins" if len(economical) >= 2 else "",
            selector.coins.explain_unavailable(),
        )
        raise UsageError("; ".join(filter(None, parts)), code="nothing-to-consolidate")
    return selector.sweep(required, smallest, selector.terms.wallet.script(selector.terms.change))


def _coins(selector: Selector, outpoints: Sequence[OutPoint]) -> list[Coin]:
    return [selector.candidates[outpoint].coin for outpoint in outpoints]


def record_of(wallet: SyncedWallet, payment_id: bytes, psbt: bytes, terms: AttemptTerms) -> AttemptRecord:
    """Return the record of an attempt, which `Authority.sign` has yet to sign. Raise UsageError for an invalid PSBT."""
    spend = read_payment(wallet, psbt, terms.leaf).spend
    if terms.intent is not None:
        check_fits(terms.intent, spend)
    paths = (output.path for output in spend.outputs)
    return AttemptRecord(
        wallet.ledger.now_ms(),
        payments=(payment_id,),
        role=terms.role,
        leaf=terms.leaf,
        rate_kvb=terms.rate_kvb,
        psbt=psbt,
        txid=spend.txid,
        inputs=tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs),
        outputs=tuple((output.script_pubkey, output.amount_sats) for output in spend.outputs),
        fee_sats=spend.fee_sats,
        vsize=spend.most_vsize,
        change_index=max((path.index for path in paths if path and path.branch == CHANGE), default=None),
        has_chosen_coins=bool(terms.coins),
        offline=terms.offline,
        deadline_ms=terms.deadline_ms,
        transaction=b"",
        instruction=None,
        life_ms=terms.life_ms,
        is_by_token=terms.is_by_token,
    )


def coins_spent(wallet: SyncedWallet, attempt: AttemptRecord) -> CoinsSpent:
    """Return the number and the labels of an attempt's coins, with the label of the largest coin first."""
    coins = by_amount(filter(None, (wallet.book.coin(OutPoint(*point)) for point in attempt.inputs)))
    labels = dict.fromkeys(filter(None, coin_labels(wallet.ledger, coins[::-1])))
    return CoinsSpent(len(attempt.inputs), tuple(labels))


def read_payment(
    wallet: SyncedWallet, psbt: bytes, leaf: str, note: str = "", intent: SignedMessage | None = None
) -> Subject:
    """Parse a payment's PSBT as the nodes will. Raise UsageError if they would reject it."""
    party = wallet.ledger.party
    client = NO_ID if party is None else party.part.identity
    with as_usage_error():
        return read_once(wallet.known.wallet, Request(psbt, note, NO_ID, intent, leaf), client)


@contextmanager
def as_usage_error() -> Iterator[None]:
    """Turn a BadRequest in the `with` block into a UsageError about the payment."""
    try:
        yield
    except BadRequest as bad:
        raise UsageError(f"invalid payment: {bad}", code="invalid-payment") from None


def _for_retry(
    selector: Selector,
    record: PaymentRecord,
    guards: Sequence[Attempt],
    required: Sequence[OutPoint],
    *,
    may_add: bool,
) -> tuple[Selector, list[OutPoint]]:
    """Return `selector` and `required`, with the other clients' coins that a retry needs if it `may_add` any.

    An equal transaction that spends a coin of an earlier attempt may pay the same bill. The retry must conflict with it
    too, and raises ClusterError if it cannot.
    """
    payment, coins, inputs = Payment(record), selector.coins, list(required)
    if not guards or not record.replaces or payment.is_own_bill:
        return selector, inputs
    reserved = coins.by_use[Use.RESERVED] if may_add else []
    taken = {it.coin.outpoint: it for it in reserved if it.height and it.coin.outpoint in coins.taken}
    usable = {**selector.candidates, **taken}
    for rival in spends_elsewhere(coins.wallet):
        shared = {point for guard in guards for point in guard.inputs & rival.inputs}
        if shared and payment.is_within(rival.payees) and rival.inputs.isdisjoint(inputs):
            if shared.isdisjoint(usable):
                raise pending_elsewhere(rival, "a new --key without --replaces")
            inputs.append(min(shared & usable.keys()))
    for guard in guards:
        if not coins.state.graph.conflicting(guard.txid, {*selector.candidates, *inputs}):
            inputs += sorted(guard.inputs & taken.keys())[:1]
    needed = {point: taken[point] for point in inputs if point in taken}
    return replace(selector, candidates={**selector.candidates, **needed}), inputs
