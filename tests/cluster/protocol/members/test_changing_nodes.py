# tier: all
"""Changes of nodes from proposal to final share epoch, and payments before, between and after."""

import pytest
from msgspec.structs import replace
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import OPEN, started
from worlds.twins import unlike

from assent._device.members.reviewing import own_fingerprint
from cluster.admin.members.node_changes import node_change
from cluster.features.pairing.protocol.admission.plan import Plan
from cluster.protocol.members.describing import fingerprint
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Edits, proposal_of
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import WalletRecord


@pytest.fixture
def world():
    world = started()
    yield world
    assert not unlike(world)
    assert not {
        s.name: s.machine.complaints.counts
        for s in world.seats.values()
        if hasattr(s.machine, "complaints") and s.machine.complaints.counts
    }


def test_a_lost_node_is_replaced_and_its_successor_signs_for_the_same_descriptor(world):
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, OPEN, "node0", "node2", wait_ms=49 * HOUR_MS)
    for seat in ("node0", "new1", "node2", "coord"):
        assert world.holders(seat, world.wallet) == (2, ("node0", "new1", "node2"))
        assert world.is_final(seat, world.wallet)
    held = world.node("new1").keygen.wallets[world.wallet.wallet_id]
    assert held.public.descriptor() == world.wallet.public.descriptor() and held.may_receive
    assert world.signers(world.wallet, "node2") == {"node0", "new1"}
    assert world.signers(world.wallet, "node0") == {"new1", "node2"}


def test_a_2_of_3_becomes_a_3_of_5(world):
    edits = world.node_edits("node0", world.new_node("office"), world.new_node("shop"), t=3)
    world.change_nodes(edits, OPEN, "node0", "node1", wait_ms=49 * HOUR_MS)
    assert world.holders("shop", world.wallet) == (3, ("node0", "node1", "node2", "office", "shop"))
    assert world.is_final("node2", world.wallet)
    assert world.signers(world.wallet, "node0", "node1") == {"node2", "office", "shop"}
    assert world.signers(world.wallet, "node2", "office", "shop") is None


def test_a_refresh_changes_every_share_and_nothing_else(world):
    before = world.wallet.key.threshold_key
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node2")
    after = world.current(world.wallet).key.threshold_key
    assert after.thresh_pk == before.thresh_pk and not set(after.pubshares) & set(before.pubshares)
    assert world.is_final("node1", world.wallet) and world.signers(world.wallet, "node0") == {
        "node1",
        "node2",
    }


def test_the_old_shares_sign_until_the_newcomer_has_its_share(world):
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.vote(world.propose_members("node0", edits), "node2")
    world.wait(3 * DAY_MS)
    assert world.holders("node0", world.wallet) == (2, ("node0", "node1", "node2"))
    assert not world.node("node0").roster.role_of(world.key("node1"))
    assert world.signers(world.wallet) == {"node0", "node2"}


def test_a_node_that_retires_must_acknowledge_before_the_change_is_final():
    world = started(2, 4)
    world.stop("node3")
    world.change_nodes(world.node_edits("node0", node3=Exit.RETIRED), OPEN, "node0", "node1")
    chain = world.shares("node0", world.wallet)
    assert world.holders("node0", world.wallet) == (2, ("node0", "node1", "node2"))
    assert chain.awaited(chain.current) == {world.key("node3")} and not world.is_final("node0", world.wallet)
    world.restart("node3")
    world.settle(20_000)
    assert world.is_final("node0", world.wallet) and not world.coordinator.roster.leaving


def test_a_3_of_3_becomes_a_2_of_2_with_the_leaving_nodes_share():
    world = started(3, 3)
    world.change_nodes(world.node_edits("node0", t=2, node2=Exit.RETIRED), OPEN, "node0", "node1")
    assert world.holders("node0", world.wallet)[0] == 3 and world.signers(world.wallet) == {
        "node0",
        "node1",
        "node2",
    }
    world.vote(next(iter(world.roster_store("node2").open)), "node2")
    world.settle(20_000)
    assert world.holders("node0", world.wallet) == (2, ("node0", "node1")) and world.is_final(
        "node0", world.wallet
    )
    assert world.signers(world.wallet) == {"node0", "node1"}


def test_the_quorum_follows_a_low_threshold_after_resharing(world):
    edits = world.node_edits("node0", world.new_node("office"), world.new_node("shop"))
    world.change_nodes(edits, OPEN, "node0", "node1")
    world.vote(world.propose_members("office", Edits((world.newcomer("till", "viewer"),))), "shop")
    world.settle(6_000)
    assert world.epochs() == {3}


def test_changes_that_are_open_at_the_same_time_add_up():
    world = started(3, 5)
    first = world.propose_members("node0", world.node_edits("node0", world.new_node("office"), t=4))
    successor = world.new_node("new1", replaces="node1")
    second = world.propose_members("node2", world.node_edits("node2", successor, node1=Exit.LOST))
    world.stop("node1")
    world.vote(first, "node2", "node3", "node4")
    world.vote(second, "node0", "node3", "node4")
    world.wait(15 * DAY_MS)
    world.settle(20_000)
    for seat in ("office", "new1"):
        world.admit_node(seat, OPEN)
    world.settle(20_000)
    assert world.holders("node0", world.wallet) == (4, ("node0", "new1", "node2", "node3", "node4", "office"))
    assert world.is_final("office", world.wallet)


def test_newcomers_that_never_come_can_be_removed_by_the_earlier_quorum(world):
    edits = world.node_edits("node0", world.new_node("office"), world.new_node("shop"), t=3)
    world.vote(world.propose_members("node0", edits), "node1")
    world.wait(15 * DAY_MS)
    world.stop("node2")
    only_one = world.propose_members("node1", world.node_edits("node1", office=Exit.LOST))
    world.vote(only_one, "node0")
    world.wait(15 * DAY_MS)
    assert world.epochs() == {2}
    world.vote(only_one, "node1", yes=False)
    world.vote(
        world.propose_members("node0", world.node_edits("node0", t=2, office=Exit.LOST, shop=Exit.LOST)),
        "node1",
    )
    world.wait(15 * DAY_MS)
    assert world.epochs() == {3} and len(world.node("node0").roster.nodes) == 3


@pytest.mark.parametrize(
    ("lost", "epoch"), [(["office", "shop"], 3), (["office", "shop", "node2"], 3), (["office", "node2"], 2)]
)
def test_the_earlier_quorum_suffices_for_a_change_that_removes_all_newcomers(lost, epoch):
    world = started()
    client = world.edits(world.newcomer("office-client", "client"))
    edits = world.node_edits("node0", world.new_node("office"), world.new_node("shop"), t=3, others=client)
    world.vote(world.propose_members("node0", edits), "node1")
    world.wait(15 * DAY_MS)
    world.stop("node2")
    others = world.edits(removed=["office-client"])
    undoing = world.node_edits("node0", t=2, others=others, **dict.fromkeys(lost, Exit.LOST))
    world.vote(world.propose_members("node0", undoing), "node1")
    world.wait(15 * DAY_MS)
    assert world.epochs() == {epoch}


def test_a_newcomer_is_not_shown_the_first_holders_as_the_present_ones(world):
    def shown():
        links, edits = (
            tuple(world.roster_store("node0").history.links.values()),
            world.node_edits("node0", world.new_node("new")),
        )
        plan = Plan(
            encode(world.roster), links, world.key("node0"), proposal_of(1, edits), bytes(32), bytes(32)
        )
        return str(node_change(plan.roster_store(world.key("new")), edits).keys[0])

    assert "(now 2 of" in shown()
    world.change_nodes(world.node_edits("node0", t=3), OPEN, "node0", "node1")
    assert "any 3 of these 4" in shown() and "now" not in shown()


def test_a_newcomer_can_show_its_words_again_when_a_later_wallet_opens_its_change(world):
    client = world.newcomer("laptop", "client")
    edits = world.node_edits(
        "node0", world.new_node("new1", replaces="node1"), others=Edits((client,)), node1=Exit.LOST
    )
    world.stop("node1")
    change = world.change_nodes(edits, OPEN, "node0", "node2")
    roster_store = world.roster_store_on_disk("new1")
    assert not own_fingerprint(roster_store)
    later = replace(world.current(world.wallet).charter, wallet_id=bytes(31) + b"1", t=3)
    roster_store.apply(WalletRecord(0, encode(later), b""))
    assert own_fingerprint(roster_store) == fingerprint(change, world.roster_digest)
    assert not own_fingerprint(world.roster_store("node0"))
