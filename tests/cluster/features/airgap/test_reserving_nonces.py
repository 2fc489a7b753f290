"""An online node reserves nonces for a bundle only for another node, and only while the request can be signed."""

import pytest
from worlds.air_gapped import SafeWorld, needing
from worlds.refusals import refuses

from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.spending.offline import Reserve


@pytest.fixture
def world():
    return SafeWorld(policy=needing("role2")).with_wallet()


def replies(world, view, signer="node2"):
    """Have the coordinator ask node0 for its part of a bundle for `signer`, and return node0's replies."""
    topic, body = Topic(world.wallet.wallet_id, view.subject.request_id), Reserve(world.key(signer))
    asked = []
    step = world.coordinator.visited(
        lambda turn: asked.append(turn.write(topic, Kind.RESERVE, world.key("node0"), body)),
        world.now,
        world.entropy(),
    )
    world.perform("coord", step)
    step = world.node("node0").receive(
        world.key("coord"), asked[0].letter, asked[0].signature, world.now, world.entropy()
    )
    world.perform("node0", step)
    sent = (stored_message(SignedMessage(outgoing.letter, outgoing.signature)) for outgoing in step.send)
    return [message.body for message in sent if message.header.kind is Kind.RESERVED]


@pytest.mark.parametrize("signer", ["client", "node0"])
def test_a_bundle_must_be_for_another_node(world, signer):
    view = world.asks()
    with refuses(world, "node0", "reserve-stranger"):
        assert replies(world, view, signer) == []


def test_a_request_gets_no_nonces_from_the_moment_that_it_expires(world):
    view = world.asks()
    expires_at_ms = world.node("node0").ticket(view.subject.request_id).expires_at_ms
    world.later(expires_at_ms - world.now.wall_ms - 20_000)
    world.advance(expires_at_ms - world.now.wall_ms - 1)
    assert replies(world, view)[0].entry is not None
    world.advance(1)
    assert replies(world, view)[0].entry is None


def test_a_request_that_its_client_has_withdrawn_gets_no_nonces(world):
    view = world.asks()
    assert replies(world, view)[0].entry is not None
    ids = [view.subject.request_id]
    world.perform(
        "client", world.client.close_requests(world.wallet.wallet_id, ids, world.now, world.entropy())
    )
    world.run(ms=1_500)
    assert replies(world, view)[0].entry is None
