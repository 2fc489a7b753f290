# tier: quick
"""The rules of a share chain and of a node's book, one by one, on epochs whose links are not verified."""

import dataclasses
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.nodes import started

from cluster.protocol.members.lies import rival_acknowledgements
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import MAX_LINKS_PER_TARGET, ShareChain, ShareEpoch
from cluster.protocol.members.targets import first_target
from cluster.protocol.messages.changes.members import Link, NodeSignature, Statement
from cluster.protocol.records.members import HoldersApproved, ShareCertified, ShareDealt
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.signer.heads import QuarantineRecord
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.node.members.share_book import ShareBook

KEY, OTHER = b"k" * 32, b"o" * 32


@pytest.fixture(scope="module")
def world():
    return started(2, 4)


@pytest.fixture
def chain(world):
    return ShareChain(
        first_target(origin_of(world.wallet), world.roster_store("node0").history.current.nodes)
    )


def after(parent, number, **fields):
    target = dataclasses.replace(parent.target, number=number, **fields)
    public = dataclasses.replace(parent.public, id=bytes([number]) * 32, number=number)
    return ShareEpoch(target, public, parent)


def add(chain, epoch, acknowledgers=()):
    signed = tuple(NodeSignature(key, bytes(64)) for key in acknowledgers)
    chain.add(epoch, Link(epoch.parent.id, epoch.target.number, Statement(KEY, b"", bytes(64)), (), signed))
    return epoch


# The chain.


def test_a_higher_rival_never_displaces_a_final_epoch_even_with_every_acknowledgement(chain):
    first, everybody = chain.current, chain.current.target.holders
    low, high = add(chain, after(first, 1)), add(chain, after(first, 2))
    assert chain.current is high
    add(chain, low, everybody)
    assert chain.current is chain.final is low
    add(chain, high, everybody)
    assert chain.current is chain.final is low


def test_the_links_before_and_after_the_final_epoch_are_offered_but_no_rival_that_lost(chain):
    first = chain.current
    add(chain, after(first, 1))
    earlier = add(chain, after(first, 2))
    final = add(chain, after(earlier, 3), first.target.holders)
    later = add(chain, after(final, 4))
    assert [key for key, _ in chain.needed_links()] == [earlier.id, final.id, later.id]


def test_a_retired_holder_is_awaited_until_an_epoch_without_it_is_final(chain):
    first, everybody = chain.current, chain.current.target.holders
    smaller = add(chain, after(first, 1, nodes=first.target.nodes[:3], exits={everybody[3]: Exit.RETIRED}))
    refreshed = add(chain, after(smaller, 2))
    assert chain.awaited(refreshed) == set(everybody)
    add(chain, smaller, everybody)
    assert chain.awaited(refreshed) == set(everybody[:3])


def test_a_node_that_holds_no_share_any_more_keeps_its_last_epoch(chain):
    first, everybody = chain.current, chain.current.target.holders
    smaller = add(chain, after(first, 1, nodes=first.target.nodes[:3]))
    assert chain.epoch_for(everybody[3]) is first
    add(chain, after(first, 2))
    add(chain, smaller, everybody)
    assert chain.epoch_for(everybody[0]) is smaller


def test_only_so_many_rival_links_are_stored_for_one_target(chain):
    one = after(chain.current, 1)
    rivals = [
        dataclasses.replace(one, public=dataclasses.replace(one.public, id=bytes([i]) * 32))
        for i in range(MAX_LINKS_PER_TARGET + 1)
    ]
    for rival in rivals[1:]:
        chain.check_new(rival)
        add(chain, rival)
    with pytest.raises(RosterError, match="too many rival"):
        chain.check_new(rivals[0])


@pytest.mark.parametrize("number", [4, 5])
def test_nothing_is_dealt_for_a_target_that_is_not_newer(chain, number):
    epoch = after(chain.current, 5)
    assert epoch.proposal_for(after(epoch, 6).target) and not epoch.proposal_for(after(epoch, number).target)


def test_acknowledging_an_epoch_and_its_successor_is_no_lie_even_if_both_lose(chain):
    first, me = chain.current, chain.current.target.holders[:1]
    add(chain, after(add(chain, after(first, 1), me), 2), me)
    add(chain, after(first, 3))
    assert not list(rival_acknowledgements(chain))


# The book.


def proposal(number, name=b"p"):
    return SimpleNamespace(number=number, id=name * 32)


def book_of(*entries, me=b"m" * 32):
    book = ShareBook(me)
    for entry in entries:
        book.apply(entry)
    return book


@pytest.mark.parametrize("numbers", [(5, 9), (9, 5)])
def test_the_book_keeps_the_highest_number_of_each_key(numbers):
    book = book_of(*(ShareDealt(0, KEY, bytes([n]) * 32, n.to_bytes(8)) for n in numbers))
    assert [book.is_open_to(KEY, proposal(number)) for number in (8, 9, 10)] == [False, False, True]
    assert book.is_open_to(KEY, proposal(9, bytes([9]))) and book.is_open_to(OTHER, proposal(1))


def test_certifying_is_not_dealing():
    book = book_of(ShareCertified(0, KEY, proposal(1).id, (1).to_bytes(8)))
    assert book.has_certified(proposal(1)) and not book.has_dealt(proposal(1))


@pytest.mark.parametrize(
    ("entry", "has_forgotten"),
    [
        (QuarantineRecord(0, 0, 1, 0, 2, bytes(32), None), True),
        (RecoveredRecord(0, confirmed=False), True),
        (RecoveredRecord(0, confirmed=True), False),
    ],
)
def test_a_node_with_an_old_disk_or_none_acknowledges_nothing(chain, entry, has_forgotten):
    add(chain, after(chain.current, 1))
    assert book_of(entry).may_acknowledge(chain) is not has_forgotten


def test_only_a_nodes_own_acknowledgement_of_a_rival_binds_it(chain):
    first, (one, other, *_) = chain.current, chain.current.target.holders
    add(chain, after(first, 1), [one])
    add(chain, after(first, 2))
    assert not book_of(me=one).may_acknowledge(chain) and book_of(me=other).may_acknowledge(chain)


@pytest.mark.parametrize(
    "differs", [{"key_id": OTHER}, {"proposal_id": OTHER}, {"t": 3}, {"holders": (KEY,)}]
)
def test_an_approval_counts_only_for_its_own_key_change_threshold_and_holders(chain, differs):
    target, change = chain.current.target, b"c" * 32
    attempt = SimpleNamespace(target=target, changes={change})
    approval = HoldersApproved(0, change, target.key_id, target.t, target.holders)
    assert book_of(approval).has_approved_holders(attempt)
    assert not book_of(replace(approval, **differs)).has_approved_holders(attempt)


# Targets.


def epoch_after(world, *changes):
    epoch = world.roster_store("node0").history.current
    for number, edits in enumerate(changes):
        epoch = epoch.after(bytes([number]) * 32, edits)
    return epoch


@pytest.mark.parametrize("ways", [(Exit.RETIRED, Exit.STOLEN), (Exit.STOLEN, Exit.RETIRED)])
def test_a_later_change_can_only_make_an_exit_worse(world, ways):
    [target] = epoch_after(world, *(world.node_edits("node0", node3=way) for way in ways)).targets.values()
    assert target.exits == {world.key("node3"): Exit.STOLEN}


def test_a_seat_is_filled_once_but_may_be_filled_later(world):
    first, second = (
        world.node_edits("node0", world.new_node(seat, replaces="node3"), node3=Exit.LOST) for seat in "ab"
    )
    [target] = epoch_after(world, world.node_edits("node0", node3=Exit.LOST), first).targets.values()
    assert target.holders[3] == world.key("a")
    new = second.nodes[0]
    with pytest.raises(RosterError, match="already been replaced"):
        epoch_after(world, first, replace(second, nodes=(replace(new, entry=replace(new.entry, name="b")),)))


def test_the_successor_of_a_node_outside_a_wallet_gets_no_share_of_it(world):
    office = world.new_node("office")
    heir = world.new_node("heir")
    heir = replace(heir, entry=replace(heir.entry, role="office"), replaces=world.key("office"))
    replacing = replace(world.node_edits("node0"), nodes=(heir,), removed=(world.key("office"),))
    epoch = epoch_after(world, replace(world.node_edits("node0", office), wallets=()), replacing)
    assert [target.holders for target in epoch.targets.values()] == [origin_of(world.wallet).members]


def test_a_targets_number_is_the_proposers_but_always_rises(world):
    edits = replace(world.node_edits("node0"), number=50)
    numbers = (epoch_after(world, edits, replace(edits, number=n)).targets.values() for n in (7, 90))
    assert [target.number for [target] in numbers] == [51, 90]


@pytest.mark.parametrize("way", Exit)
def test_a_holder_leaves_in_the_way_that_its_change_says(world, way):
    [target] = epoch_after(world, world.node_edits("node0", node3=way)).targets.values()
    assert target.exits == {world.key("node3"): way}


def test_the_only_node_of_a_cluster_can_be_replaced():
    world = started(1, 1)
    edits = world.node_edits("node0", world.new_node("new", replaces="node0"), node0=Exit.RETIRED)
    [target] = epoch_after(world, edits).targets.values()
    assert target.holders == (world.key("new"),)
