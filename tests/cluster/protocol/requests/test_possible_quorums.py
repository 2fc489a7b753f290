"""A screen says that somebody must act exactly if no quorum can sign otherwise."""

from dataclasses import dataclass
from functools import cache
from itertools import chain, combinations
from random import Random

import pytest
from worlds.company import PEOPLE, TWO
from worlds.policed import PolicedWorld
from worlds.refusing import READY, Office
from worlds.spends import STRANGER, payment

from assent._client.signing.awaited_words import awaited_text
from assent._client.signing.verdicts import Verdicts
from cluster.admin.signing.request_details import approvals_at_node
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.signing import Report, RoleCount, SignerWait
from cluster.protocol.requests.fewest_acts import Stance, fewest_acts
from cluster.protocol.requests.still_needed import sentence
from policy.quorum import Conditions

SILENT = ("off", "unanswered", "air-gapped")
ASKS = (
    {},
    {},
    {"treasurer": 1},
    {"treasurer": 2},
    {"board": 1},
    {"": 2},
    {"treasurer": 1, "board": 1, "": 2},
)


@cache
def cluster(threshold, count):
    world = PolicedWorld(TWO, threshold, count, people=PEOPLE)
    wallet = world.make_wallet()
    return world.roster, world.request(wallet, payment(wallet, script=STRANGER)).subject


def subsets(items):
    return map(frozenset, chain.from_iterable(combinations(items, n) for n in range(len(items) + 1)))


def some(random, items, chance):
    return frozenset(item for item in items if random.random() < chance)


@dataclass
class Node:
    """A node's policy and state. A silent node's policy is the worst one for a "must": it demands nothing."""

    name: str
    role: str
    state: str
    asks_owner: bool = False
    asks: tuple = ()
    named: frozenset = frozenset()
    need_nodes: int = 0
    roles: frozenset = frozenset()
    has_wait: bool = False
    never_only: frozenset = frozenset()
    suspended: frozenset = frozenset()

    def tallies(self, approving):
        for ask in self.asks:
            roles = set(ask) - {""}
            counted = [it for it in approving - self.suspended if not roles or roles & set(PEOPLE[it])]
            counts = [
                RoleCount(role, sum(not role or role in PEOPLE[it] for it in counted), need, not roles)
                for role, need in ask.items()
            ]
            yield from counts if any(count.have < count.need for count in counts) else ()

    def signs(self, quorum, approving):
        roles = {node.role for node in quorum}
        return (
            self.state != "refuses"
            and self.named <= approving
            and not any(self.tallies(approving))
            and len(quorum) >= self.need_nodes
            and (self.has_wait or self.roles <= roles)
            and not roles <= self.never_only
            and self.suspended.isdisjoint(node.name for node in quorum)
        )

    def stance(self, roster, approved):
        suspended = (it.identity[:4] for it in (*roster.nodes, *roster.people) if it.name in self.suspended)
        report = Report(tuple(self.tallies(approved)), tuple(sorted(self.named)), suspended=tuple(suspended))
        codes = ("policy-ask",) * self.asks_owner + ("policy-ask-people",) * report.asks_people
        decision = Decision.REFUSE if self.state == "refuses" else Decision.ASK if codes else Decision.APPROVE
        never_only = (self.never_only,) if self.never_only else ()
        conditions = Conditions(self.need_nodes, tuple(sorted(self.roles)), never_only)
        wait = SignerWait(0, 600) if self.has_wait else None
        return Stance(decision, codes, conditions, bytes([1]) * 32, report, wait)


def random_node(random, entry, roster, approved):
    state = random.choice(("answers",) * 9 + ("refuses", *SILENT))
    if state != "answers":
        return Node(entry.name, entry.role, state)
    roles, waiting = [it.role for it in roster.nodes], sorted(set(PEOPLE) - approved)
    named = some(random, waiting, 0.1)
    others = [it.name for it in (*roster.nodes, *roster.people) if it.name not in {entry.name, *named}]
    return Node(
        entry.name,
        entry.role,
        state,
        asks_owner=random.random() < 0.4,
        asks=tuple(random.sample(ASKS, random.choice((1, 1, 2)))),
        named=named,
        need_nodes=random.choice((0, 0, 0, 3)),
        roles=some(random, roles, 0.1),
        has_wait=random.random() < 0.3,
        never_only=some(random, roles, 0.6 * (random.random() < 0.2)),
        suspended=some(random, others, 0.03),
    )


def ways_to_sign(nodes, threshold, approved):
    """Return the names of the nodes and further approvers in every way of getting the request signed."""
    quorums = [quorum for size in range(threshold, len(nodes) + 1) for quorum in combinations(nodes, size)]
    return [
        further | {node.name for node in quorum}
        for further in subsets(sorted(set(PEOPLE) - approved))
        for quorum in quorums
        if all(node.signs(quorum, approved | further) for node in quorum)
    ]


@pytest.mark.parametrize(("threshold", "count"), [(2, 3), (2, 4), (3, 5)])
def test_must_is_said_exactly_of_what_every_quorum_needs(threshold, count):
    roster, subject = cluster(threshold, count)
    seen = set()
    for seed in range(700):
        random = Random(seed)
        approved = some(random, PEOPLE, 0.2)
        nodes = [random_node(random, entry, roster, approved) for entry in roster.nodes]
        stances = {node.name: node.stance(roster, approved) for node in nodes if node.state not in SILENT}
        off = [node.name for node in nodes if node.state == "off"]
        members = [roster.name_of(member.identity) for member in subject.wallet.charter.members]
        air_gapped = tuple(members.index(node.name) for node in nodes if node.state == "air-gapped")
        still = fewest_acts(subject, roster, stances, sorted(approved), off, (air_gapped, seed % 2 == 0))
        ways = ways_to_sign(nodes, threshold, approved)
        for act in still.acts if still and ways else ():
            if len(act.names) < act.count or act.kind in ("reconsider", "refused", "suspended"):
                continue
            around = [way for way in ways if len(way.intersection(act.names)) < act.count]
            assert ("must" in sentence(act)) == (not around) != act.is_optional, (seed, act, nodes)
            assert not around or any(way.issuperset(act.instead) for way in around), (seed, act, nodes)
            seen.add((act.kind, act.is_optional))
    kinds = ("approve", "owner", "connect", "carry", "answer")
    assert seen == {(kind, is_optional) for kind in kinds for is_optional in (False, True)}


def paid_after_a_refusal():
    office = Office(READY, t=3, n=5)
    office.refused()
    assert office.approve(office.pay(coins="b"), "ann", "bob")
    disks = {name: office.world.seats[name].disk for name in sorted(office.world.node_names)}
    return office, [name for name, disk in disks.items() if any(record.kind == "signed" for record in disk)]


def test_one_who_refused_is_not_demanded_for_a_fee_bump_that_the_earlier_signers_may_sign():
    office, signers = paid_after_a_refusal()
    world = office.world
    bump = office.pay(coins="b", fee_sats=900)
    office.later(0)
    assert office.awaited(bump) == {"ann"}, "the two nodes that did not sign see no fee bump"
    verdicts = Verdicts(world.roster)
    verdicts.events(bump)
    expected = "0 of 2 treasurers; 2 of ann, bob and tom must approve"
    assert awaited_text(verdicts.answers()) == expected
    asking = sorted(set(world.node_names) - set(signers))
    for name in world.node_names:
        node = world.node(name)
        approvals = approvals_at_node(node, node.ticket(bump.subject.request_id), world.now.wall_ms)
        assert approvals.still.text == expected
    for name in (*world.node_names, "bob"):
        [warning] = office.warnings(bump, name)
        assert warning.endswith(f" {', '.join(asking)} will sign this only with the approval of ann")
    assert office.approve(bump, "bob", "tom")


def test_with_a_signer_off_the_one_who_refused_is_asked_and_the_alternative_is_named():
    office, signers = paid_after_a_refusal()
    world = office.world
    world.stop(signers[0])
    world.run(ms=60_000)
    bump = office.pay(coins="b", fee_sats=900)
    office.later(0)
    text = Verdicts(world.roster).still_needed(bump).text
    assert text.startswith("ann is asked to approve ({}, {} and {} may sign instead); ".format(*signers))
    assert text.endswith("bob or tom must approve")
