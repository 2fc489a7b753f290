# tier: all
"""What a dealer, a proposer or a small quorum must not gain from a change of nodes, and what owners must keep."""

from functools import cache

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started
from worlds.outside import Outsiderly

from cluster.protocol.members.dealing_statements import WalletCopy
from cluster.protocol.members.lies import copied_wallet
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Resharing, statement_id
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.charter import LeafPlan, Outsider
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.node.members.dealing import DealingHandler
from cluster.signer.node.owner_commands import MembersAnswered, NothingToAnswer
from taproot import FURTHER


def link(world, edits, proposer, *voters):
    world.vote(world.propose_members(proposer, edits), *voters)
    world.wait(15 * DAY_MS)


def replaced_with_copy(world, **fields):
    """Replace `node1`, after `node2` has published a copy of the wallet with these fields."""
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.LOST)
    link(world, edits, "node0", "node2")
    [attempt] = world.roster_store("node0").dealings.attempts.values()
    plan = world.node("node2").keygen.plan_of(world.wallet.wallet_id)
    copy = WalletCopy(attempt.target.id, plan.exact, world.wallet.recovery_data, plan.acks, 0, 0, 0)
    forger = Forger(world, ["node2"])
    statement = forger.signatures.statement(replace(copy, **fields), world.seats["node2"].identity)
    forger.deliver("node0", statements=[statement])
    world.settle(6_000)
    world.admit_node("new", OPEN)
    world.settle(12_000)


def test_removing_a_node_again_does_not_deal_to_a_successor_that_nobody_approved():
    world = started(2, 5)
    world.t = 3
    cold = world.make_wallet(1, "cold")
    swap = world.node_edits("node0", world.new_node("thief", replaces="node4"), node4=Exit.LOST)
    link(world, replace(swap, wallets=()), "node0", "node1")
    assert world.epochs("node2") == {2}
    again = world.node_edits("node2", node4=Exit.STOLEN)
    link(world, replace(again, wallets=again.wallets[1:]), "node2", "node3", "node0")
    [attempt] = world.roster_store("node2").dealings.attempts.values()
    assert attempt.target.origin == origin_of(cold) and world.key("thief") in attempt.target.holders
    assert set(attempt.dealt()) == {world.key("node0")}


def test_t_nodes_that_remove_their_lost_peers_one_by_one_keep_their_quorum():
    world = started(2, 5)
    for seat in ("node2", "node3", "node4"):
        world.stop(seat)
    link(world, world.node_edits("node0", node4=Exit.LOST), "node0", "node1")
    link(world, world.node_edits("node1", node2=Exit.LOST, node3=Exit.LOST), "node1", "node0")
    world.settle(12_000)
    assert world.holders("node0", world.wallet) == (2, ("node0", "node1"))


def test_a_copy_with_an_invalid_charter_does_not_stop_the_newcomer():
    world = started()
    charter = replace(world.wallet.charter, leaves=(LeafPlan("x", "pk", (99,), 1, 10),))
    replaced_with_copy(world, charter=encode(charter))
    assert world.is_final("new", world.wallet)


def test_one_dealers_copy_alone_sets_no_wild_address_index(monkeypatch):
    world = started()
    monkeypatch.setattr(DealingHandler, "_pass_on", lambda *_: None)  # the honest copy is withheld
    replaced_with_copy(world, next_change=10**9)
    assert world.node("new").keygen.wallets[world.wallet.wallet_id].next_change <= FURTHER


def test_a_change_with_another_wallet_of_the_same_name_cannot_be_approved():
    world = started()
    real = origin_of(world.wallet)
    own = replace(real, wallet_id=b"x" * 32, t=1, members=(world.key("node1"),), pubshares=(real.thresh_pk,))
    edits = world.node_edits("node0", world.new_node("office"))
    forger = Forger(world, ["node1"])
    proposal = forger.proposal("node1", replace(edits, wallets=(Resharing(own), *edits.wallets)))
    forger.deliver("node0", statements=[proposal])
    with pytest.raises(NothingToAnswer, match="not the one that this node has"):
        world.answer("node0", MembersAnswered(statement_id(proposal), True))


def test_a_rival_that_keeps_threshold_1_is_not_dealt_from_a_higher_threshold():
    world = started(1, 3)
    first = world.roster_store("node0").history.current
    refresh = world.node_edits("node0")
    world.change_nodes(world.node_edits("node0", t=2), OPEN, "node0", "node1")
    [target] = first.after(b"1" * 32, replace(refresh, number=refresh.number + 9_999)).targets.values()
    assert target.t == 1 and world.shares("node0", world.wallet).current.proposal_for(target) is None


@settings(max_examples=300, deadline=None, derandomize=True)
@given(st.data())
def test_no_charter_in_a_copy_makes_a_device_raise(data):
    wallet, index = _wallet(), st.integers(0, 5)
    leaf = st.builds(
        LeafPlan,
        st.sampled_from(["a", "b"]),
        st.sampled_from(["pk", "multi", "musig", "frost"]),
        st.lists(index, max_size=3).map(tuple),
        index,
        st.sampled_from([0, 10, 2**30]),
    )
    outsider = st.builds(
        Outsider,
        st.just("heir"),
        st.sampled_from(["", "xpub", Outsiderly("heir").entry(cosigns=False).key]),
        st.booleans(),
    )
    charter = replace(
        wallet.charter,
        network=data.draw(st.sampled_from(["regtest", "mainnet", "other"])),
        spec=data.draw(st.sampled_from([wallet.charter.spec, "other"])),
        outsiders=tuple(data.draw(st.lists(outsider, max_size=2))),
        leaves=tuple(data.draw(st.lists(leaf, max_size=2))),
    )
    copy = WalletCopy(bytes(32), encode(charter), wallet.recovery_data, (), 0, 0, 0)
    assert (copied_wallet(copy, origin_of(wallet)) is not None) == (charter == wallet.charter)


@cache
def _wallet():
    return started().wallet
