"""A stored message may have a tail that its sender invented. It still opens, and nobody gains by adding one."""

import pytest
from msgspec import msgpack
from worlds.evil import EvilCoordinator, signed_by
from worlds.spends import payment
from worlds.tails import EVEN, ODD, adding, with_tail
from worlds.world import World

from cluster.protocol.messages.codec import BadMessage, decode, encode, stored_message
from cluster.protocol.messages.kinds import (
    Kind,
    Order,
)
from cluster.protocol.records.table import read
from cluster.protocol.wallets.charter import Charter


def requests_at(world, name):
    records = (read(record) for record in world.seats[name].disk if record.kind == "request")
    return [stored_message(record.request).body for record in records]


def test_a_cluster_signs_when_every_message_has_an_odd_field():
    world = World()
    world.hook = adding(world, ODD, set(world.seats))
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None)
    assert not [record for seat in world.seats.values() for record in seat.disk if record.kind == "complaint"]
    for name in ("coord", "node0"):
        world.restart(name)
        assert len(requests_at(world, name)) == 1


def test_no_request_with_an_unknown_even_field_is_judged():
    world = World()
    wallet = world.make_wallet()
    evil, request = EvilCoordinator(world), world.request(wallet, payment(wallet)).request
    assert evil.propose("node0", with_tail(request, EVEN, world.seats["client"].identity)) == []
    assert requests_at(world, "node0") == []
    assert evil.propose("node0", request) != []


def test_odd_fields_get_a_coordinator_no_second_signature():
    world = World()
    wallet = world.make_wallet()
    world.run(ms=200)
    evil, view = EvilCoordinator(world), world.request(wallet, payment(wallet))
    order = Order(tuple(evil.entry(name, view.request) for name in ("node0", "node1")))
    for number in (1, 3, 5):
        signed = evil.message_signer.send(
            Kind.ORDER,
            world.seats["node0"].identity.public,
            order,
            wallet_id=wallet.wallet_id,
            request_id=view.subject.request_id,
            expires_at_ms=world.now.wall_ms + 60_000,
        )
        evil.hand_over("node0", with_tail(signed, ((number, b""),), world.seats["coord"].identity))
        evil.propose("node0", with_tail(view.request, ((number, b""),), world.seats["client"].identity))
    assert len(signed_by(world, "node0")) == len(requests_at(world, "node0")) == 1


def test_no_wallet_is_made_from_a_charter_with_a_tail_but_a_stored_one_is_read():
    world = World()
    charter = world.charter()
    stored = msgpack.encode([*msgpack.decode(encode(charter)), ODD])
    assert decode(stored, Charter) == charter
    with pytest.raises(BadMessage, match="canonically"):
        world.node("node0").keygen._plans.consider(stored, world.now.wall_ms)
