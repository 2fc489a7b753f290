"""Members learn where the others listen, and say truly whether their wallet can do without its host."""

import os
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_addresses import Addressed
from worlds.channel_changes import Changing
from worlds.channel_members import HOST
from worlds.channels import Cluster

from assent._client.channels.host_reliance import HostNeeded, warn_if_host_needed
from cluster.features.channels.protocol.members.addresses import Address, Addresses, sign_address, standing_by
from cluster.features.channels.signer.addresses import (
    NEEDS_HOST,
    STORE_EVERY_MS,
    STORED_AT_ONCE,
    WARN_AFTER_MS,
    LinkState,
    Listening,
)
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from lightning.values import decode, encode

ELSEWHERE = "tcp://elsewhere.example:7715"


def settled(*indexes, dark=(), **settings):
    world = Addressed(3, 4, books=0)
    names = world.node_names
    world.dark = {names[i] for i in dark}
    world.configure(*(names[i] for i in indexes), **settings).run(ms=6_000)
    return world, names


def statement(world, name, number, endpoint=ELSEWHERE, signer="", wallet_id=b""):
    sign = world.seats[signer or name].identity.sign
    return sign_address(wallet_id or world.wallet.wallet_id, Address(world.key(name), number, endpoint), sign)


def show(world, name, *signed, sender=HOST):
    is_node = sender in world.node_names
    kind = Kind.CHANNEL_FELLOW if is_node else Kind.CHANNEL_ADDRESSES
    body = ChannelPayload(encode([Addresses(signed)] if is_node else Addresses(signed)))
    return world.tell(name, kind, body, sender, wallet_id=world.wallet.wallet_id)


def stored(step):
    return sum(record.kind == "channel-address" for record in step.store)


def warnings(world, name):
    return [notice.text for notice in world.seats[name].told if notice.code == NEEDS_HOST]


def test_with_two_listeners_that_all_have_reached_the_wallet_can_do_without_its_host():
    world, names = settled(0, 1)
    assert all(world.standing(name).can_do_without_host for name in names)
    assert standing_by(world.group, world.status().addresses).can_do_without_host
    links = world.addresses(names[3]).links(world.wallet.wallet_id)
    assert [link.state for link in links] == [LinkState.CONNECTED, LinkState.CONNECTED, LinkState.NONE]

    heights = [world.node(name).head.height for name in names]
    world.run(ms=2 * WARN_AFTER_MS)
    assert not any(warnings(world, name) for name in names)
    for name, height in zip(names, heights, strict=True):
        assert "channel-address" not in {record.kind for record in world.seats[name].disk[height:]}

    world.stop(HOST)
    world.snapshot(names[3])
    world.restart(names[3])
    assert world.standing(names[3]).can_do_without_host
    assert world.reaches(names[3], names[0])


@pytest.mark.parametrize(
    "second",
    [Listening("", True), Listening(ELSEWHERE, False), Listening(ELSEWHERE, True, "the port is taken")],
)
def test_a_member_counts_only_if_it_listens_and_broadcasts_and_the_lack_is_told_once(second):
    world, names = settled(0)
    world.settings[names[1]] = second
    world.run(ms=2 * WARN_AFTER_MS + 20_000)
    assert world.standing(names[2]).listeners == (world.key(names[0]),)
    [text] = warnings(world, names[2])
    assert "`assent channel listen HOST` on 1 more" in text

    events = []
    link = SimpleNamespace(newest=world.wallet, roster=world.roster)
    warn_if_host_needed(link, world.status(), events.append)
    assert events == [HostNeeded(text)]


def test_a_member_that_the_host_keeps_in_the_dark_from_the_start_is_named():
    world, names = settled(0, 1, dark=[3])
    for name in names:
        assert not world.standing(name).can_do_without_host
    assert world.standing(names[0]).silent == (world.key(names[3]),)
    assert names[3] in world.standing(names[0]).advice(world.roster.name_of)


def test_a_host_that_withholds_the_addresses_from_one_member_cannot_hide_it():
    world = Addressed(3, 4, books=0)
    names = world.node_names
    world.hook = lambda sent: (
        [] if (sent.addressee, sent.kind) == (names[3], Kind.CHANNEL_ADDRESSES) else [sent]
    )
    world.configure(*names[:2]).run(ms=6_000)
    for standing in (world.standing(names[0]), standing_by(world.group, world.status().addresses)):
        assert (standing.can_do_without_host, standing.unaware) == (False, (world.key(names[3]),))


def test_an_address_that_a_member_cannot_reach_does_not_count():
    world = Addressed(3, 4, books=0)
    world.cut_off = {world.node_names[3]}
    world.configure(*world.node_names[:2]).run(ms=6_000)
    assert world.standing(world.node_names[0]).unaware == (world.key(world.node_names[3]),)


def test_a_listener_moves_without_any_coordinator():
    world, names = settled(0, 1)
    world.stop(HOST)
    world.settings[names[0]] = Listening(ELSEWHERE, True)
    world.restart(names[0])
    world.run(ms=6_000)
    assert all(world.reaches(name, names[0]) for name in names[1:])
    assert all(world.standing(name).can_do_without_host for name in names)


def test_a_member_that_has_forgotten_a_higher_number_of_its_own_goes_above_it():
    world, names = settled(0, 1)
    for name in names[1:]:
        assert stored(show(world, name, statement(world, names[0], 2**60)))
    world.run(ms=6_000)
    assert all(world.reaches(name, names[0]) for name in names[1:])


def test_forged_old_foreign_and_malformed_statements_change_nothing():
    world, names = settled(0, 1)
    for signed in (
        statement(world, names[0], 2**60, signer=names[1]),
        statement(world, names[0], 1),
        statement(world, names[0], 2**60, wallet_id=bytes(32)),
        statement(world, HOST, 2**60),
        statement(world, names[0], 2**60, "ipc:///tmp/socket"),
        statement(world, names[0], 2**60, "tcp://a\n:1"),
    ):
        assert not stored(show(world, names[2], signed))
        assert not stored(show(world, names[2], signed, sender=names[1]))
    assert world.standing(names[2]).can_do_without_host

    true = world.status().addresses
    forged = [replace(each, address=replace(each.address, number=2**60)) for each in true]
    assert len(standing_by(world.group, forged).silent) == len(names)


def test_a_flood_of_statements_is_not_stored_and_hides_none_that_another_sender_brings():
    world, names = settled(0, 1)
    flood = [statement(world, names[3], 2**60 + number) for number in range(3 * STORED_AT_ONCE)]
    own = len(world.seats[names[2]].disk)
    for signed in flood:
        show(world, names[2], signed)
    assert (
        sum(record.kind == "channel-address" for record in world.seats[names[2]].disk[own:]) <= STORED_AT_ONCE
    )
    assert stored(show(world, names[2], flood[-2], sender=names[1]))
    world.advance(STORE_EVERY_MS)
    assert stored(show(world, names[2], flood[-1]))


class Replacing(Addressed, Changing):
    pass


@pytest.mark.skipif(os.environ.get("ASSENT_STORIES") != "all", reason="set ASSENT_STORIES=all")
def test_a_successor_and_the_member_that_it_replaces_are_both_reached_until_the_hand_over():
    world = Replacing(3, 4)
    world.open()
    world.configure("node0", "node3", new=Listening(ELSEWHERE, True)).deal("node3")
    assert world.run(lambda: world.reaches("node1", "new") and world.reaches("new", "node3"))
    assert world.reaches("node1", "node3")
    world.resume()
    assert world.run(lambda: world.key("node3") not in world.addresses("node1").endpoints())
    assert world.run(lambda: world.standing("node1").can_do_without_host)
    assert world.key("new") in world.standing("node1").known


def test_nothing_is_stated_before_the_process_has_its_settings():
    world = Cluster(3, 4, books=0)
    assert "addresses" not in decode(encode(world.status()), dict)
