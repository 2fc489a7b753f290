"""A new node's policy is never silently looser than its predecessor's, and old words stay until a change is final."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from worlds.controlled import call
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld

from assent._device.members.starting_policies import PolicySource
from assent._device.policies.ready import built_in_policy_texts
from assent._device.renewal.renewal import Retirement, retirement_of
from cluster.admin.control.requests import GetBackup
from cluster.errors import UsageError
from cluster.features.pairing.protocol.set_ups import ready_policy
from cluster.features.pairing.protocol.tiers import Tiers, with_tiers
from cluster.features.pairing.signer import starting_policy
from cluster.protocol.members.nodes import Exit
from cluster.signer.judge.profiles import Texts

RESCUE = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"


def started() -> NodeWorld:
    world = NodeWorld(OPEN)
    world.wallet = world.make_wallet()
    world.settle()
    return world


@pytest.fixture(scope="module")
def world() -> NodeWorld:
    return started()


def ready(world: NodeWorld, kind: str, name: str) -> str:
    return ready_policy(built_in_policy_texts()[kind], name, world.roster_store("node0").roster, RESCUE)


def choice(world: NodeWorld, predecessors: str, given: Texts | None = None):
    """Choose for node2's successor at a node0 with the ready policy `solo`, which has heard that policy's digest."""
    digests = {world.wallet.charter.name: starting_policy(Texts(predecessors), "regtest").digest.hex()}
    return choice_among(world, [SimpleNamespace(name="node2", policies=digests)], given)


def choice_among(world: NodeWorld, peers: list, given: Texts | None = None, own_text: str = ""):
    status = SimpleNamespace(heads=SimpleNamespace(peers=peers))
    own = SimpleNamespace(wallet=None, text=own_text or ready(world, "solo", "node0"), base=None)
    node = SimpleNamespace(status=lambda: status, policies=lambda: [own], payee_lists=tuple, changes=list)
    node.backup = lambda name: call(world, "node0", GetBackup(name))
    roster_store = world.roster_store("node0")
    return PolicySource(node, roster_store).choose(
        "node2", roster_store.history.nodes[world.key("node2")], given
    )


def test_a_spares_successor_gets_the_spares_policy_with_its_rescue_address(world):
    chosen = choice(world, drawer := ready(world, "drawer", "node2"))
    assert [policy.text for policy in chosen.policies] == [drawer] and not chosen.warnings


def test_a_successor_keeps_the_three_tiers_with_their_amounts(world):
    roster = world.roster_store("node0").roster
    for signer, kind in ((roster.nodes[1].role, "tiers"), (roster.nodes[2].role, "drawer")):
        texts = with_tiers(built_in_policy_texts(), Tiers(50_000, 70_000, signer))
        chosen = choice_among(world, [], own_text=ready_policy(texts["tiers"], "node0", roster, RESCUE))
        assert [policy.text for policy in chosen.policies] == [
            ready_policy(texts[kind], "node2", roster, RESCUE)
        ]


def test_of_texts_with_one_meaning_the_successor_gets_the_ready_one(world):
    chosen = choice(world, solo := ready(world, "solo", "node2"))
    assert [policy.text for policy in chosen.policies] == [solo] and not chosen.warnings


def test_an_unknown_policy_is_named_with_what_is_used_instead(world):
    chosen = choice(world, OPEN)
    assert [policy.text for policy in chosen.policies] == [ready(world, "solo", "node2")]
    assert "`solo` instead, which MAY BE LOOSER" in chosen.warnings[0]


@pytest.mark.parametrize(("other", "expected"), [("solo", "drawer"), ("drawer", "solo"), ("", "")])
def test_a_predecessor_that_was_never_heard_gets_what_the_set_up_leaves_for_it(world, other, expected):
    digest = other and starting_policy(Texts(ready(world, other, "node1")), "regtest").digest.hex()
    peers = [SimpleNamespace(name="node1", policies={world.wallet.charter.name: digest} if other else None)]
    chosen = choice_among(world, peers)
    assert [policy.text for policy in chosen.policies] == [ready(world, expected or "solo", "node2")]
    assert ("MAY BE LOOSER" in chosen.warnings[0]) == (not expected) and "--policy" in chosen.warnings[0]


def test_a_ready_policy_is_recognised_by_its_meaning_and_not_by_its_comments(world):
    digest = starting_policy(Texts(ready(world, "solo", "node1")), "regtest").digest.hex()
    peers = [SimpleNamespace(name="node1", policies={world.wallet.charter.name: digest})]
    chosen = choice_among(world, peers, own_text="# Our own comment.\n" + ready(world, "solo", "node0"))
    assert [policy.text for policy in chosen.policies] == [ready(world, "drawer", "node2")]


def test_a_looser_file_is_called_looser(world):
    chosen = choice(world, ready(world, "drawer", "node2"), Texts(OPEN))
    assert chosen.policies[0].text == OPEN and "LOOSER than" in chosen.warnings[0]


def test_an_approver_must_give_a_policy(world):
    with pytest.raises(UsageError) as error:
        PolicySource(None, world.roster_store("node0")).choose("office", None)
    assert error.value.code == "no-policy"


def test_the_old_words_are_needed_until_the_new_shares_are_final():
    world = started()
    name, old = world.wallet.charter.name, world.roster_store("node0")
    assert retirement_of(old, old) == Retirement((), (name,))
    edits = world.node_edits("node0", world.new_node("new0", replaces="node0"), node0=Exit.RENEWED)
    world.vote(world.propose_members("node0", edits), "node1", "node2")
    world.wait(3 * DAY_MS)
    world.stop("node2")
    world.admit_node("new0", OPEN)
    assert retirement_of(old, world.roster_store("new0")) == Retirement((name,), ())
    world.restart("node2")
    world.settle(24_000)
    assert retirement_of(old, world.roster_store("new0")).is_over


@pytest.mark.parametrize(("written", "rewritten"), [("role0, role2", "role0,role2"), ("{nodes", "{ nodes")])
def test_a_partners_successor_is_a_partner_however_the_policy_is_spaced(world, written, rewritten):
    roster, partners = world.roster_store("node0").roster, [node.role for node in world.roster.nodes[::2]]
    own, expected = (
        ready_policy(built_in_policy_texts()["couple"], name, roster, RESCUE, partners)
        for name in ("node0", "node2")
    )
    respaced = own.replace(written, rewritten)
    assert respaced != own
    assert [policy.text for policy in choice_among(world, [], own_text=respaced).policies] == [expected]
