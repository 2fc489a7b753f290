# tier: quick
"""Changes of nodes that no device accepts, each with its reason."""

import pytest
from msgspec.structs import replace
from worlds.nodes import started

from cluster.protocol.members.node_edits import next_number, node_edits
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.proposing import propose
from cluster.protocol.members.statements import MAX_RESHARED, Edits, NodeEdits, Resharing, proposal_of
from cluster.protocol.members.targets import MAX_NUMBER_STEP
from cluster.protocol.messages.changes.members import MAX_STATEMENT_BYTES
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.origin import origin_of


@pytest.fixture(scope="module")
def world():
    return started(people={"ann": ("treasurer",)})


def newcomer(world, replaces="", **fields):
    new = world.new_node("new", replaces=replaces)
    return replace(new, entry=replace(new.entry, **fields))


def negated(keys):
    return tuple(bytes([key[0] ^ 1]) + key[1:] for key in keys)


def with_origin(world, **fields):
    return replace(
        world.node_edits("node0"), wallets=(Resharing(replace(origin_of(world.wallet), **fields)),)
    )


CASES = {
    "only a change of nodes": lambda w: Edits(removed=(w.key("node1"),)),
    "as they are": lambda w: NodeEdits(),
    "can be called lost": lambda w: replace(w.node_edits("node0"), lost=(w.key("node1"),)),
    "called lost or stolen": lambda w: NodeEdits(removed=(w.key("ann"),), stolen=(w.key("ann"),)),
    "fewer than two nodes": lambda w: NodeEdits(removed=(w.key("node1"), w.key("node2"))),
    "which the change removes": lambda w: w.node_edits("node0", newcomer(w, "node1", name="other")),
    "already been replaced": lambda w: w.node_edits(
        "node0", newcomer(w, "node1", name="other"), w.new_node("new2", replaces="node1"), node1=Exit.LOST
    ),
    "keep the role": lambda w: w.node_edits("node0", newcomer(w, "node1", role="role2"), node1=Exit.LOST),
    "role role1 is or was": lambda w: w.node_edits("node0", newcomer(w, role="role1"), node1=Exit.LOST),
    "name node1 is or was": lambda w: w.node_edits("node0", newcomer(w, name="node1"), node1=Exit.LOST),
    "name ann is or was": lambda w: w.node_edits("node0", newcomer(w, name="ann")),
    "keys of new are or were": lambda w: w.node_edits("node0", newcomer(w, identity=w.key("ann"))),
    "keys of node1 are or were": lambda w: w.node_edits(
        "node0", newcomer(w, "node1", host_pubkeys=negated(w.roster.nodes[1].host_pubkeys)), node1=Exit.STOLEN
    ),
    "not a valid public key": lambda w: w.node_edits(
        "node0", newcomer(w, host_pubkeys=tuple(bytes([5, i]) + bytes(31) for i in range(4)))
    ),
    "replaces a party that the change does not remove": lambda w: w.node_edits(
        "node0", others=Edits((w.newcomer("cara", "person", replaces="node1"),)), node1=Exit.LOST
    ),
    "would need 4 of only 3": lambda w: w.node_edits("node0", t=4),
    "would need 3 of only 2": lambda w: w.node_edits("node0", t=3, node1=Exit.RETIRED),
    "would hold the whole key": lambda w: w.node_edits("node0", t=1),
    "too far above": lambda w: replace(w.node_edits("node0"), number=MAX_NUMBER_STEP + 1),
    "duplicate wallet": lambda w: replace(w.node_edits("node0"), wallets=w.node_edits("node0").wallets * 2),
    "not nodes of this cluster": lambda w: with_origin(
        w, members=(w.key("node0"), w.key("node0"), w.key("node1"))
    ),
    "public key of wallet vault is invalid": lambda w: with_origin(
        w, pubshares=negated(origin_of(w.wallet).pubshares)
    ),
    "no host key for wallet index 9": lambda w: with_origin(w, index=9),
    "end of a suspension": lambda w: replace(w.node_edits("node0"), resumed=(w.key("ann"),)),
}


@pytest.mark.parametrize("reason", CASES)
def test_the_change_is_refused(world, reason):
    with pytest.raises(RosterError, match=reason):
        world.roster_store("node0").check(CASES[reason](world))


def test_at_most_32_nodes_hold_a_key(world):
    first, second = ([world.new_node(f"extra-{batch}-{i}") for i in range(15)] for batch in range(2))
    epoch = world.roster_store("node0").history.current.after(b"1" * 32, world.node_edits("node0", *first))
    assert epoch.after(b"2" * 32, world.node_edits("node0", *second[1:])).number == 3
    with pytest.raises(RosterError, match="at most 32 nodes"):
        epoch.after(b"2" * 32, world.node_edits("node0", *second))


def test_wallets_that_do_not_fit_into_a_proposal_are_left_out(world):
    origin = origin_of(world.wallet)
    origins = [replace(origin, wallet_id=bytes([i]) * 32) for i in range(100)]
    edits = node_edits(world.roster_store("node0"), world.now.wall_ms, origins)
    assert 40 < len(edits.wallets) < 64 and len(encode(proposal_of(1, edits))) <= MAX_STATEMENT_BYTES


def test_a_clock_that_is_far_ahead_gives_a_number_that_is_still_accepted(world):
    assert next_number(world.roster_store("node0"), 2**52) == MAX_NUMBER_STEP


def test_the_same_resharing_is_not_made_twice(world):
    edits = world.node_edits("node0")
    epoch = world.roster_store("node0").history.current.after(b"1" * 32, edits)
    with pytest.raises(RosterError, match="made before"):
        epoch.after(b"2" * 32, edits)


def test_no_proposal_is_signed_that_is_too_large_to_send(world):
    origin, stored = origin_of(world.wallet), []
    wallets = tuple(Resharing(replace(origin, wallet_id=bytes([i]) * 32)) for i in range(MAX_RESHARED))
    edits = replace(world.node_edits("node0"), wallets=wallets)
    with pytest.raises(ValueError, match="too large"):
        propose(world.roster_store("node0"), edits, (), world.seats["node0"].identity, 0, stored.append)
    assert stored == []
