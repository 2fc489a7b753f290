# tier: all
"""The quickest members sign, and a hostile one gains little by being quick. All times are simulated."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from worlds.distant_channels import Distant
from worlds.nested import fresh

from cluster.features.channels.host.log.signer_order import LAGGING_FOR_MS, SignerOrder
from cluster.features.channels.protocol.members.signing_orders import Nonces, Parts
from cluster.features.channels.protocol.reports import Replies
from cluster.protocol.messages.kinds import Kind
from lightning.values import decode

HOSTILE = 3
HONEST_MS = {"node0": 400, "node1": 20, "node2": 20}


@pytest.mark.parametrize("far", ["node0", "node2"])
def test_a_distant_member_delays_no_payment(far):
    world = Distant(round_trips_ms={far: 400}).accept()
    assert world.timed_payment("out") < 100 and world.timed_payment("in") < 100


@pytest.mark.parametrize("misdeed", ["forgery", "no signature", "no nonce"])
def test_a_quick_member_that_spoils_a_signature_is_not_asked_again(misdeed):
    world, spoiled = Distant(round_trips_ms=HONEST_MS).accept(), []

    def tamper(member, order, reply):
        if member != HOSTILE or not isinstance(reply, Nonces if misdeed == "no nonce" else Parts):
            return reply
        spoiled.append(order)
        return Parts(tuple(fresh() for _ in reply.psigs)) if misdeed == "forgery" else None

    world.tamper = tamper
    world.timed_payment("out")
    assert spoiled
    spoiled.clear()
    connection = world.connection
    assert world.timed_payment("in") < 3_000 and world.timed_payment("out") < 3_000
    assert not spoiled and world.connection == connection and not world.channel.must_close


def test_a_member_that_acknowledges_at_once_and_signs_late_loses_its_place():
    world = Distant(round_trips_ms=HONEST_MS).accept()
    delayed = world.hook

    def hook(envelope):
        if (envelope.sender, envelope.kind) == ("node3", Kind.CHANNEL_REPLIES):
            replies = decode(world._open(envelope).body.payload, Replies).replies
            if any(isinstance(reply, Parts) for reply in replies):
                return [replace(envelope, delay_ms=1_800)]
        return delayed(envelope)

    world.hook = hook
    assert HOSTILE in world.channel.next_signers.ids
    world.timed_payment("out")
    assert HOSTILE not in world.channel.next_signers.ids


@pytest.fixture
def order():
    return SignerOrder(SimpleNamespace(t=2, n=4))


def test_members_are_ranked_by_their_last_acknowledgements(order):
    order.note_acks({1: 900, 2: 30, 3: 5})
    assert order.ranked(0) == [3, 2, 1, 0] and order.round_trip_ms == 30
    order.note_acks({0: 5, 1: 6, 2: 30})
    assert order.ranked(0) == [0, 1, 2, 3]


def test_a_blamed_member_goes_ahead_only_of_one_that_is_blamed_later(order):
    order.blame([1])
    order.blame([0])
    order.note_acks({0: 1, 1: 2, 3: 900})
    order.note_signers({1: 2, 3: 9_000}, 0)
    assert order.ranked(0) == [2, 3, 1, 0]
    order.blame([1])
    assert order.ranked(LAGGING_FOR_MS) == [3, 2, 0, 1]


def test_a_signer_that_is_as_slow_as_its_link_keeps_its_place(order):
    order.note_acks({0: 2, 1: 2_000, 2: 5_000})
    order.note_signers({0: 2, 1: 2_200}, 0)
    assert order.ranked(0) == [0, 1, 2, 3]
