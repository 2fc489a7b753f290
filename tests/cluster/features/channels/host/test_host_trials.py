"""A trial of an opening leaves no trace, and older machines get nothing that they cannot read."""

import pytest
from worlds.channels import ADDRESS, SATS, Cluster
from worlds.nested import fresh

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.protocol.accepting import AcceptChannels
from cluster.features.channels.protocol.orders import NOT_READY
from cluster.features.channels.protocol.requests import TRIAL_RUNS, TryChannel
from lightning.values import Refusal
from lightning.wire import messages as wire


def tried(world, **options):
    asks, request_id = TryChannel(world.peer.node_id, ADDRESS, SATS, **options), fresh()
    while (refused := world.ask(asks, request_id).refused) and refused.tag == TRIAL_RUNS:
        world.run(ms=1_000)
    return refused and refused.tag


def test_a_trial_outlasts_a_lost_connection_and_stores_nothing():
    world, cuts = Cluster(), [True, True]
    assert tried(world, offers=False) is None and not world.peer.heard
    assert tried(world, height=world.blocks.tip + 1) == NOT_READY
    world.on_message = lambda sender, addressee: addressee == "peer" and cuts and cuts.pop() and world.cut()
    assert tried(world) is None
    assert [type(message) for message in world.peer.heard] == [wire.OpenChannel, wire.Error]
    assert not world.status().channels and not world.member("node0").judging.decisions.approved
    world.open()


def test_an_offer_goes_to_the_wallet_that_invited_last(monkeypatch):
    world, takers = Cluster(), []
    world.make_channel_wallet(1, "second")
    world.run(ms=6_000)
    wallets = list(host_of(world.coordinator).wallets.values())
    monkeypatch.setattr(type(wallets[0]), "take_offer", lambda wallet, talk, offer: takers.append(wallet))
    for wallet in reversed(wallets):
        with pytest.raises(Refusal, match="still trying"):
            wallet.inviter.ask(AcceptChannels(ADDRESS, peer=world.peer.node_id), fresh())
        world.run(ms=25_000)
        world.peer.open(SATS)
        world.run(ms=2_000)
    assert takers == wallets[::-1]
