"""Finds the quorum that meets the verdicts' conditions with the fewest acts. No signer uses it.

A node that is off is the last resort, then one that has not answered or does not say what it waits for. Among the
other quorums, the fewest approvals win, then the fewest owners, and then the earliest end of a delay. An air-gapped
signer comes after a node that is off, unless the request was made for it. A node neither signs with, nor counts the
approval of, anybody who is suspended there. Each act says whether another quorum could do without it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from math import comb

from msgspec import structs

from cluster.protocol.messages.kinds import Decision, Verdict
from cluster.protocol.messages.spending.signing import NO_REPORT, Report, SignerWait
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.messages.status import AirGap
from cluster.protocol.requests.approvals import VERDICT_LIFE_MS, conditions_of
from cluster.protocol.requests.possible_quorums import (
    MOST_CHOICES,
    NODE_ACTS,
    Candidate,
    NodeAct,
    PossibleQuorums,
    accepted,
    holders_for,
    is_accepted,
)
from cluster.protocol.requests.still_needed import Act, BudgetsUsed, StillNeeded, sentence
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from policy.budget.used_up import UsedUp
from policy.judging.tags import (
    ASK,
    ASK_DISTINCT,
    ASK_NUMBER,
    ASK_PEOPLE,
    OWNER_NO,
    awaits_news,
)
from policy.quorum import Conditions, Seat

__all__ = ["Stance", "fewest_acts", "uncounted"]


@dataclass(frozen=True, slots=True)
class Stance:
    """The parts of a node's verdict that say what it waits for, and with whom it would sign. `at_ms` is its time."""

    decision: Decision
    codes: tuple[str, ...]
    conditions: Conditions
    policy_digest: bytes
    report: Report = NO_REPORT
    signer_wait: SignerWait | None = None
    at_ms: int = 0

    @classmethod
    def of(cls, verdict: Verdict) -> Stance:
        """Return the stance of a verified verdict, without the demands that its owner's approval will end."""
        codes, conditions, report, wait = (
            verdict.codes,
            conditions_of(verdict),
            verdict.report,
            verdict.signer_wait,
        )
        if (remaining := report.remaining) is not None:
            roles = tuple(role for index, role in enumerate(verdict.roles) if index in remaining.roles)
            conditions = structs.replace(conditions, need_nodes=remaining.need_nodes, roles=roles)
            wait = wait if remaining.roles else None
            if not remaining.asks_people:
                codes = tuple(code for code in codes if code not in (ASK_PEOPLE, ASK_DISTINCT))
                report = structs.replace(report, tallies=(), people=())
            if not remaining.has_delay:
                report = structs.replace(report, delay_ends_s=0)
        at_ms = verdict.expires_at_ms - VERDICT_LIFE_MS
        return cls(verdict.decision, codes, conditions, verdict.policy_digest, report, wait, at_ms)

    @property
    def wait_ends_ms(self) -> int:
        """The time from which the node signs without the roles that it awaits (`quorum.or_after`), or 0."""
        left_s = self.signer_wait and max(self.signer_wait.left_s, self.report.least_wait_s)
        return self.at_ms + left_s * 1000 if left_s else 0

    def suspended(self, roster: Roster) -> frozenset[str]:
        """Return the names of the nodes and approvers that are suspended at the node."""
        parties = (*roster.nodes, *roster.people)
        return frozenset(party.name for party in parties if party.identity.startswith(self.report.suspended))


@dataclass(frozen=True, slots=True)
class _Way:
    """One quorum, with what its nodes and people must do."""

    nodes: dict[NodeAct, frozenset[str]]
    people: tuple[Act, ...]
    delay_ends_ms: int
    prefers_carrying: bool

    @property
    def cost(self) -> tuple[int, ...]:
        carried, off, silent, unknown, owners = (len(self.nodes[kind]) for kind in NODE_ACTS)
        is_impossible = any(len(act.names) < act.count for act in self.people)
        approvals = owners + sum(act.count for act in self.people)
        trips = 0 if self.prefers_carrying else carried
        choice = sum(len(act.names) for act in self.people)
        named = sum(act.count for act in self.people if not act.need)
        effort = trips, off, silent + unknown, approvals, owners, carried
        return is_impossible, *effort, self.delay_ends_ms, named, -choice


def fewest_acts(
    subject: Subject,
    roster: Roster,
    stances: Mapping[str, Stance],
    approvers: Sequence[str],
    off: Collection[str] = (),
    air_gap: AirGap | None = None,
) -> StillNeeded | None:
    """Return who must still act on a request, or whose refusal blocks it, or None if the verdicts show neither.

    `stances` has the verdict of each node that gave one, by name. `approvers` are the people whose last reply is an
    approval, the latest first. `off` names the nodes that are known to be unreachable.
    """
    air_gapped, prefers_carrying = air_gap or ((), False)
    nodes = list(_willing(subject, roster, stances, off, air_gapped))
    requester, wallet_id = roster.person_of(subject.client), subject.wallet.wallet_id
    counted = (person for person in roster.people if roster.standing(person.identity, wallet_id).may_act)
    people = {person.name: person.roles for person in counted if person != requester}
    quorums = [*accepted(subject, nodes)] or [*accepted(subject, _after_waits(nodes))]
    suspended = uncounted(roster, stances)
    trusted = [quorum for quorum in quorums if suspended.isdisjoint(node.name for node in quorum)]
    ways = [
        _Way(
            {kind: frozenset(node.name for node in quorum if node.act == kind) for kind in NODE_ACTS},
            _people_acts(quorum, people, approvers),
            max((node.delay_ends_ms for node in quorum), default=0),
            prefers_carrying,
        )
        for quorum in trusted or quorums
    ]
    if not ways:
        return _barred(subject, nodes) or _blocked(subject, roster, stances, nodes)
    best = min(ways, key=lambda way: way.cost)
    equal = [way for way in ways if way.cost == best.cost and way.people == best.people]
    acts = (*best.people, *_node_acts(equal, [node.name for node in nodes]))
    possible = PossibleQuorums(subject, nodes, people, approvers, suspended)
    acts = tuple(map(possible.with_alternative, acts))
    budgets = _budgets(stances, suspended) if acts else ()
    return StillNeeded(acts, best.delay_ends_ms or None, "; ".join(map(sentence, acts)), budgets)


def uncounted(roster: Roster, stances: Mapping[str, Stance]) -> frozenset[str]:
    """Return the nodes and approvers that all nodes which may sign have suspended, apart from distrusted nodes.

    A node is distrusted if most of the others have suspended it, so that a stolen one cannot speak for all.
    """
    lists = {name: stance.suspended(roster) for name, stance in stances.items() if _has_judged(stance)}
    counts = Counter(party for name, suspended in lists.items() for party in suspended - {name})
    others = [suspended for name, suspended in lists.items() if 2 * counts[name] < len(lists)]
    return frozenset.intersection(*others) if others else frozenset()


def _has_judged(stance: Stance) -> bool:
    is_ready = not awaits_news(stance.codes) and UNPROVEN not in stance.codes
    return is_ready and stance.decision is not Decision.REFUSE


def _budgets(stances: Mapping[str, Stance], suspended: Collection[str]) -> tuple[BudgetsUsed, ...]:
    names: dict[UsedUp, list[str]] = {}
    for name, stance in sorted(stances.items()):
        if name not in suspended and stance.report.used_up is not None:
            is_restored, until_s, after_date_s = stance.report.used_up
            names.setdefault(UsedUp(is_restored, until_s * 1000, after_date_s * 1000), []).append(name)
    return tuple(BudgetsUsed(tuple(nodes), why) for why, nodes in names.items())


def _after_waits(nodes: list[Candidate]) -> list[Candidate]:
    """Return the nodes as they are when their waits for a node that is suspended there have ended."""

    def after_wait(node: Candidate) -> Candidate:
        barred = {other.seat.role for other in nodes if other.name in node.suspended}
        is_stuck = node.wait_ends_ms and barred.intersection(node.conditions.roles)
        return node.after_wait() if is_stuck else node

    return list(map(after_wait, nodes))


def _barred(subject: Subject, nodes: list[Candidate]) -> StillNeeded | None:
    """Return the fewest suspended nodes without which there is no quorum, if only suspensions stop a request."""
    barred = frozenset[str]().union(*(node.suspended for node in nodes))
    trusting = [replace(node, suspended=frozenset()) for node in nodes]
    choices = [barred.intersection(node.name for node in quorum) for quorum in accepted(subject, trusting)]
    if not (count := min(map(len, choices), default=0)):
        return None
    names = sorted({name for choice in choices if len(choice) == count for name in choice})
    act = Act("suspended", count, tuple(names))
    return StillNeeded((act,), None, sentence(act))


def _blocked(
    subject: Subject, roster: Roster, stances: Mapping[str, Stance], willing: list[Candidate]
) -> StillNeeded | None:
    """Return the fewest refusing nodes that the others' conditions demand, if only their refusals stop a request."""
    refusals = {name: stance.codes for name, stance in stances.items() if stance.decision is Decision.REFUSE}
    refusing = [node for node in _willing(subject, roster, {}, ()) if node.name in refusals]
    has_ended = not subject.possible_without(frozenset(node.participant for node in refusing))
    # With `quorum.or_after`, the others may yet sign without a role that they demand now.
    if has_ended or is_accepted(willing) or any(stance.signer_wait for stance in stances.values()):
        return None
    quorums = accepted(subject, [*willing, *refusing])
    choices = [{node.name for node in quorum} & refusals.keys() for quorum in quorums]
    if not (count := min(map(len, choices), default=0)):
        return None
    fewest = [choice for choice in choices if len(choice) == count]
    by_owners = [choice for choice in fewest if all(OWNER_NO in refusals[name] for name in choice)]
    names = tuple(sorted({name for choice in by_owners or fewest for name in choice}))
    act = Act("reconsider" if by_owners else "refused", count, names)
    return StillNeeded((act,), None, sentence(act))


def _willing(
    subject: Subject,
    roster: Roster,
    stances: Mapping[str, Stance],
    off: Collection[str],
    air_gapped: Collection[int] = (),
) -> Iterator[Candidate]:
    """Yield the nodes of the request's spend path that have not refused it."""
    for index in sorted(subject.route.nodes):
        entry = roster.node(subject.wallet.charter.members[index].identity)
        if entry is None:
            continue  # it has left the cluster
        stance = stances.get(entry.name)
        if stance is not None and stance.decision is Decision.REFUSE:
            continue
        seat = Seat(entry.role, b"" if stance is None else stance.policy_digest)
        suspended = frozenset[str]() if stance is None else stance.suspended(roster)
        if index in air_gapped:
            yield Candidate(entry.name, index, seat, "carry")
        elif entry.name in off:
            yield Candidate(entry.name, index, seat, "connect", suspended=suspended)
        elif stance is None or not _has_judged(stance):
            yield Candidate(entry.name, index, seat, "answer")
        else:
            report = stance.report
            named = tuple(name for name in report.people if any(p.name == name for p in roster.people))
            needs = report.tallies, named, report.delay_ends_s * 1000
            wait = stance.wait_ends_ms, stance.signer_wait is not None
            act = _own_act(stance, *map(bool, needs))
            yield Candidate(entry.name, index, seat, act, stance.conditions, *needs, suspended, *wait)


def _own_act(stance: Stance, counts_people: bool, names_people: bool, has_delay: bool) -> NodeAct | None:
    """Return what a node that has judged the request needs besides approvers and time."""
    codes, says_whom = set(stance.codes), counts_people or names_people
    if stance.decision is Decision.APPROVE:
        return None
    if codes & {ASK_PEOPLE, ASK_DISTINCT} and not says_whom:
        return "unknown"  # it does not say whom it asks
    if stance.report.needs_owner or codes & {ASK, ASK_NUMBER}:
        return "owner"
    if stance.decision is Decision.WAIT:
        if stance.report.is_catching_up:
            return "answer"
        return None if has_delay else "unknown"
    return None if says_whom else "owner"


def _people_acts(
    quorum: Sequence[Candidate], people: Mapping[str, Sequence[str]], approvers: Sequence[str]
) -> tuple[Act, ...]:
    """Return the approvals that a quorum lacks. Nodes at which different people are suspended count apart."""
    groups: dict[frozenset[str], list[Candidate]] = {}
    for node in quorum:
        groups.setdefault(node.suspended.intersection(people), []).append(node)
    acts: list[Act] = []
    for suspended, nodes in sorted(groups.items(), key=lambda group: (-len(group[0]), sorted(group[0]))):
        counted = {name: roles for name, roles in people.items() if name not in suspended}
        earlier = tuple(acts)
        for act in _lacking(nodes, counted, approvers):
            if not any(act.count <= other.count and set(other.names) <= set(act.names) for other in earlier):
                acts.append(
                    structs.replace(act, has_suspended=bool(suspended) and len(act.names) < act.count)
                )
    return tuple(acts)


def _lacking(
    quorum: Sequence[Candidate], people: Mapping[str, Sequence[str]], approvers: Sequence[str]
) -> tuple[Act, ...]:
    """Return the approvals that nodes lack: those of people whom they name, and then each role's."""
    named = tuple(dict.fromkeys(name for node in quorum for name in node.people))
    acts = [Act("approve", len(named), named)] if named else []
    tallies = sorted({t for node in quorum for t in node.tallies}, key=lambda t: (t.need - t.have, t.need))
    hardest = {tally.role: tally for tally in tallies}
    roles, by_roles = set(hardest) - {""}, 0
    for role, tally in sorted(hardest.items(), key=lambda item: (not item[0], item[0])):
        holders = holders_for(tally, roles, people)
        # The verdict says how many approvals count. If there were more, the oldest have lapsed.
        counted = [name for name in approvers if name in holders and name not in named][: tally.have]
        count = tally.need - tally.have - sum(name in holders for name in named) - (0 if role else by_roles)
        if count > 0:
            others = tuple(name for name in holders if name not in counted and name not in named)
            acts.append(Act("approve", count, others, role, tally.have, tally.need))
            by_roles += count
    return tuple(acts)


def _node_acts(ways: Sequence[_Way], order: Sequence[str]) -> Iterator[Act]:
    """Yield what nodes must do on the first way, with the choices that the equally good others leave."""
    for kind in reversed(NODE_ACTS):
        first = ways[0]
        rest = [other for other in NODE_ACTS if other != kind]
        sets = {
            way.nodes[kind] for way in ways if all(way.nodes[other] == first.nodes[other] for other in rest)
        }
        always = frozenset.intersection(*sets)
        sometimes, count = frozenset.union(*sets) - always, len(first.nodes[kind]) - len(always)
        if len(sets) < min(
            comb(len(sometimes), count), MOST_CHOICES
        ):  # not every choice among them is a quorum
            always, count = first.nodes[kind], 0
        for how_many, names in ((len(always), always), (count, sometimes)):
            if how_many:
                yield Act(kind, how_many, tuple(name for name in order if name in names))
