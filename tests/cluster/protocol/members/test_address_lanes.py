# tier: quick
"""No two parties hand out the same address, whatever they know of the changes of members."""

import dataclasses
from dataclasses import dataclass
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from worlds.started import NODES, StartedWorld
from worlds.world import TestIdentity as Identity
from worlds.world import World

from cluster.protocol.members.history import History, id_of
from cluster.protocol.members.lanes import is_first_client, is_reserve, kept_lane, newcomer_lane, own_lane
from cluster.protocol.members.statements import Edits, Member, NewNode, NodeEdits, Proposal, Signatures
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.roster.roster import PAIRED_VERSION, ROSTER_VERSION, ClientEntry
from cluster.protocol.wallets.lanes import Lane
from curve import tagged_hash

WORLD = World()
AUTHOR = Identity("node0")


def key(name):
    return tagged_hash("test/key", name.encode())


def history_of(count, links=(), version=ROSTER_VERSION):
    clients = tuple(ClientEntry(f"c{n}", key(f"c{n}"), key(f"t{n}")) for n in range(count))
    history = History(replace(WORLD.roster, version=version, clients=clients), bytes(32))
    for link in links:
        history.add(link)
    return history


def member(name, kind="viewer", predecessor=None):
    if predecessor is None:
        return Member(kind, name, key(name), key(name + "-t"))
    return replace(predecessor, identity=key(name), transport=key(name + "-t"), replaces=predecessor.identity)


def link_to(history, edits, parent=None):
    parent = parent or history.current
    proposal = Signatures(bytes(32)).statement(Proposal(1, edits), AUTHOR)
    link = Link(parent.id, parent.number + 1, proposal, (), (), None)
    history.add(link)
    return link


@dataclass
class Party:
    history: History
    given: Lane | None = None
    next_address: int = 0


ACTIONS = ("add", "rival", "replace", "remove", "learn", "learn", "ask", "ask", "pay", *["hand out"] * 6)


@given(st.integers(1, 4), st.sampled_from([ROSTER_VERSION, PAIRED_VERSION]), st.integers(0, 2**32))
def test_no_address_is_handed_out_twice(count, version, seed):
    random = Random(seed)
    everything, links, handed_out, paid = history_of(count, (), version), [], {}, 0
    parties = {key(f"c{n}"): Party(history_of(count, (), version)) for n in range(count)}
    first = parties[key("c0")]

    def change(action, name):
        parent = random.choice(list(everything.epochs.values())) if action == "rival" else everything.current
        others = [m for m in parent.members.values() if m.identity in parties and m.identity != key("c0")]
        old = random.choice(others) if others and action in {"replace", "remove"} else None
        new = member(name, random.choice(("client", "viewer")), old)
        edits = Edits(() if old and action == "remove" else (new,), (old.identity,) if old else ())
        links.append(link_to(everything, edits, parent))
        if edits.added:
            parties[new.identity] = Party(history_of(count, links, version))

    for step in range(150):
        action, identity = random.choice(ACTIONS), random.choice([key("c0"), *parties])
        party = parties[identity]
        if action == "learn":  # any link whose parent it knows, so rivals arrive in any order
            known = party.history
            for link in [k for k in links if k.parent in known.epochs and id_of(k) not in known.epochs][-1:]:
                known.add(link)
        elif action == "ask":
            party.given = party.given or newcomer_lane(first.history, identity, first.next_address)
            if is_reserve(first.history, identity):
                first.given = kept_lane(first.history)
        elif action == "pay":
            paid = max(paid, random.choice([-1, *handed_out]) + 1)
        elif action == "hand out":
            if lane := party.given or own_lane(party.history, identity, is_proposer=party is first):
                index = lane.first(max(party.next_address, paid))
                assert handed_out.setdefault(index, identity) == identity
                party.next_address = index + 1
        elif len(links) < 8:
            change(action, f"n{step}")


def test_the_first_epoch_keeps_its_addresses_until_a_client_or_viewer_is_added():
    history = history_of(3)
    link_to(history, Edits((member("cara", "person"),), (key("c1"),)))
    assert [own_lane(history, key(f"c{n}")) for n in range(3)] == [Lane(0, 3), Lane(1, 3), Lane(2, 3)]
    link_to(history, Edits((member("till"),)))
    assert [own_lane(history, key(f"c{n}")) for n in range(3)] == [Lane(0, 12), Lane(1, 3), Lane(2, 3)]
    assert own_lane(history, key("till")) is None
    assert newcomer_lane(history, key("till"), 40) == Lane(3, 12, 40)


def test_lanes_get_thinner_until_none_is_left():
    history, names = history_of(3), [f"n{n}" for n in range(9)]
    for name in names:
        link_to(history, Edits((member(name),)))
    lanes = [newcomer_lane(history, key(name), 0) for name in names]
    assert [lane and lane.count for lane in lanes] == [12, 12, 48, 48, 48, 192, 192, 192, None]


def test_the_first_clients_successor_takes_over_its_addresses():
    history = history_of(2)
    link_to(history, Edits((member("till"),)))
    link_to(history, Edits((member("heir", predecessor=history.current.members[key("c0")]),), (key("c0"),)))
    assert is_first_client(history, key("heir"))
    assert own_lane(history, key("heir")) == Lane(0, 8)
    assert newcomer_lane(history, key("till"), 0) == Lane(2, 8)


@pytest.mark.parametrize("set_up", NODES)
def test_the_first_client_of_a_ready_set_up_has_every_index(set_up):
    roster = StartedWorld(set_up).roster
    history, (first, *others) = History(roster, bytes(32)), roster.clients
    assert own_lane(history, first.identity, is_proposer=True) == Lane(0, 1)
    assert {own_lane(history, client.identity) for client in others} == {None}


def test_a_client_that_lacks_the_wallets_early_records_leaves_room_for_the_other():
    history = history_of(3, (), PAIRED_VERSION)
    assert (own_lane(history, key("c0")), own_lane(history, key("c2"))) == (Lane(0, 4), None)
    assert own_lane(history, key("c2"), is_proposer=True) == Lane(5, 8)
    assert own_lane(history_of(1, (), PAIRED_VERSION), key("c0")) == Lane(0, 1)


@pytest.mark.parametrize("count", range(1, 9))
def test_reserve_clients_leave_newcomers_no_fewer_and_no_thinner_lanes(count):
    old, new = history_of(count), history_of(count, (), PAIRED_VERSION)
    names = [f"n{n}" for n in range(12)]
    for history in (old, new):
        for name in names:
            link_to(history, Edits((member(name),)))
    lanes = [newcomer_lane(new, key(name), 0) for name in names]
    assert lanes.index(None) == 11
    for name, lane in zip(names, lanes, strict=True):
        before = newcomer_lane(old, key(name), 0)
        assert before is None or lane.count <= before.count
    lanes[11:] = [own_lane(new, key(f"c{n}"), is_proposer=True) for n in range(count)]
    indexes = [index for lane in lanes for index in range(lane.slot, 5_000, lane.count)]
    assert len(indexes) == len(set(indexes))


def test_the_client_of_a_later_computer_takes_no_share_either():
    history = history_of(2, (), PAIRED_VERSION)
    node = replace(WORLD.roster.nodes[0], name="desk", identity=key("desk"))
    edits = NodeEdits((member("desk-client", "client"),), nodes=(NewNode(node, bytes(32)),))
    history.epochs[key("link")] = dataclasses.replace(history.current, edits=edits)
    assert own_lane(history, key("c0"), is_proposer=True) == Lane(0, 1)
    assert is_reserve(history, key("desk-client"))
    assert newcomer_lane(history, key("desk-client"), 5) == Lane(2, 8, 5)
