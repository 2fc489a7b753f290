# tier: quick
"""Which changes get no delay, and whose approvals earn the short one."""

import pytest
from worlds.forging import Forger
from worlds.members import DAY_MS, MemberWorld

from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Answer, statement_id
from cluster.signer.node.members.member_rules import Trust, delay_of

POLICY = """\
schema: 1
name: company
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers: [{name: all, when: {pays_only: anyone}, then: approve}]
change: {people: {treasurer: 2}, cooldown: 48h}
"""
WORLD = MemberWorld(POLICY, people=dict.fromkeys(("ann", "ben", "eve"), ("treasurer",)))
REMOVAL = WORLD.edits(removed=["ben"])


def delay_days(edits, approvers=(), suspended=(), policies=(POLICY,)):
    """Return node2's delay for a change that every node and these approvers have approved."""
    forger, roster_store = Forger(WORLD, []), RosterStore(WORLD.roster, WORLD.key("node2"))
    proposal = forger.proposal("node0", edits)
    voters = (*WORLD.node_names, *approvers)
    accept(
        roster_store,
        Offer((), (proposal, *(forger.vote(v, proposal, Answer.YES) for v in voters))),
        0,
        roster_store.apply,
    )
    trust = Trust({WORLD.key(voter) for voter in voters if voter not in suspended}, ())
    profiles = [profile_of_texts(text, "") for text in policies]
    return delay_of(roster_store.open[statement_id(proposal)], roster_store, profiles, trust, 0).ms / DAY_MS


def test_a_client_with_an_approvers_roles_is_not_added_at_once():
    assert delay_days(WORLD.edits(WORLD.newcomer("till", "client"))) == 0
    assert delay_days(WORLD.edits(WORLD.newcomer("laptop", "client", person="ann"))) == 14


@pytest.mark.parametrize(
    ("approvers", "suspended", "days"),
    [(("ann", "eve"), (), 2), (("ann", "ben"), (), 14), (("ann", "eve"), ("eve",), 14)],
    ids=["both count", "one is removed", "one is suspended"],
)
def test_only_approvers_who_stay_and_are_trusted_earn_the_short_delay(approvers, suspended, days):
    assert delay_days(REMOVAL, approvers, suspended) == days


@pytest.mark.parametrize("order", [1, -1])
def test_the_strictest_of_a_nodes_policies_sets_the_delay(order):
    policies = (POLICY, POLICY.replace("48h", "5d"))[::order]
    assert delay_days(REMOVAL, ("ann", "eve"), policies=policies) == 5
