"""Whose signatures make a roster link count, if it comes with a wallet as proof."""

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.nodes import OPEN, started

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.quorum import is_quorum, proof_of, quorum_of, suffices_with
from cluster.protocol.messages.changes.members import WalletProof
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.charter import LeafPlan


@pytest.fixture(scope="module")
def world():
    return started(2, 5)


def link_by(world, parent, edits, *seats, wallet=None):
    forger = Forger(world, seats)
    return forger.link(forger.proposal(seats[0], edits), parent, wallet=wallet)


def suffices(world, parent, edits, *seats):
    return suffices_with(world.wallet.charter, link_by(world, parent, edits, *seats), parent, edits)


@pytest.mark.parametrize(("t", "quorum"), [(1, 2), (2, 2), (3, 3), (5, 3)])
def test_the_quorum_is_the_threshold_between_two_and_a_majority(world, t, quorum):
    assert quorum_of(replace(world.wallet.charter, t=t), world.roster) == quorum


def test_a_wallet_of_some_nodes_or_with_another_wallets_key_lowers_no_quorum(world):
    charter, leaf = world.wallet.charter, LeafPlan("other", "frost", (), 0, 10, wallet=b"w" * 32)
    for other in (replace(charter, members=charter.members[:4]), replace(charter, leaves=(leaf,))):
        assert quorum_of(other, world.roster) == 3


def test_a_removed_member_of_the_wallet_does_not_count(world):
    parent = world.roster_store("node0").history.current.after(
        b"1" * 32, world.node_edits("node0", node4=Exit.STOLEN)
    )
    edits = world.edits(world.newcomer("till", "viewer"))
    assert suffices(world, parent, edits, "node0", "node1")
    assert not suffices(world, parent, edits, "node0", "node4")


def test_only_the_earlier_nodes_undo_a_change_and_only_by_removing_its_newcomer(world):
    parent = world.roster_store("node0").history.current.after(
        b"1" * 32, world.node_edits("node0", world.new_node("a"))
    )
    undoing = replace(world.node_edits("node0"), removed=(world.key("a"),))
    assert suffices(world, parent, undoing, "node0", "node1")
    assert not suffices(world, parent, undoing, "node0", "a")
    assert not suffices(world, parent, replace(undoing, removed=()), "node0", "node1")


def test_one_signature_does_not_make_a_device_verify_a_wallet(world):
    parent, edits = world.roster_store("node0").history.current, world.edits(world.newcomer("till", "viewer"))
    proof = WalletProof(b"no charter", b"", ())
    assert not is_quorum(link_by(world, parent, edits, "node0", wallet=proof), parent, edits)
    with pytest.raises(RosterError, match="not acknowledged"):
        is_quorum(link_by(world, parent, edits, "node0", "node1", wallet=proof), parent, edits)


def test_a_majority_suffices_with_a_wallet_that_does_not(world):
    parent = world.roster_store("node0").history.current.after(
        b"1" * 32, world.node_edits("node0", world.new_node("a"))
    )
    proof = proof_of(world.wallet, world.node("node0").keygen.plan_of(world.wallet.wallet_id).acks)
    edits = world.edits(world.newcomer("till", "viewer"))
    assert is_quorum(link_by(world, parent, edits, *world.node_names[:4], wallet=proof), parent, edits)


def test_a_share_link_proves_only_the_threshold_that_all_its_holders_signed():
    world = started(3, 5)
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node1", "node2")
    wallet, parent = world.current(world.wallet), world.roster_store("node0").history.current
    edits, true = world.edits(world.newcomer("till", "viewer")), proof_of(wallet, ())
    link = link_by(world, parent, edits, "node0", "node1", wallet=true)
    assert not is_quorum(link, parent, edits)
    for false in (
        replace(true, charter=encode(replace(wallet.charter, t=2))),
        replace(true, recovery_data=true.recovery_data[:-64] + true.recovery_data[-128:-64]),
    ):
        with pytest.raises(RosterError, match="not acknowledged"):
            is_quorum(replace(link, wallet=false), parent, edits)
