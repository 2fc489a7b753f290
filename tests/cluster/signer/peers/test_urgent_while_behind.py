"""What a node does at once although it has not caught up."""

import pytest
from worlds.absences import come_back, never_confirm
from worlds.changing import HEAD, OWNER_ALONE, ChangingWorld
from worlds.members import MemberWorld
from worlds.nodes import OPEN, started
from worlds.spends import STRANGER, payment, sweep
from worlds.suppliers import ACME, COOLDOWN_MS, DAY_MS, HOUR_MS, SupplierWorld

from cluster.protocol.members.nodes import Exit
from cluster.signer.node.owner_commands import Answer
from taproot import Network, address_to_script

DELAYED = HEAD.replace("then: approve", "then: {wait: {delay: 1h}}")


def test_no_coordinator_delays_the_rescue():
    rescue = "rescue: {to: vault, fee: 5_000sat, then: {ask: owner, wait: {delay: 1h}}}"
    world = MemberWorld(f"{HEAD}{rescue}\nlists: {{vault: [{ACME}]}}\n")
    wallet = world.make_wallet()
    view = world.request(wallet, sweep(wallet, address_to_script(ACME, Network.REGTEST)), life_ms=DAY_MS)
    world.settle()
    for name in world.node_names:
        world.answer(name, Answer(view.subject.request_id, True))
    world.settle(11_000)
    assert view.final is None
    never_confirm(world)
    world.wait(2 * HOUR_MS)
    assert view.final is not None


def with_a_first_device():
    """Return a world in which the node `home` has joined with a coordinator and a client that the policy names."""
    world = started(policy=OPEN + "deny: [{name: barred, when: {asked_by: [node2-client]}}]\n")
    parties = (world.newcomer(f"node2-{kind}", kind) for kind in ("coordinator", "client"))
    home = world.new_node("home", replaces="node2")
    edits = world.node_edits("node0", home, others=world.edits(*parties), node2=Exit.RETIRED)
    world.vote(world.propose_members("node0", edits), "node1")
    world.wait(15 * DAY_MS)
    world.settle(11_000)
    return world


@pytest.mark.parametrize(
    ("nodes", "more", "is_urgent"),
    [
        ((), "", True),
        (("home",), "", True),
        ((), "new client", False),
        ((), "other client", False),
        (("node1",), "", False),
        (("home",), "new node", False),
        (("home",), "threshold", False),
    ],
)
def test_no_coordinator_delays_its_replacement_unless_more_is_changed(nodes, more, is_urgent):
    world = with_a_first_device()
    kinds = ("coordinator", "client")
    added = [world.newcomer(f"next-{it}", it, name=f"node2-{it}", replaces=f"node2-{it}") for it in kinds]
    if "client" in more:
        old = "client" if more == "other client" else ""
        added.append(world.newcomer("till", "client", name=old, replaces=old))
    edits = world.edits(*added)
    if nodes:
        joining = [world.new_node("next", replaces=name) for name in nodes]
        joining += [world.new_node("shop")] if more == "new node" else []
        leaving = dict.fromkeys(nodes, Exit.RETIRED)
        edits = world.node_edits("node0", *joining, t=3 * (more == "threshold"), others=edits, **leaving)
    change = world.propose_members("node0", edits)
    assert not world.node("node0").members.has_signed(change)
    never_confirm(world)
    world.wait(15 * DAY_MS)
    assert world.node("node0").members.has_signed(change) == is_urgent


@pytest.mark.parametrize(
    ("coin", "script", "is_cancellation"),
    [("paid", None, True), ("other", None, False), ("paid", STRANGER, False)],
    ids=["cancellation", "other coin", "other payment"],
)
def test_only_the_cancellation_of_a_payment_ends_its_delay(coin, script, is_cancellation):
    world = MemberWorld(DELAYED)
    wallet = world.make_wallet()
    paid = world.request(wallet, payment(wallet, script=STRANGER, label="paid"), life_ms=DAY_MS)
    world.settle(11_000)
    world.wait(2 * HOUR_MS)
    assert paid.final is not None
    never_confirm(world)
    view = world.request(wallet, payment(wallet, script=script, label=coin, fee_sats=900), life_ms=DAY_MS)
    world.settle(11_000)
    assert view.final is None
    world.wait(2 * HOUR_MS)
    assert (view.final is not None) == is_cancellation


def test_an_owner_cancels_and_tightens():
    world = ChangingWorld()
    never_confirm(world)
    come_back(world, "node0")
    world.decide("node0", world.loosen().terms.id, False)
    assert not world.node("node0").policies.own.pending
    world.propose_policy("node0", OWNER_ALONE.replace("50_000sat", "40_000sat"))
    assert world.limit() == "40_000sat"
    assert not world.node("node0").catch_up.may_ripen()


def test_a_stolen_member_is_suspended_at_once_and_removed_whatever_the_coordinator_says(monkeypatch):
    monkeypatch.setattr("cluster.signer.peers.catch_up.PATIENCE_MS", 60_000)
    world = SupplierWorld()
    never_confirm(world)
    world.wait(HOUR_MS)
    change = world.propose_members("node0", world.edits(removed=["cara"]))
    assert world.key("cara") in world.node("node0").judge.suspensions.keys
    assert not world.node("node0").catch_up.may_ripen()
    world.vote(change, "node1", "node2", "ann", "ben")
    world.wait(COOLDOWN_MS)
    world.settle(60_000)
    assert world.epochs() == {2}
