# tier: all
"""The host tells an owner why nothing is forwarded, and on which member to act."""

import pytest
from worlds.forwarding_host import Router
from worlds.nested import fresh

from cluster.features.channels.host.route_hints import hint_news
from cluster.features.channels.protocol.clients.payments import AskHint
from cluster.signer.node.owner_commands import Freeze
from lightning.values import Refusal


def warning(world):
    hosted = world.hosted()
    stop = hint_news(hosted.parts, hosted.money.hints, AskHint(world.ids[world.down], None)).forwards_stopped
    return stop and stop.reason


def refusal(world):
    world.forward()
    return world.forwarder.last_refusal[1].reason


def test_the_hint_and_the_last_refusal_name_what_stops_forwards():
    world = Router()
    assert warning(world.allow(least=297_000, most=303_004)) is None
    assert "its max is 300_000sat" in warning(world.allow(most=300_000))
    assert "fall to 297_000sat" in warning(world.allow(least=297_001))
    assert "5_000.123sat, above 4_000sat; raise" in refusal(world.allow(open_sats=4_000))
    world.edit_policies(lambda text: text.replace("exit_rate: 25sat", "exit_rate: 4_000sat"))
    assert "needs coins" in warning(world)
    world.answer("node1", Freeze(world.wallet.wallet_id))
    world.run(ms=6_000)
    assert warning(world).endswith("(node1)")
    remedy = f"{world.ids[world.up].hex()[:12]} under channels.forward in the policy of node0"
    assert remedy in refusal(world.allow(ids=[world.ids[world.down], fresh()]))
    with pytest.raises(Refusal, match=remedy):
        warning(world)
