# tier: all
"""Who counts in a wallet that is made after nodes were replaced, as by `assent wallet move`."""

import pytest
from msgspec.structs import replace
from worlds.audited_worlds import audit_of
from worlds.forging import Forger
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Edits
from cluster.protocol.roster.roster import wallet_keys
from cluster.protocol.wallets.charter import CharterMember


def add(world, seat, kind, *signers):
    change = world.propose_members(signers[0], world.edits(world.newcomer(seat, kind)))
    world.vote(change, *signers[1:])
    world.wait(15 * DAY_MS)
    return change


def succeed(world, lost, *signers, way=Exit.LOST, others=()):
    world.stop(lost)
    new = world.new_node("new" + lost[-1], replaces=lost)
    return world.change_nodes(
        world.node_edits(signers[0], new, others=Edits(others), **{lost: way}), OPEN, *signers
    )


def later_wallet(world, t, without=""):
    present = world.roster_store("coord").history.current.nodes.present
    nodes = (node for key, node in present.items() if world._by_key[key] != without)
    members = tuple(CharterMember(node.identity, *wallet_keys(node, 1)) for node in nodes)
    charter = replace(world.charter(1, "later"), t=t, members=members)
    world.charter = lambda *_: charter
    world.look_up("client")
    wallet = world.make_wallet()
    world.settle(12_000)
    return wallet


def counts_at(world, seat, wallet):
    """Return the answers of all running members to whether a party counts in a wallet."""
    members = (world._by_key[member.identity] for member in wallet.charter.members)
    return {world.node(name).roster.standing(world.key(seat), wallet.wallet_id).may_act for name in members}


@pytest.mark.parametrize("way", [Exit.LOST, Exit.STOLEN])
def test_a_client_that_a_replaced_node_admitted_counts_in_a_later_wallet_at_once(way):
    world = started()
    add(world, "dora", "client", "node0", "node1")
    succeed(world, "node1", "node0", "node2", way=way)
    world.snapshot("new1")
    world.restart("new1")
    assert counts_at(world, "dora", later_wallet(world, 2)) == {True}
    assert not any(world.roster_store(seat).open for seat in ("node0", "new1", "node2", "coord"))
    assert audit_of(world).proven


def test_a_successor_repeats_what_the_predecessor_of_its_predecessor_signed():
    world = started()
    add(world, "dora", "client", "node0", "node1")
    succeed(world, "node1", "node0", "node2")
    world.stop("new1")
    edits = world.node_edits("node0", world.new_node("third", replaces="new1"), new1=Exit.LOST)
    world.change_nodes(edits, OPEN, "node0", "node2")
    assert counts_at(world, "dora", later_wallet(world, 2)) == {True}


def test_the_client_of_a_new_node_counts_in_a_later_wallet_with_the_higher_threshold():
    world = started()
    client = world.newcomer("desk", "client")
    edits = world.node_edits("node0", world.new_node("office"), t=3, others=Edits((client,)))
    world.change_nodes(edits, OPEN, "node0", "node1")
    assert counts_at(world, "desk", later_wallet(world, 3)) == {True}
    assert audit_of(world).proven


def test_a_successor_adds_no_signature_that_its_seat_had_not_given():
    world = started()
    change = add(world, "dora", "client", "node0", "node2")
    succeed(world, "node1", "node0", "node2")
    assert counts_at(world, "dora", later_wallet(world, 3)) == {False}
    assert change in world.roster_store("new1").open


def test_what_a_stolen_predecessor_signs_afterwards_is_not_repeated():
    world = started()
    change = add(world, "dora", "client", "node0", "node2")
    succeed(world, "node1", "node0", "node2", way=Exit.STOLEN)
    history, thief = world.roster_store("new1").history, Forger(world, ["node1"])
    link = history.links[world.roster_store("new1").linked(change)]
    late = thief.link(link.proposal, history.epochs[link.parent], link.signatures)
    thief.deliver("new1", [replace(late, acknowledgements=())])
    assert world.key("node1") in world.roster_store("new1").history.signers(change)
    world.restart("new1")
    assert counts_at(world, "dora", later_wallet(world, 3)) == {False}


def test_a_successor_repeats_nothing_that_an_older_wallet_still_waits_for():
    world = started(2, 4)
    world.t = 3
    strict = world.make_wallet(2, "strict")
    change = add(world, "dora", "client", "node0", "node1")
    succeed(world, "node1", "node0", "node2", "node3")
    assert counts_at(world, "dora", later_wallet(world, 2)) == {False}
    assert world.key("new1") not in world.roster_store("node0").history.signers(change)
    assert not world.node("node0").roster.standing(world.key("dora"), strict.wallet_id).may_act


def test_a_successor_repeats_nothing_that_its_owner_has_refused():
    world = started(2, 4)
    world.t = 3
    world.make_wallet(2, "strict")
    change = add(world, "dora", "client", "node0", "node1")
    succeed(world, "node1", "node0", "node2", "node3")
    later_wallet(world, 3)
    world.vote(change, "new1", yes=False)
    world.vote(change, "node2")
    world.wait(15 * DAY_MS)
    assert world.roster_store("new1").short_wallets(world.roster_store("new1").open[change]) == {"later": 1}
    assert world.key("new1") not in world.roster_store("node0").history.signers(change)


@pytest.mark.parametrize("replaces", ["node1", ""], ids=["successor", "new-seat"])
def test_a_newcomers_signature_takes_no_needed_node_out_of_the_wallet_that_is_to_be_moved(replaces):
    world = started()
    world.stop("node2")  # so the new shares never count
    new, client = world.new_node("new1", replaces=replaces), world.newcomer("desk", "client")
    edits = world.node_edits("node0", new, others=Edits((client,)), node1=Exit.RETIRED)
    world.change_nodes(edits, OPEN, "node0", "node1")
    assert world.signers(world.wallet) == {"node0", "node1"}
    assert counts_at(world, "desk", later_wallet(world, 2, without="node2")) == {True}
    assert world.signers(world.wallet) == {"node0", "node1"}


def test_a_node_and_its_successor_count_once_in_a_removal():
    world = started(people={"ann": ("treasurer",)})
    succeed(world, "node1", "node0", "node2", way=Exit.STOLEN)
    wallet = later_wallet(world, 3)
    forger = Forger(world, ["node1", "new1", "node2"])
    removal = forger.proposal("node2", world.edits(removed=["ann"]))
    link = forger.link(removal, world.roster_store("node0").history.current)
    forger.deliver("node0", [replace(link, acknowledgements=())])
    assert world.epochs("node0") == {3}
    assert world.node("node0").roster.standing(world.key("ann"), wallet.wallet_id).may_act


def test_a_later_wallet_waits_for_nothing_about_a_party_that_has_left():
    world = started()
    add(world, "dora", "client", "node0", "node1")
    world.vote(world.propose_members("node0", world.edits(removed=["dora"])), "node1")
    world.wait(15 * DAY_MS)
    assert counts_at(world, "dora", later_wallet(world, 3)) == {False}
    assert not any(world.roster_store(seat).open for seat in world.node_names)
