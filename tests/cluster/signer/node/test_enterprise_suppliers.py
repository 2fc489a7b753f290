"""Under `configs/enterprise`, one proposal and one consent of each party add a supplier at every node."""

from __future__ import annotations

from msgspec.structs import replace
from profiles.shipped import texts
from worlds.members import MemberWorld
from worlds.suppliers import ACME, COOLDOWN_MS, DAY_MS, Proposing

from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.policy_changes import rule_of

NODES = ("treasury", "operations", "security", "audit", "cold")


class Enterprise(Proposing, MemberWorld):
    def __init__(self) -> None:
        super().__init__("", 3, 5, people={"dora": ("board",), "emil": ("board",)})
        for name in NODES:
            policy = texts(f"enterprise/{name}")
            self.propose_policy(name, policy.text, base=policy.base)
        self.wallet = self.make_wallet()
        self.wait(1_000)

    def name_nodes(self):
        return NODES

    def _roster(self):
        roster = super()._roster()
        return replace(roster, nodes=tuple(replace(node, role=node.name) for node in roster.nodes))


def test_a_supplier_takes_one_proposal_and_one_consent_of_each_party():
    world = Enterprise()
    payee_id = world.propose_payee("dora")
    world.reply(payee_id, "emil", "audit")
    world.wait(COOLDOWN_MS + DAY_MS)
    assert not world.listing()
    world.reply(payee_id, "security")
    world.wait(COOLDOWN_MS + DAY_MS)
    assert world.listing() == set(NODES)
    assert all(rule_of(world.node(name).policies.profiles.profile_for(NO_WALLET)).amounts for name in NODES)


def test_a_limit_of_the_base_takes_one_consent_of_each_party_and_a_supplier_s_removal_one_party():
    world = Enterprise()
    payee_id = world.propose_payee("dora")
    amounts = world.propose_amounts({"large": "20btc"}, "treasury")
    world.reply(payee_id, "emil", "audit", "security")
    world.reply(amounts, "dora", "emil", "audit", "security")
    world.wait(COOLDOWN_MS + DAY_MS)
    assert (world.ends(amounts), world.listing()) == ({("in-force", "none")}, set(NODES))
    world.disallow("security", ACME)
    assert not world.listing()
