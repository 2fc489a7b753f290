"""Evaluates a node's profile on synthetic spends, to find out which approvals the node needs before it signs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import product

from msgspec import structs

from policy.budget.book import Book
from policy.budget.bookings import Booking
from policy.budget.clock import ClockReading
from policy.exposure.circumstances import Circumstance
from policy.exposure.places import Place, clauses_of, layers
from policy.judging import tags
from policy.judging.facts import AgeFacts, ChainFacts, CoinFacts, Facts, OwnerSaid, PersonSaid, WalletFacts
from policy.judging.grants import Grant
from policy.judging.intents import Intent
from policy.judging.judge import judge
from policy.judging.when.conditions import said_of
from policy.profile.cases import CaseSwap
from policy.profile.made_up_swaps import made_up_payment
from policy.profile.named_wallets import has_sample
from policy.profile.profile import Clause, Profile, Tier, Written
from policy.profile.setting import FEE_MIN, FEE_MIN_RATE
from policy.profile.values import People
from policy.quorum import NO_DEMANDS, Conditions
from policy.verdict import Judgement, Outcome
from taproot import SIGHASH_DEFAULT, OutPoint, Spend, SpendInput
from taproot.spend import MAX_MONEY_SATS

_SPEND_ID = b"\x77" * 32
_LONG_AGO = 1
_TIP_HEIGHT = 100_000_000
_MOST_PEOPLE = 64
_GRANTED = frozenset({tags.GRANT, tags.GRANT_SUM, tags.GRANT_COUNT, tags.GRANT_EXPIRED})
_FAR_MS = 400 * 86_400_000


@dataclass(frozen=True, slots=True, order=True)
class Need:
    """What must happen before a node signs. The flags: owner approves, others approve, pre-approval, delay."""

    owner: bool = False
    people: bool = False
    grant: bool = False
    wait: bool = False

    @property
    def humans(self) -> bool:
        """True if a person must approve the spend, either when asked or in advance by a grant."""
        return self.owner or self.people or self.grant

    @property
    def words(self) -> str:
        """A short label, such as "owner+wait" or "alone"."""
        names = ("owner", "people", "grant", "wait")
        given = (self.owner, self.people, self.grant, self.wait)
        return "+".join(name for name, is_needed in zip(names, given, strict=True) if is_needed) or "alone"


ALONE = Need()


@dataclass(frozen=True, slots=True)
class Answer:
    """What a node's policy requires to sign a sample spend. `need` is None if the node refuses in any case.

    `lasting` has the conditions that remain once every `or_after` has passed, or is None if none applies.
    """

    need: Need | None
    conditions: Conditions = NO_DEMANDS
    tiers: tuple[str, ...] = ()
    codes: tuple[str, ...] = ()
    lasting: Conditions | None = None

    def conditions_if(self, *, is_patient: bool) -> Conditions:
        """Return the conditions on the other signers, at once or for a requester who waits."""
        return self.lasting if is_patient and self.lasting is not None else self.conditions


@dataclass(frozen=True, slots=True)
class Member:
    """One node, as modelled when analysing which nodes can sign which payments.

    The sample spends pay no fee, so `profile` is the node's policy without its fee minimums. `digest`
    identifies the unmodified policy. If `is_unaided` is set, the analysis assumes that no person approves
    anything.
    """

    role: str
    profile: Profile
    digest: bytes
    is_unaided: bool = False

    @classmethod
    def of(cls, role: str, profile: Profile) -> Member:
        """Prepare a node with this role and active profile for analysis, by removing its minimum fees."""
        return cls(role, feeless(profile), profile.digest)

    @property
    def needs(self) -> tuple[Need, ...]:
        """Every combination of approvals and delay that this node's policy might require, least demanding first."""
        tiers = [tier for layer in layers(self.profile) for tier in layer.tiers]
        asks = [tier.then.ask for tier in tiers if tier.then.ask is not None]
        owner = any(ask.owner for ask in asks)
        people = any(ask.people.groups or ask.distinct for ask in asks)
        people = people or any(clause.key == "approved_by" for clause in clauses_of(self.profile))
        grant = any(tier.then.grant for tier in tiers)
        wait = any(tier.then.wait for tier in tiers)
        candidates = [
            Need(*given)
            for given in product(
                *([False, True] if useful else [False] for useful in (owner, people, grant, wait))
            )
        ]
        candidates = [need for need in candidates if not (self.is_unaided and need.humans)]
        return tuple(sorted(candidates, key=lambda n: (n.owner + n.people + n.grant, n.wait, n)))


def feeless(profile: Profile) -> Profile:
    """Return the profile with its minimum fee and minimum fee rate removed."""
    none: dict[str, Written[int | None]] = {FEE_MIN.key: Written(None), FEE_MIN_RATE.key: Written(None)}
    base = None if profile.base is None else feeless(profile.base)
    return replace(profile, written={**profile.written, **none}, base=base)


def made_spend(place: Place, sats: int, now: Circumstance, profile: Profile) -> Spend:
    """Build a synthetic spend of one coin worth `sats`, paid in full to the destination `place`, with no fee."""
    if place.by_channel:
        return made_up_payment(profile.network, sats, place.script, CaseSwap())
    each, rest = divmod(sats, now.outputs)
    amounts = [each + (number < rest) for number in range(now.outputs)]
    sequence = 0xFFFFFFFD if now.replaceable else 0xFFFFFFFE
    coin = SpendInput(now.coin, sats, _own_script(), sequence, SIGHASH_DEFAULT, now.path)
    outputs = tuple(place.output(index, amount) for index, amount in enumerate(amounts))
    return Spend(profile.network, 2, 0, (coin,), outputs, 0, 200, b"", bytes(32), 2, 200)


def _own_script() -> bytes:
    return b"\x51\x20" + b"\x33" * 32


def facts_for(
    member: Member, place: Place, sats: int, now: Circumstance, wallet: WalletFacts, book: Book | None = None
) -> Facts:
    """Build the policy engine's input for a sample payment of `sats` to `place`, with no approvals given yet."""
    spend = made_spend(place, sats, now, member.profile)
    payments = tuple((out.payee, out.amount_sats) for out in spend.outputs_to_others)
    intent = Intent(b"\x01" * 32, now.device, now.coin, payments, 2**50, now.now_ms + _FAR_MS, now.now_ms)
    return Facts(
        spend,
        _SPEND_ID,
        structs.replace(
            wallet, network=member.profile.network, me=member.role, w=wallet.n * place.by_channel
        ),
        initiator=now.client,
        initiator_person="requester" if now.roles or not now.by_token else "",
        initiator_roles=now.roles,
        clock=ClockReading(now.now_ms, in_doubt=False),
        book=_book(place, now) if book is None else book,
        intent=None if now.by_token else intent,
        listed_since_ms=dict.fromkeys(member.profile.listed_scripts, _LONG_AGO),
        funds_channel=now.as_channel and not (place.own or place.listed or place.by_channel),
        assumed_tip=0,
        wallet_has=has_sample,
        listed_wallets=member.profile.listed_wallets,
    )


def old_coins(spend: Spend, now_ms: int) -> ChainFacts:
    """Return the state of the chain that suits `spend` best: a new tip, old coins and the largest balance."""
    coins = {coin.outpoint: CoinFacts(1, _LONG_AGO) for coin in spend.inputs}
    return ChainFacts(_TIP_HEIGHT, now_ms, MAX_MONEY_SATS, coins)


def _book(place: Place, now: Circumstance) -> Book:
    """Build the history for a sample spend: empty, unless the scenario `now` says that `place` was paid before."""
    if not now.paid_before:
        return Book()
    return Book.of(
        [Booking(b"\x66" * 32, _LONG_AGO, 0, (OutPoint(b"\x66" * 32, 0),), payments=((place.script, 0),))]
    )


def ask(member: Member, place: Place, sats: int, now: Circumstance, wallet: WalletFacts) -> Answer:
    """Return the easiest way to get this node's approval of a synthetic spend, if there is one."""
    plain = facts_for(member, place, sats, now, wallet)
    codes: tuple[str, ...] = ()
    for need in member.needs:
        for facts in _helped(member, plain, place, need):
            judgement = judge(member.profile, facts)
            if judgement.outcome is Outcome.APPROVE:
                lasting = judge(member.profile, aged(facts)).conditions if judgement.role_wait else None
                return Answer(need, judgement.conditions, tuple(_fitting(member.profile, facts)), (), lasting)
            codes = codes or judgement.codes
            if need == ALONE and _hopeless(member.profile, judgement):
                return Answer(None, codes=codes)
    return Answer(None, codes=codes)


def _hopeless(profile: Profile, judgement: Judgement) -> bool:
    """Return True if the spend is refused for a reason that no approval, grant or delay can remove."""
    if judgement.outcome is not Outcome.REFUSE or any(c.key == "approved_by" for c in clauses_of(profile)):
        return False
    refusing = {reason.tag for reason in judgement.reasons if reason.outcome is Outcome.REFUSE}
    return not refusing <= _GRANTED


def _helped(member: Member, plain: Facts, place: Place, need: Need) -> Iterator[Facts]:
    """Yield copies of the facts `plain` in which the approvals and delay listed in `need` have been satisfied."""
    assert plain.clock is not None
    now_ms = plain.clock.now_ms
    changes = plain
    if need.owner:
        changes = structs.replace(changes, owner_said=OwnerSaid(True, now_ms, matched=True))
    if need.people:
        changes = structs.replace(changes, people=_people(member.profile, now_ms))
    if need.grant:
        grant = Grant(b"\x02" * 32, place.script, 2**62, now_ms + _FAR_MS, 2**40, made_at_ms=now_ms)
        changes = structs.replace(changes, grants=(grant,))
    yield from waited(member.profile, changes) if need.wait else (changes,)


def aged(facts: Facts) -> Facts:
    """Return `facts` for a request that has outlasted every `or_after`, with no node refusing it."""
    return structs.replace(facts, age=AgeFacts(_FAR_MS))


def waited(profile: Profile, facts: Facts) -> Iterator[Facts]:
    """Yield one copy of `facts` for each delay in the profile, as if the spend had already waited that long."""
    tiers = [tier for layer in layers(profile) for tier in layer.tiers]
    now_ms = 0 if facts.clock is None else facts.clock.now_ms
    for delay in sorted({tier.then.wait.delay_ms for tier in tiers if tier.then.wait is not None}):
        yield structs.replace(facts, waiting_since_ms=now_ms - delay)


def _people(profile: Profile, now_ms: int) -> tuple[PersonSaid, ...]:
    """Return enough approvals from each role to satisfy any rule of the profile."""
    wanted: dict[str, int] = {}
    distinct = 0
    for layer in layers(profile):
        groups = [clause.value for clause in clauses_of(layer) if isinstance(clause.value, People)]
        for tier in layer.tiers:
            if tier.then.ask is not None:
                groups.append(tier.then.ask.people)
                distinct = max(distinct, min(tier.then.ask.distinct, _MOST_PEOPLE))
        for role, count in (pair for group in groups for pair in group.groups):
            wanted[role] = max(wanted.get(role, 0), min(count, _MOST_PEOPLE))
    roles = [role for role, count in wanted.items() for _ in range(count)]
    roles += [""] * max(0, distinct - len(roles))
    return tuple(
        PersonSaid(f"person-{number}", (role,) if role else (), True, now_ms)
        for number, role in enumerate(roles)
    )


def _fitting(profile: Profile, facts: Facts) -> Iterator[str]:
    """Yield the name of the first matching tier in the profile and in each of its bases."""
    for layer in layers(profile):
        tier = fitting_tier(layer, facts)
        if tier is not None:
            yield tier.name


def fitting_tier(profile: Profile, facts: Facts) -> Tier | None:
    """Return the first matching tier of a profile, ignoring its base, or None."""

    def holds(clause: Clause) -> bool | None:
        return said_of(clause, profile, facts).holds

    for tier in profile.tiers:
        excused = tier.unless and not any(holds(clause) is False for clause in tier.unless)
        if not excused and all(holds(clause) is True for clause in tier.clauses):
            return tier
    return None
