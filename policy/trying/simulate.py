"""Replays a wallet's past requests under a draft policy, and reports those that it would have treated
differently.

The replay keeps the draft's own budgets. A spend is charged to them if the draft approves it automatically, or
if it was signed and the draft does not refuse it. The report compares each policy's initial outcome, before any
manual approval, so it also shows how often the draft would have asked.
"""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from curve import tagged_hash
from policy.budget.book import Book
from policy.budget.bookings import Booking
from policy.budget.clock import ClockReading
from policy.budget.tally import Paid, Tally
from policy.judging.asked import has_allowance
from policy.judging.facts import AgeFacts, ChainUnknown, Facts, OwnerSaid
from policy.judging.judge import judge
from policy.judging.layer import judge_layer
from policy.judging.swapping import ended_swaps
from policy.judging.tags import CHAIN_QUORUM
from policy.profile.cases import Case
from policy.profile.profile import Profile
from policy.profile.spend_words import describe
from policy.trying.golden import facts_of
from policy.verdict import Judgement, Outcome
from taproot import OutPoint

MAX_REASONS = 3
"""The maximum number of reasons reported for each difference."""

_NOT_REPLAYED = ChainUnknown(CHAIN_QUORUM, "a replay has no facts of the chain")
"""A draft that names oracles is judged as if they were away."""


@dataclass(frozen=True, slots=True)
class Event:
    """A past spend request, to be judged again under a draft policy.

    `said` is the original verdict before any manual approval. `signed` is True if this node signed in the end.
    The replay supplies its own spending history, clock and approvals, ignoring those in `facts`.
    """

    id: str
    at_ms: int
    facts: Facts
    said: Outcome
    signed: bool
    has_failed: bool = False
    """True for a payment through channels that was approved and failed, which uses no budget."""


@dataclass(frozen=True, slots=True)
class Surprise:
    """A past request that a draft policy judges differently: `said` is the real verdict and `would` the draft's."""

    id: str
    at_ms: int
    lines: tuple[str, ...]
    said: Outcome
    would: Outcome
    signed: bool
    codes: tuple[str, ...]
    reasons: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Report:
    """The result of replaying past requests under a draft policy: verdict counts, and the requests that differ."""

    events: int
    said: Mapping[Outcome, int]
    would: Mapping[Outcome, int]
    surprises: tuple[Surprise, ...]


def simulate(profile: Profile, history: Sequence[Event]) -> Report:
    """Replay past requests under the draft `profile`, tracking its spending limits, and report what would change."""
    books: dict[tuple[str, str], Book] = {}
    lockups: dict[bytes, tuple[frozenset[OutPoint], ...]] = {}
    open_swaps: dict[tuple[str, str], dict[bytes, int]] = {}
    paid: dict[tuple[str, str], set[bytes]] = {}
    said: Counter[Outcome] = Counter()
    would: Counter[Outcome] = Counter()
    surprises: list[Surprise] = []
    listed = dict.fromkeys(profile.listed_scripts, 0)
    for event in sorted(history, key=lambda event: event.at_ms):
        wallet = (event.facts.wallet.name, event.facts.wallet.network.value)
        spend = event.facts.spend
        facts = replace(
            event.facts,
            book=books.get(wallet, Book()),
            clock=ClockReading(event.at_ms, in_doubt=False),
            owner_said=None,
            people=(),
            waiting_since_ms=None,
            age=AgeFacts(),
            chain_unknown=_NOT_REPLAYED if profile.oracles and event.facts.chain is None else None,
            listed_since_ms=listed,
            listed_wallets=profile.listed_wallets,
            lockups=lockups,
            paid_by_channel=frozenset(paid.setdefault(wallet, set()) & {out.payee for out in spend.outputs}),
            intent_paid_by=None,
            debts=None,
            # The height of the time is not stored, so the limit on a payment's last block is not tried.
            assumed_tip=None if spend.channel_payment is None else spend.channel_payment.last_block - 1,
            open_swaps=open_swaps.setdefault(wallet, {}),
        )
        judgement = judge(profile, facts)
        said[event.said] += 1
        would[judgement.outcome] += 1
        if judgement.outcome is not event.said:
            surprises.append(_surprise(event, judgement))
        if judgement.outcome is Outcome.APPROVE or (event.signed and judgement.outcome is not Outcome.REFUSE):
            grant = b"" if judgement.booking is None else judgement.booking.grant
            book, booking = books.get(wallet, Book()), facts.booking(event.at_ms, grant)
            booking = replace(booking, asked=_would_be_asked(profile, facts))
            if spend.channel_payment is None:
                books[wallet] = book.with_booking(booking)
                _lock(facts, lockups, open_swaps[wallet])
            elif not event.has_failed and not _is_lent(profile, facts):
                books[wallet] = _with_payment(book, booking)
                paid[wallet].add(spend.outputs[0].payee)
    surprises.sort(key=lambda surprise: (-surprise.would, surprise.said, surprise.at_ms))
    return Report(len(history), dict(said), dict(would), tuple(surprises))


def _is_lent(profile: Profile, facts: Facts) -> bool:
    from policy.judging.lightning.loops import lent_terms  # imported late: most wallets have no channels

    return lent_terms(profile, facts.spend) is not None


def _would_be_asked(profile: Profile, facts: Facts) -> bool:
    """Return True if the allowances would leave out a spend, once everybody who is asked has approved it."""
    approved, found = replace(facts, owner_said=OwnerSaid(yes=True)), set()
    layer: Profile | None = profile
    while layer is not None:
        found.add(judge_layer(layer, approved).asked if has_allowance(layer) else None)
        layer = layer.base
    return found - {None} == {True}


def _surprise(event: Event, judgement: Judgement) -> Surprise:
    reasons = tuple(r.text for r in judgement.reasons if r.outcome is judgement.outcome)[:MAX_REASONS]
    lines = describe(event.facts.spend)
    return Surprise(
        event.id, event.at_ms, lines, event.said, judgement.outcome, event.signed, judgement.codes, reasons
    )


def _with_payment(book: Book, booking: Booking) -> Book:
    """Count a payment through channels with its whole fee cap."""
    tally, [(payee, sats)] = book.payments or Tally(), booking.payments
    parties = payee, booking.initiator, booking.grant, True
    tally.add(Paid(booking.at_ms, *parties, sats, booking.fee_sats, asked=booking.asked))
    return dataclasses.replace(book, payments=tally)


def _lock(
    facts: Facts, lockups: dict[bytes, tuple[frozenset[OutPoint], ...]], open_swaps: dict[bytes, int]
) -> None:
    """Record a spend's Lightning swaps in `lockups` and `open_swaps`, as a node that signed it would.

    Swaps from a history file have no invoice and are skipped, so each counts as new and already paid.
    """
    real = [swap for _, swap in facts.spend.swaps if swap.invoice.text]
    for payment_hash in ended_swaps(facts) if real else ():
        del open_swaps[payment_hash]
    for swap in real:
        payment_hash, coins = (
            swap.invoice.payment_hash,
            frozenset(coin.outpoint for coin in facts.spend.inputs),
        )
        lockups[payment_hash], open_swaps[payment_hash] = (
            (*lockups.get(payment_hash, ()), coins),
            swap.timeout,
        )


def event_of(profile: Profile, case: Case, number: int, *, said: Outcome, signed: bool) -> Event:
    """Convert a test case into a request to replay. Give each a unique `number`, which seeds its coins and id."""
    facts = facts_of(profile, case)
    label = number.to_bytes(8, "big")
    inputs = tuple(
        replace(coin, outpoint=OutPoint(tagged_hash("assent/policy/event", label, coin.outpoint.txid), 0))
        for coin in facts.spend.inputs
    )
    spend_id = tagged_hash("assent/policy/event", label)
    facts = replace(facts, spend=replace(facts.spend, inputs=inputs), spend_id=spend_id)
    return Event(case.name, case.at_ms, facts, said, signed)
