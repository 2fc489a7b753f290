"""Chooses signers so that every signer's policy accepts the others. Nodes that replied first are preferred."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import combinations

from msgspec import Struct

from policy.quorum import Conditions, Seat

MAX_SEARCHED = 8
"""With at most this many candidates, an exhaustive search follows if the greedy one fails."""


class Candidate(Struct, frozen=True):
    """A node that is ready to sign. `seat` is its role and policy digest, `conditions` is what its policy
    demands of co-signers, and `doubts` lists the nodes that it refuses to sign with.
    """

    node: bytes
    seat: Seat
    conditions: Conditions
    doubts: frozenset[bytes] = frozenset()


def choose(candidates: list[Candidate], t: int) -> tuple[bytes, ...] | None:
    """Return `t` or more candidates that meet each other's conditions, preferring those listed first, or None.

    The search starts with the first `t` and adds candidates until every member's conditions hold. If that is
    impossible, one candidate is dropped and the search restarts, so it ends within len(candidates) rounds. If
    that fails and there are at most MAX_SEARCHED candidates, every set is tried.
    """
    pool = list(candidates)
    while len(pool) >= t:
        chosen = pool[:t]
        unsatisfied = _grow(chosen, pool)
        if unsatisfied is None:
            return _nodes(chosen)
        pool.remove(_to_drop(unsatisfied, chosen, pool))
    return _exhaustive_search(candidates, t) if len(candidates) <= MAX_SEARCHED else None


def choose_exact(
    candidates: Mapping[int, Candidate], quorums: Iterable[frozenset[int]], nodes: frozenset[int]
) -> frozenset[int] | None:
    """Return the first quorum whose nodes are all candidates and meet each other's conditions, or None.

    Args:
        candidates: the ready nodes, by participant index.
        nodes: the participants that are nodes. The others have no conditions.
    """
    for quorum in quorums:
        members = quorum & nodes
        if members <= candidates.keys():
            chosen = [candidates[participant] for participant in sorted(members)]
            if not any(_is_unsatisfied(candidate, chosen) for candidate in chosen):
                return quorum
    return None


def _exhaustive_search(candidates: list[Candidate], t: int) -> tuple[bytes, ...] | None:
    for size in range(t, len(candidates) + 1):
        for chosen in combinations(candidates, size):
            if not any(_is_unsatisfied(candidate, list(chosen)) for candidate in chosen):
                return _nodes(list(chosen))
    return None


def _nodes(chosen: list[Candidate]) -> tuple[bytes, ...]:
    return tuple(candidate.node for candidate in chosen)


def _grow(chosen: list[Candidate], pool: list[Candidate]) -> Candidate | None:
    """Extend `chosen` from `pool` until each node's policy accepts the group. Return a node that objects, or None."""
    while True:
        unsatisfied = next((c for c in chosen if _is_unsatisfied(c, chosen)), None)
        if unsatisfied is None or _distrusted(unsatisfied, chosen):
            return unsatisfied
        rest = [candidate for candidate in pool if candidate not in chosen]
        fitting = [candidate for candidate in rest if _helps(candidate, unsatisfied, chosen)]
        if not fitting:
            return unsatisfied
        chosen.append(fitting[0])


def _helps(candidate: Candidate, unsatisfied: Candidate, chosen: list[Candidate]) -> bool:
    """Return True if adding `candidate` to `chosen` supplies a role or signer count that `unsatisfied` requires."""
    roles = {other.seat.role for other in chosen}
    missing = set(unsatisfied.conditions.roles) - roles
    forbidden_alone = [never for never in unsatisfied.conditions.never_only if roles <= never]
    if missing:
        return candidate.seat.role in missing
    if forbidden_alone:
        return candidate.seat.role not in forbidden_alone[0]
    return len(chosen) < unsatisfied.conditions.need_nodes


def _is_unsatisfied(candidate: Candidate, chosen: list[Candidate]) -> bool:
    faults = candidate.conditions.faults([other.seat for other in chosen])
    return bool(_distrusted(candidate, chosen)) or any(True for _ in faults)


def _distrusted(candidate: Candidate, chosen: list[Candidate]) -> list[Candidate]:
    """Return the chosen nodes that this candidate refuses to sign with."""
    return [other for other in chosen if other.node in candidate.doubts]


def _to_drop(unsatisfied: Candidate, chosen: list[Candidate], pool: list[Candidate]) -> Candidate:
    """Pick a node to exclude from a failed quorum: of `unsatisfied` and the peers it rejects, the most disputed."""

    def pairs(one: Candidate) -> int:
        return sum(one.node in other.doubts or other.node in one.doubts for other in pool)

    return max((unsatisfied, *_distrusted(unsatisfied, chosen)), key=pairs)
