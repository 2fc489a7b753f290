"""A trial of an opening leaves no trace."""

import pytest
from msgspec.structs import astuple, replace
from worlds.bolt_peer import BoltPeer
from worlds.channel_members import HOST
from worlds.channels import ADDRESS, SATS, Cluster
from worlds.nested import fresh

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host.accepting import trial
from cluster.features.channels.protocol.accepting import AcceptChannels
from cluster.features.channels.protocol.clients.requests import TRIAL_RUNS, TryChannel
from cluster.features.channels.protocol.members.orders import NOT_READY, TryProposal
from cluster.features.channels.signer import judging
from lightning.values import Refusal
from lightning.wire import messages as wire
from policy.judging.lightning.channel_tags import REQUEST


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
    assert world.peer.heard[0].trial == b""
    assert not world.status().channels and not world.member("node0").judging.decisions.approved
    world.open()
    assert world.peer.heard[2].trial is None


def test_a_trial_is_marked_by_a_record_that_other_nodes_must_ignore():
    peer = BoltPeer()
    peer.open(SATS, trial=b"")
    [offer] = peer.outbox
    plain = replace(offer, trial=None, extra=((wire.TRIAL_RECORD, b""),))
    assert wire.TRIAL_RECORD % 2 and wire.encode_message(offer) == wire.encode_message(plain)
    assert wire.decode_message(wire.encode_message(offer)) == offer


def answer_to(world, sats=SATS, **changes):
    """Let the peer make an offer, which it funds if it can. Return all that the host then says."""
    world.peer.heard.clear()
    world.peer.open(sats, **changes)
    world.run(ms=3_000)
    return world.peer.heard


def test_a_peer_that_funds_its_trial_gets_no_signature_and_nothing_of_the_book():
    world = Cluster()
    world.connect()
    before, records = world.status(), len(world.seats[HOST].disk)
    [first], [second] = list(answer_to(world, trial=b"")), list(answer_to(world, trial=b"any"))
    assert isinstance(first, wire.AcceptChannel) and world.peer.funding_tx and not world.blocks.mempool
    after = world.status()
    assert (after.state, after.books, after.channels) == (before.state, before.books, ())
    assert len(world.seats[HOST].disk) == records and not world.member("node0").judging.decisions.approved

    world.peer.heard.clear()
    world.accept()
    real = world.peer.heard[0]
    own = [
        {*astuple(wire.keys_of(it)), it.first_point, it.nonce, it.upfront_script}
        for it in (first, second, real)
    ]
    assert len(set.union(*own)) == 3 * 8
    assert wire.limits_of(first) == wire.limits_of(real)


@pytest.mark.parametrize("fault", ["small", "public", "no-book", "no-coins"])
def test_a_peers_trial_is_declined_as_its_real_offer_is(fault):
    world = Cluster(books=int(fault != "no-book"))
    if fault == "no-coins":
        world.blocks.unspent.clear()
        world.mine()
    world.connect()
    terms = {"small": {"sats": 50_000}, "public": {"flags": 1}}.get(fault, {})
    [tried_text] = (error.text for error in answer_to(world, trial=b"", **terms))
    assert [error.text for error in answer_to(world, **terms)] == [tried_text]
    assert len(world.status().acceptance.declined) == 2


def test_no_member_tries_a_channel_of_ours_without_a_clients_request(monkeypatch):
    monkeypatch.setattr(trial, "TryProposal", lambda proposal, request: TryProposal(proposal, None))
    assert tried(Cluster()) == REQUEST


def test_withdrawn_offers_do_not_use_up_the_verdicts_that_the_owner_needs(monkeypatch):
    monkeypatch.setattr(judging, "MAX_VERDICTS_AN_HOUR", 3)
    world = Cluster()
    for _ in range(4):
        world.connect()
        world.peer.open(SATS)
        world.on_message = lambda sender, addressee: world.hosted().parts.proposals and world.cut()
        world.run(ms=1_500)
        world.on_message = lambda sender, addressee: None
        world.cut()
    world.upload(1)
    assert world.begin(), world.shown().trouble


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
