"""The worst-case loss: the most that can be spent in a window, with no manual approval, once given nodes are
stolen.

Stolen nodes sign and claim anything. Each honest node signs what it approves automatically, up to its share of
its limits. The thief chooses the amounts, destinations, circumstances and quorums. A *way* to sign is a set of
honest nodes that, together with the stolen ones, satisfies all of them for one band of amounts. Its payments
use up the budgets of its honest nodes, and `policy.exposure.packing` maximises the total.

The resulting plan is replayed against the real judge and real books. If the replay falls short, the figure is
reported as an upper bound. Limits on fees, on the number of recipients and per initiator are ignored, because a
thief pays the minimum fee, pays one address and may control every client. Each payment goes to one destination
class. Grants are ignored, since they are manual approvals. Limits per initiator do count against a token's thief.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product

from policy.exposure.answers import ALONE, Member, Need, facts_for, fitting_tier
from policy.exposure.bands import Cell, Quorum, cells, satisfied, smallest, subsets
from policy.exposure.circumstances import Circumstance
from policy.exposure.packing import Packed, Way
from policy.exposure.phases import Budget, in_phases
from policy.exposure.places import Place, layers
from policy.exposure.rehearsal import Rehearsal
from policy.judging.facts import WalletFacts
from policy.judging.velocity import node_part
from policy.profile.profile import Clause, Deny, Profile, Tier
from policy.profile.setting import FEE_MAX
from policy.profile.windows import Calendar, Lifetime, Per, Period, Rolling, Velocity, Window
from taproot.spend import MAX_MONEY_SATS

MAX_SWITCHES = 3
"""The maximum number of rules with a `velocity` condition that are analysed both with and without budget left."""

DAY = Rolling(86_400_000)
_AUTOMATIC = frozenset({ALONE, Need(wait=True)})
_HOUR_MS = 3_600_000
_SHORTEST_MS = {
    # A daylight saving change shortens a day by at most two hours.
    Period.DAY: 22 * _HOUR_MS,
    Period.WEEK: (7 * 24 - 2) * _HOUR_MS,
    Period.MONTH: (28 * 24 - 2) * _HOUR_MS,
    Period.YEAR: (365 * 24 - 2) * _HOUR_MS,
}


@dataclass(frozen=True, slots=True)
class Payments:
    """One step of a theft plan: the honest `signers` sign `payments` payments to `place`, totalling `sats`."""

    place: str
    signers: tuple[str, ...]
    payments: int
    sats: int


@dataclass(frozen=True, slots=True)
class Loss:
    """The most that a thief who controls the `stolen` nodes can take within the time `window`.

    `place` is the kind of destination, or "" for any. `sats` is None for the whole balance, and is only an
    upper bound unless `exact`. `waits` is True if part of the theft must sit out a delay without being
    cancelled.
    """

    stolen: tuple[str, ...]
    window: Window
    place: str
    sats: int | None
    exact: bool = True
    waits: bool = False
    plan: tuple[Payments, ...] = ()


def windows_of(profiles: Iterable[Profile]) -> tuple[Window, ...]:
    """Return the 24h window and every window in the profiles' velocity limits, shortest first."""
    named: dict[Window, None] = {DAY: None}
    for profile in profiles:
        for layer in layers(profile):
            named |= {rule.window: None for rule in layer.velocity or ()}
    return tuple(sorted(named, key=length_ms))


def length_ms(window: Window) -> int:
    """Return a window's length for comparisons, using the longest month or year for calendar windows."""
    match window:
        case Rolling():
            return window.length_ms
        case Calendar():
            return {Period.DAY: 1, Period.WEEK: 7, Period.MONTH: 31, Period.YEAR: 366}[
                window.period
            ] * DAY.length_ms
        case _:
            return 2**62


def times_within(limit: Window, horizon: Window) -> int | None:
    """Return how often a spending limit with the window `limit` can be filled within `horizon`; None if
    endlessly.

    For a horizon of length H, a rolling window of length w fills ceil(H / w) times. A calendar window can reset
    just after H begins, so it fills at most 2 + floor((H - 2) / its shortest period) times.
    """
    if isinstance(limit, Lifetime):
        return 1
    if isinstance(horizon, Lifetime):
        return None
    if limit == horizon:
        return 1
    length = length_ms(horizon)
    if isinstance(limit, Rolling):
        return -(-length // limit.length_ms)
    return 2 + (length - 2) // _SHORTEST_MS[limit.period]


# Rules that depend on earlier spends.


def faces(profile: Profile) -> tuple[tuple[Profile, ...], bool]:
    """Return variants of `profile` that show how its rules change as spending limits fill up.

    A rule that depends on past spending stops matching once its limit is used up, and a later tier then
    decides. The variants cover both states of each such rule. The second result is True if some variants were
    left out.
    """
    rules: tuple[Tier | Deny, ...] = (*profile.tiers, *profile.deny)
    switched = [rule.name for rule in rules if _looks_back(rule)]
    below = ((profile.base,), False) if profile.base is None else faces(profile.base)
    kept = switched[:MAX_SWITCHES]
    variants = []
    for off in product([False, True], repeat=len(kept)):
        names = {name for name, is_off in zip(kept, off, strict=True) if is_off}
        tiers = tuple(face for tier in profile.tiers for face in _without(tier, names))
        deny = tuple(rule for rule in profile.deny if rule.name not in names or not _backward(rule.clauses))
        variants += [replace(profile, tiers=tiers, deny=deny, base=base) for base in below[0]]
    return tuple(variants), len(switched) > len(kept) or below[1]


def _backward(clauses: tuple[Clause, ...]) -> bool:
    return any(clause.key == "velocity" for clause in clauses)


def _looks_back(rule: Tier | Deny) -> bool:
    return _backward(rule.clauses) or (isinstance(rule, Tier) and _backward(rule.unless))


def _without(tier: Tier, names: set[str]) -> Iterator[Tier]:
    if tier.name not in names:
        yield tier
    elif not _backward(tier.clauses):
        yield replace(tier, unless=())


# Budgets.


def _budgets(
    member: Member, cell: Cell, wallet: WalletFacts, horizon: Window, *, of_fees: bool
) -> Iterator[Budget]:
    """Yield every spending limit of the node `member` that a payment of the kind in `cell` counts against.

    With `of_fees`, the sums are what the limits allow in fees.
    """
    facts = facts_for(member, cell.place, cell.up_to, cell.now, wallet)
    for depth, layer in enumerate(layers(member.profile)):
        tier = fitting_tier(layer, facts)
        of_tier = () if tier is None else (*tier.clauses, *tier.limits)
        rules = [("", rule) for rule in layer.velocity or ()]
        if tier is not None:
            rules += [(tier.name, c.value) for c in of_tier if isinstance(c.value, Velocity)]
        for number, (where, written) in enumerate(rules):
            if (written.per is Per.INITIATOR and not cell.now.by_token) or (
                written.per is Per.RECIPIENT and of_fees
            ):
                continue
            rule = _for_fees(written) if of_fees else written
            scope = f"{member.role}/{cell.place.name}" if rule.per is Per.RECIPIENT else member.role
            name = f"{member.role}/{depth}/{where}/{number}"
            for budget in _of_rule(name, rule, layer, cell.place, wallet, horizon):
                yield replace(budget, scope=scope, of_tier=bool(where))


def _for_fees(rule: Velocity) -> Velocity:
    """Return `rule` with the most that it allows in fees as its sum. A limit on the sum includes the fees."""
    return replace(rule, sum_sats=min(filter(None, (rule.sum_sats, rule.fees_sats)), default=None))


def _of_rule(
    name: str, rule: Velocity, layer: Profile, place: Place, wallet: WalletFacts, horizon: Window
) -> Iterator[Budget]:
    times = times_within(rule.window, horizon)
    if times is None:
        return
    if rule.per is Per.RECIPIENT:
        if place.scripts is None:
            return
        times, name = times * place.scripts, f"{name}/{place.name}"
    total, count = rule.sum_sats, rule.count
    yield Budget(
        name,
        None if total is None else node_part(total, layer, wallet) * times,
        None if count is None else node_part(count, layer, wallet) * times,
        times,
    )


# The loss.


class Thefts:
    """Computes worst-case losses for one wallet, from a precomputed table of what each node approves automatically."""

    def __init__(
        self,
        members: Sequence[Member],
        wallet: WalletFacts,
        places: Sequence[Place],
        nows: Sequence[Circumstance],
    ) -> None:
        self._wallet = wallet
        self._members = {member.role: member for member in members}
        self._digests = {member.role: member.digest for member in members}
        self._faces: dict[str, tuple[Member, ...]] = {}
        self.complete = True
        for member in members:
            variants, left_out = faces(member.profile)
            self.complete = self.complete and not left_out
            self._faces[member.role] = tuple(replace(member, profile=face) for face in variants)
        every = [
            replace(face, role=f"{role}#{number}", is_unaided=True)
            for role, variants in self._faces.items()
            for number, face in enumerate(variants)
        ]
        self._cells = tuple(cells(every, wallet, places, nows))

    def worst(self, stolen: Quorum, window: Window, place: str = "") -> Loss:
        """Return the most that a thief with the `stolen` nodes can take in `window`. `place` restricts the
        destination.
        """
        taken, ways, waits = self._take(stolen, window, lambda payee: place in {"", payee.name})
        names = tuple(sorted(stolen))
        if taken is None:
            return Loss(names, window, place, None, self.complete, waits)
        plan = tuple(
            Payments(ways[p.way][0].place.name, tuple(sorted(ways[p.way][1])), p.payments, p.sats)
            for p in taken.plan
        )
        exact = self.complete and taken.exact and self._rehearsed(taken, ways, stolen, window)
        return Loss(names, window, place, taken.sats, exact, waits, plan)

    def most_paid(self, window: Window, *, with_listed: bool) -> int | None:
        """Return an upper bound on what honest nodes pay in `window` unasked, or None if there is none.

        Without `with_listed`, only addresses that no policy names are paid.
        """
        taken, _, _ = self._take(frozenset(), window, lambda payee: with_listed or not payee.listed)
        return None if taken is None else taken.sats

    def most_fees(self, window: Window) -> int | None:
        """Return an upper bound on the fees that honest nodes sign in `window` unasked, or None if there is none.

        Payments to the wallet itself count too. Limits on a fee's rate and share are ignored.
        """
        budgets: dict[str, Budget] = {}
        ways = dict.fromkeys(
            Way(way.budgets, 1, self._highest_fee(signers))
            for cell in self._cells
            for way, signers, _ in self._ways(cell, frozenset(), window, budgets, of_fees=True)
        )
        burnt = in_phases(tuple(ways), budgets)
        return None if burnt is None or burnt.sats >= MAX_MONEY_SATS else burnt.sats

    def _take(
        self, stolen: Quorum, window: Window, is_paid: Callable[[Place], bool]
    ) -> tuple[Packed | None, dict[Way, tuple[Cell, Quorum, bool]], bool]:
        """Return the best theft (None if it is unlimited), the ways to sign, and whether any of them has a delay."""
        budgets: dict[str, Budget] = {}
        seen: dict[Way, tuple[Cell, Quorum, bool]] = {}
        for cell in self._cells:
            if not cell.place.own and is_paid(cell.place):
                for way, honest, waits in self._ways(cell, stolen, window, budgets):
                    seen.setdefault(way, (cell, honest, waits))
        ways = _joined(seen)
        taken = in_phases(tuple(ways), budgets)
        is_limited = taken is not None and taken.sats < MAX_MONEY_SATS
        return taken if is_limited else None, ways, any(source[2] for source in seen.values())

    def _highest_fee(self, signers: Quorum) -> int:
        limits = (layer.value(FEE_MAX) for role in signers for layer in layers(self._members[role].profile))
        return min(filter(None, limits), default=MAX_MONEY_SATS)

    def _rehearsed(
        self, taken: Packed, ways: Mapping[Way, tuple[Cell, Quorum, bool]], stolen: Quorum, window: Window
    ) -> bool:
        """Return True if the honest nodes' policies sign the whole theft plan `taken` in a simulation."""
        theft = Rehearsal(self._members, self._wallet, stolen)
        for part in taken.plan:
            cell, signers, _ = ways[part.way]
            theft.plan(cell.place, cell.now, signers, part.amounts())
        return theft.reaches(taken.sats, length_ms(window))

    def _ways(
        self, cell: Cell, stolen: Quorum, window: Window, budgets: dict[str, Budget], *, of_fees: bool = False
    ) -> Iterator[tuple[Way, Quorum, bool]]:
        """Yield the smallest sets of honest co-signers that let a thief get the kind of payment in `cell`
        signed.

        As a side effect, add those co-signers' spending limits to `budgets`.
        """
        honest = [role for role in self._faces if role not in stolen]
        for chosen in self._chosen(cell, honest):
            willing = [role for role in honest if role in chosen]
            groups = [
                group
                for group in subsets(willing, max(1, self._wallet.t - len(stolen)))
                if all(
                    satisfied(cell.answers[chosen[role]].conditions, group | stolen, self._digests, stolen)
                    for role in group
                )
            ]
            for group in smallest(groups):
                uses = {
                    budget.name: budget
                    for role in group
                    for face in [self._faces[role][int(chosen[role].rpartition("#")[2])]]
                    for budget in _budgets(face, cell, self._wallet, window, of_fees=of_fees)
                }
                budgets |= uses
                waits = any((need := cell.answers[chosen[r]].need) is not None and need.wait for r in group)
                yield Way(frozenset(uses), cell.above + 1, cell.up_to), group, waits

    def _chosen(self, cell: Cell, honest: list[str]) -> Iterator[dict[str, str]]:
        """Yield every way that `honest` nodes could approve the kind of payment in `cell` without asking a
        person.

        Each result maps the willing nodes to the variant of their policy (see `faces`) under which they
        approve.
        """
        options = {
            role: [
                key
                for number in range(len(self._faces[role]))
                if cell.answers[key := f"{role}#{number}"].need in _AUTOMATIC
            ]
            for role in honest
        }
        willing = {role: keys for role, keys in options.items() if keys}
        for keys in product(*willing.values()):
            yield dict(zip(willing, keys, strict=True))


def _joined(seen: Mapping[Way, tuple[Cell, Quorum, bool]]) -> dict[Way, tuple[Cell, Quorum, bool]]:
    """Simplify a thief's signing options by merging adjacent amount ranges that draw on the same spending limits."""
    groups: dict[frozenset[str], list[Way]] = {}
    for way in seen:
        groups.setdefault(way.budgets, []).append(way)
    joined: dict[Way, tuple[Cell, Quorum, bool]] = {}
    for ways in groups.values():
        ways.sort(key=lambda way: way.low)
        current = ways[0]
        source = seen[current]
        for way in ways[1:]:
            if way.low <= current.high + 1:
                source = seen[way] if way.high > current.high else source
                current = Way(way.budgets, current.low, max(current.high, way.high))
            else:
                joined[current] = source
                current, source = way, seen[way]
        joined[current] = source
    return joined
