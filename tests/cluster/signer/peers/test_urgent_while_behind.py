"""What a node does at once although it has not caught up."""

import pytest
from worlds.absences import come_back, never_confirm
from worlds.changing import HEAD, OWNER_ALONE, ChangingWorld
from worlds.members import MemberWorld
from worlds.spends import STRANGER, payment, sweep
from worlds.suppliers import ACME, COOLDOWN_MS, DAY_MS, HOUR_MS, SupplierWorld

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


def test_no_coordinator_delays_its_replacement():
    world = SupplierWorld()
    dora = world.newcomer("dora", "person", roles=("intern",))
    change = world.propose_members(
        "node0", world.edits(dora, world.newcomer("next", "coordinator", replaces="coord"))
    )
    world.vote(change, "node1", "node2", "ann", "ben")
    never_confirm(world)
    world.wait(COOLDOWN_MS)
    assert world.node("node0").members.has_signed(change)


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
