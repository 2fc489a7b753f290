"""Finds the quorums that the verdicts on a request allow, and so decides whether a screen may say "must".

A node that has not answered, is off or is air-gapped may demand nothing, so every quorum with it counts as possible.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, islice
from math import comb
from typing import Literal

from msgspec import structs

from cluster.protocol.messages.spending.signing import RoleCount
from cluster.protocol.requests.still_needed import Act
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.channel_wallet import channel_quorum
from policy.quorum import NO_DEMANDS, Conditions, Seat

MOST_CHOICES = 300
"""The most quorums of one size, or choices of people, that are compared."""

MOST_SEARCHED = 10
"""Up to so many nodes, every quorum is compared. Among more, only the likeliest are."""

NodeAct = Literal["owner", "connect", "carry", "answer", "unknown"]
NODE_ACTS: tuple[NodeAct, ...] = ("carry", "connect", "answer", "unknown", "owner")


@dataclass(frozen=True, slots=True)
class Candidate:
    """A node that has not refused, with what must happen there (`act`) and what it demands of others."""

    name: str
    participant: int
    seat: Seat
    act: NodeAct | None
    conditions: Conditions = NO_DEMANDS
    tallies: tuple[RoleCount, ...] = ()
    people: tuple[str, ...] = ()
    delay_ends_ms: int = 0
    suspended: frozenset[str] = frozenset()
    wait_ends_ms: int = 0
    has_wait: bool = False

    def after_wait(self) -> Candidate:
        """Return the node as it is once its wait for other nodes has ended (`quorum.or_after`)."""
        if not self.has_wait:
            return self
        conditions = structs.replace(self.conditions, roles=())
        return replace(self, conditions=conditions, delay_ends_ms=max(self.delay_ends_ms, self.wait_ends_ms))


@dataclass(frozen=True, slots=True)
class PossibleQuorums:
    """The ways in which `nodes` could still sign.

    `people` has the roles of each approver who counts, and `approvers` those who have approved, the latest first.
    The `distrusted` nodes are never suggested.
    """

    subject: Subject
    nodes: Sequence[Candidate]
    people: Mapping[str, Sequence[str]]
    approvers: Sequence[str]
    distrusted: frozenset[str]

    def with_alternative(self, act: Act) -> Act:
        """Mark an act as optional, unless it is certain that no quorum can sign with fewer of its names."""
        if len(act.names) < act.count:
            return act  # nobody is asked for it
        absent = len(act.names) - act.count + 1
        is_unproven = comb(len(act.names), absent) > MOST_CHOICES
        choices = islice(combinations(act.names, absent), MOST_CHOICES)
        groups = dict.fromkeys(self._without(act, frozenset(names)) for names in choices)
        for is_after_wait in (False, True):
            for group in groups:
                nodes = [node.after_wait() if is_after_wait else node for node in group]
                if (quorum := next(accepted(self.subject, nodes), None)) is not None:
                    instead = self._suggested(act, quorum)
                    return structs.replace(
                        act, is_optional=True, instead=instead, is_after_wait=is_after_wait
                    )
                is_unproven |= len(nodes) > MOST_SEARCHED and len(nodes) >= _least(self.subject)
        return structs.replace(act, is_optional=is_unproven)

    def _without(self, act: Act, absent: frozenset[str]) -> tuple[Candidate, ...]:
        """Return the nodes that can approve if the `absent` do nothing, and everybody else does what is asked."""
        if act.kind == "approve":
            return tuple(node for node in self.nodes if self._has_enough(node, absent))
        return tuple(it for it in self.nodes if it.name not in absent and self._has_enough(it, frozenset()))

    def _has_enough(self, node: Candidate, absent: frozenset[str]) -> bool:
        roles = {tally.role for tally in node.tallies} - {""}
        for tally in node.tallies:
            holders = set(holders_for(tally, roles, self.people)) - node.suspended
            counted = [name for name in self.approvers if name in holders][: tally.have]
            if len(holders.difference(counted, absent)) < tally.need - tally.have:
                return False
        return absent.isdisjoint(node.people)

    def _suggested(self, act: Act, quorum: Sequence[Candidate]) -> tuple[str, ...]:
        if any(node.name in self.distrusted for node in quorum):
            return ()
        others = [node for node in quorum if node.name not in act.names]
        lacking = [node for node in others if node.act is not None and act.kind != "approve"]
        return tuple(sorted(node.name for node in lacking or others))


def holders_for(tally: RoleCount, roles: Collection[str], people: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the people whose approval counts for a tally. `roles` are those of the other tallies."""
    wanted = {tally.role} if tally.role else set(() if tally.of_anybody else roles)
    return [name for name, held in people.items() if not wanted or wanted.intersection(held)]


def accepted(subject: Subject, nodes: Sequence[Candidate]) -> Iterator[tuple[Candidate, ...]]:
    """Yield the quorums of these nodes that meet the conditions of all their members, the likeliest first."""
    return filter(is_accepted, _quorums(subject, nodes))


def _least(subject: Subject) -> int:
    return channel_quorum(subject.wallet.charter) if subject.is_channel_payment else subject.route.least


def _quorums(subject: Subject, nodes: Sequence[Candidate]) -> Iterator[tuple[Candidate, ...]]:
    route, willing = subject.route, {node.participant for node in nodes}
    if route.quorums is not None and not subject.is_channel_payment:
        allowed = (quorum for quorum in subject.quorums or route.quorums if quorum & route.nodes <= willing)
        yield from (tuple(node for node in nodes if node.participant in quorum) for quorum in allowed)
        return
    least = _least(subject)
    roles = {role for node in nodes for role in node.conditions.roles}
    ranks = (None, *reversed(NODE_ACTS))
    barred = {name for node in nodes for name in node.suspended}
    likeliest = sorted(
        nodes, key=lambda node: (node.name in barred, node.seat.role not in roles, ranks.index(node.act))
    )
    likely_sizes = {least, len(roles), len(roles) + 1, *(node.conditions.need_nodes for node in nodes)}
    for size in range(least, len(nodes) + 1):
        if size in likely_sizes or len(nodes) <= MOST_SEARCHED:
            yield from islice(combinations(likeliest, size), MOST_CHOICES)


def is_accepted(quorum: Sequence[Candidate]) -> bool:
    """Return True if each of these nodes would sign with the others."""
    if any(other.name in node.suspended for node in quorum for other in quorum):
        return False
    seats = [node.seat for node in quorum]
    # The policy of a node that has not answered is unknown, and may be one that the others accept.
    unjudged = {seat.role for seat in seats if not seat.policy_digest}
    for demands in {node.conditions for node in quorum}:
        policies = tuple(entry for entry in demands.policies if entry[0] not in unjudged)
        if any(Conditions(demands.need_nodes, demands.roles, demands.never_only, policies).faults(seats)):
            return False
    return True
