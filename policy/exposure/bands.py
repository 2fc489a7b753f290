"""Splits payment amounts into ranges ("bands") within which every node's policy gives the same outcome."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations, pairwise

from policy.exposure.answers import Answer, Member, Need, ask
from policy.exposure.circumstances import Circumstance
from policy.exposure.places import Place, clauses_of, layers
from policy.judging.facts import WalletFacts
from policy.judging.velocity import node_part
from policy.profile.profile import Profile
from policy.profile.setting import AMOUNT_OUTPUT, AMOUNT_SENT, AMOUNT_TOTAL, MIN_OUTPUT
from policy.profile.windows import Per, Velocity
from policy.quorum import Conditions, Seat
from taproot.spend import MAX_MONEY_SATS

Quorum = frozenset[str]
"""The roles of the nodes that sign together."""

_AMOUNTS = frozenset({"sent_up_to", "sent_above", "total_up_to", "total_above"})
_EACH = frozenset({"each_up_to", "each_above"})


@dataclass(frozen=True, slots=True)
class Cell:
    """What each node requires to sign one kind of payment: to `place`, for over `above` and up to `up_to` sats."""

    place: Place
    now: Circumstance
    above: int
    up_to: int
    answers: Mapping[str, Answer]


def thresholds(profile: Profile, wallet: WalletFacts, outputs: int = 1) -> Iterator[int]:
    """Yield the amounts at which the policy's verdict may change, for a payment split into `outputs` equal outputs."""
    for layer in layers(profile):
        for setting, times in ((AMOUNT_SENT, 1), (AMOUNT_TOTAL, 1), (AMOUNT_OUTPUT, outputs)):
            limit = layer.value(setting)
            if limit is not None:
                yield limit * times
        least = layer.value(MIN_OUTPUT)
        if least is not None:
            yield least * outputs - 1
        rules = list(layer.velocity or ())
        for clause in clauses_of(layer):
            if isinstance(clause.value, Velocity):
                rules.append(clause.value)
            elif isinstance(clause.value, int) and clause.key in _AMOUNTS:
                yield clause.value
            elif isinstance(clause.value, int) and clause.key in _EACH:
                yield clause.value * outputs
        for rule in rules:
            if rule.sum_sats is not None:
                if rule.per is Per.KIND:
                    yield rule.sum_sats
                # A base's rule uses the base's own `evil_nodes`.
                for each in layers(layer):
                    yield node_part(rule.sum_sats, each, wallet)


def cells(
    members: Sequence[Member], wallet: WalletFacts, places: Iterable[Place], nows: Sequence[Circumstance]
) -> Iterator[Cell]:
    """Tabulate what each node requires to sign, for every kind of destination, scenario and range of amounts."""
    for now in nows:
        own = {member.role: set(thresholds(member.profile, wallet, now.outputs)) for member in members}
        cuts = set[int]().union(*own.values())
        for place in places:
            least = place.least_sats * now.outputs
            if place.own:
                least = max(least, *(_least_output(member.profile) for member in members))
            # A self-transfer sends nothing to others, so its amount does not matter.
            inner = [] if place.own else sorted(cut for cut in cuts if least <= cut < MAX_MONEY_SATS)
            edges = [least - 1, *inner, MAX_MONEY_SATS]
            answers: dict[str, Answer] = {}
            for above, up_to in pairwise(edges):
                # A node's answer changes only at one of its own thresholds.
                asked = [m for m in members if not answers or above in own[m.role]]
                answers = answers | {m.role: ask(m, place, up_to, now, wallet) for m in asked}
                yield Cell(place, now, above, up_to, answers)


def _least_output(profile: Profile) -> int:
    return max(layer.value(MIN_OUTPUT) or 0 for layer in layers(profile))


# Quorums.


def satisfied(
    conditions: Conditions, quorum: Quorum, digests: Mapping[str, bytes], liars: Quorum = frozenset()
) -> bool:
    """Return True if the signers in `quorum` meet `conditions`. Stolen nodes (`liars`) can fake their policy digest."""
    asked = Conditions(
        conditions.need_nodes,
        conditions.roles,
        conditions.never_only,
        tuple((role, named) for role, named in conditions.policies if role not in liars),
    )
    seats = [Seat(role, digests[role]) for role in sorted(quorum)]
    return not any(True for _ in asked.faults(seats))


def signs(
    cell: Cell,
    quorum: Quorum,
    digests: Mapping[str, bytes],
    needs: frozenset[Need],
    *,
    is_patient: bool = False,
) -> bool:
    """Return True if every node in `quorum` signs the payments in `cell` when only the approvals in `needs` exist.

    With `is_patient`, every `or_after` has passed.
    """
    return all(
        answer.need in needs and satisfied(answer.conditions_if(is_patient=is_patient), quorum, digests)
        for answer in (cell.answers[role] for role in quorum)
    )


def subsets(roles: Iterable[str], least: int) -> Iterator[Quorum]:
    """Yield every subset of `roles` with at least `least` members, smallest first."""
    names = tuple(roles)
    for size in range(max(0, least), len(names) + 1):
        yield from (frozenset(chosen) for chosen in combinations(names, size))


def smallest(found: Iterable[Quorum]) -> tuple[Quorum, ...]:
    """Return the minimal quorums: those that contain no other."""
    kept: list[Quorum] = []
    for quorum in sorted(set(found), key=lambda q: (len(q), sorted(q))):
        if not any(other <= quorum for other in kept):
            kept.append(quorum)
    return tuple(kept)
