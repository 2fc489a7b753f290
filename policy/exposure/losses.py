"""The worst-case loss: the most that can be spent in a window, with no manual approval, once given nodes are
stolen.

Stolen nodes sign and claim anything. Each honest node signs what it approves automatically, up to its share of
its limits. The thief chooses the amounts, destinations, circumstances and quorums. A *way* to sign is a set of
honest nodes that, together with the stolen ones, satisfies all of them for one band of amounts. Its payments
use up the budgets of its honest nodes, and `policy.exposure.packing` maximises the total.

The resulting plan is replayed against the real judge and real books. If the replay falls short, the figure is
reported as an upper bound. Limits on the number of recipients and per initiator are ignored, because a thief pays one
address and may control every client. Each payment goes to one destination class. Grants are ignored, since they are
manual approvals. Limits per initiator do count against a token's thief.

The plan pays no fees. What a thief can burn in fees, also by paying the wallet itself, is bounded separately.

Recovery leaves and the refunds of open swaps are not counted either.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import product

from policy.exposure.answers import ALONE, Answer, Member, Need, facts_for, fitting_tier
from policy.exposure.bands import Cell, Quorum, cells, satisfied, smallest, subsets
from policy.exposure.circumstances import Circumstance
from policy.exposure.packing import Packed, Way
from policy.exposure.phases import Budget, in_phases
from policy.exposure.places import Place, layers
from policy.exposure.rehearsal import Rehearsal
from policy.exposure.relaxing import faces, unchecked
from policy.judging.facts import WalletFacts
from policy.judging.lightning.channel_parts import with_quorum
from policy.judging.velocity import node_part, payments_part
from policy.profile.profile import Profile
from policy.profile.setting import FEE_MAX
from policy.profile.windows import Calendar, Lifetime, Per, Period, Rolling, Velocity, Window
from taproot.spend import MAX_MONEY_SATS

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

    `sats` is what he can pay to `place`, a kind of destination or "" for any. It is only an upper bound unless
    `exact`. `fees_sats` bounds what he can burn in fees, and `total_sats` both together; it is below their sum where
    they share a budget. None means the whole balance. `waits` is True if part of the theft must sit out a delay
    without being cancelled. `loop_out_sats` is the part of `sats` that loop outs add to the plan.
    """

    stolen: tuple[str, ...]
    window: Window
    place: str
    sats: int | None
    exact: bool = True
    waits: bool = False
    plan: tuple[Payments, ...] = ()
    fees_sats: int | None = 0
    total_sats: int | None = 0
    loop_out_sats: int | None = 0

    @property
    def is_total_exact(self) -> bool:
        """True if the plan reaches `total_sats`. Otherwise that is an upper bound."""
        return self.exact and self.total_sats == self.sats


def windows_of(profiles: Iterable[Profile]) -> tuple[Window, ...]:
    """Return the 24h window and every window in the profiles' velocity limits and loop outs, shortest first."""
    named: dict[Window, None] = {DAY: None}
    for profile in profiles:
        for layer in layers(profile):
            named |= {rule.window: None for rule in layer.velocity or ()}
            if layer.channels is not None and layer.channels.loop_out is not None:
                named[Rolling(layer.channels.loop_out.fees_window_ms)] = None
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


# Budgets.


class _Counted(Enum):
    """What a theft's sums stand for."""

    PAYMENTS = auto()
    FEES = auto()
    BOTH = auto()


def _budgets(
    member: Member, cell: Cell, wallet: WalletFacts, horizon: Window, counted: _Counted
) -> Iterator[Budget]:
    """Yield every spending limit of the node `member` that a payment of the kind in `cell` counts against.

    A limit per recipient counts no fees, so it bounds only payments.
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
                written.per is Per.RECIPIENT and counted is not _Counted.PAYMENTS
            ):
                continue
            rule = _for_fees(written) if counted is _Counted.FEES else written
            scope = f"{member.role}/{cell.place.name}" if rule.per is Per.RECIPIENT else member.role
            name = f"{member.role}/{depth}/{where}/{number}"
            if rule.per is Per.KIND:
                scope, name = (f"{text}/{cell.place.by_channel}" for text in (scope, name))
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
    total, count, part = rule.sum_sats, rule.count, node_part
    if rule.per is Per.KIND and place.by_channel:
        # The files do not say how many members may be hostile. The most gives a member the largest part.
        wallet, part = with_quorum(wallet, wallet.n), payments_part
    yield Budget(
        name,
        None if total is None else part(total, layer, wallet) * times,
        None if count is None else part(count, layer, wallet) * times,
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
        self._is_relaxed = bool(unchecked(member.profile for member in members))
        self._fees: dict[tuple[Quorum, Window], int | None] = {}

    def worst(self, stolen: Quorum, window: Window, place: str = "") -> Loss:
        """Return the most that a thief with the `stolen` nodes can take in `window`. `place` restricts the
        destination.
        """
        taken, ways, waits = self._take(stolen, window, lambda payee: payee.is_meant_by(place))
        names, fees_sats = tuple(sorted(stolen)), self.most_fees(stolen, window)
        if taken is None:
            return Loss(
                names, window, place, None, self.complete and not self._is_relaxed, waits, (), fees_sats, None
            )
        plan = tuple(
            Payments(ways[p.way][0].place.name, tuple(sorted(ways[p.way][1])), p.payments, p.sats)
            for p in taken.plan
        )
        exact = self.complete and taken.exact and self._rehearsed(taken, ways, stolen, window)
        total_sats = self._total(stolen, window, place, taken.sats, fees_sats)
        return Loss(names, window, place, taken.sats, exact, waits, plan, fees_sats, total_sats)

    def most_paid(self, window: Window, *, with_listed: bool) -> int | None:
        """Return an upper bound on what honest nodes pay in `window` unasked, or None if there is none.

        Without `with_listed`, only addresses that no policy names are paid.
        """
        taken, _, _ = self._take(frozenset(), window, lambda payee: with_listed or not payee.listed)
        return None if taken is None else taken.sats

    def most_fees(self, stolen: Quorum, window: Window) -> int | None:
        """Return an upper bound on the fees that honest nodes sign in `window` unasked, or None if there is none.

        Payments to the wallet itself count too. Limits on a fee's rate and share are ignored.
        """
        if (stolen, window) not in self._fees:
            budgets: dict[str, Budget] = {}
            ways = dict.fromkeys(
                Way(way.budgets, 1, self._highest_fee(signers))
                for cell in self._cells
                for way, signers, _ in self._ways(cell, stolen, window, budgets, _Counted.FEES)
            )
            self._fees[stolen, window] = _limited(in_phases(tuple(ways), budgets))
        return self._fees[stolen, window]

    def _total(
        self, stolen: Quorum, window: Window, place: str, paid_sats: int, fees_sats: int | None
    ) -> int | None:
        """Return an upper bound on payments and fees together: their sum, or less if the same budgets count both."""
        if fees_sats is None:
            return None
        if not paid_sats or not fees_sats:
            return paid_sats + fees_sats
        budgets: dict[str, Budget] = {}
        highest: dict[frozenset[str], int] = {}
        for cell in self._cells:
            sent_sats = cell.up_to if not cell.place.own and cell.place.is_meant_by(place) else 0
            for way, signers, _ in self._ways(cell, stolen, window, budgets, _Counted.BOTH):
                highest[way.budgets] = max(
                    highest.get(way.budgets, 0), sent_sats + self._highest_fee(signers)
                )
        together = _limited(in_phases(tuple(Way(names, 1, high) for names, high in highest.items()), budgets))
        return min(paid_sats + fees_sats, together or MAX_MONEY_SATS)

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
        self,
        cell: Cell,
        stolen: Quorum,
        window: Window,
        budgets: dict[str, Budget],
        counted: _Counted = _Counted.PAYMENTS,
    ) -> Iterator[tuple[Way, Quorum, bool]]:
        """Yield the smallest sets of honest co-signers that let a thief get the kind of payment in `cell`
        signed.

        As a side effect, add those co-signers' spending limits to `budgets`.
        """
        honest = [role for role in self._faces if role not in stolen]
        for chosen in self._chosen(cell, honest):
            willing = [role for role in honest if role in chosen]
            answers = {role: cell.answers[chosen[role]] for role in willing}
            tried = subsets(willing, max(1, self._wallet.t - len(stolen)))
            groups = [group for group in tried if self._agree(answers, group, stolen, is_patient=True)]
            for group in smallest(groups):
                uses = {
                    budget.name: budget
                    for role in group
                    for face in [self._faces[role][int(chosen[role].rpartition("#")[2])]]
                    for budget in _budgets(face, cell, self._wallet, window, counted)
                }
                budgets |= uses
                waits = any(answers[role].need != ALONE for role in group) or not self._agree(
                    answers, group, stolen, is_patient=False
                )
                yield Way(frozenset(uses), cell.above + 1, cell.up_to), group, waits

    def _agree(
        self, answers: Mapping[str, Answer], honest: Quorum, stolen: Quorum, *, is_patient: bool
    ) -> bool:
        demands = (answers[role].conditions_if(is_patient=is_patient) for role in honest)
        return all(satisfied(conditions, honest | stolen, self._digests, stolen) for conditions in demands)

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


def _limited(packed: Packed | None) -> int | None:
    return None if packed is None or packed.sats >= MAX_MONEY_SATS else packed.sats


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
