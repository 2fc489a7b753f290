"""Neither a peer nor one node can stop the coordinator, fill its disk, or hold up the other wallets."""

from unittest.mock import Mock

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST, Nodes
from worlds.channels import SATS, Cluster
from worlds.policed import FRIENDS

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.feature import CHANNEL_KEYGEN
from cluster.features.channels.host.records import Note, store
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.signer.setup import keygen as channel_keygen
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.wallets import channel_shape


class Lone(Nodes):
    """Proposes a channel wallet that has one node as its only member."""

    def charter(self, index=0, name="vault"):
        charter = super().charter(index, name)
        return charter if name == "vault" else replace(charter, t=1, members=charter.members[:1])


def test_a_node_that_makes_a_channel_wallet_alone_does_not_stop_the_coordinator(monkeypatch):
    monkeypatch.setattr(channel_keygen, "check_proposal", lambda *_: None)
    monkeypatch.setattr(channel_shape, "channel_lines", lambda *_: ())
    monkeypatch.setattr("worlds.world.NODE_FEATURES", (CHANNEL_KEYGEN,))
    world = Lone()
    for name in world.node_names:
        world.adopt(name, FRIENDS)
    world.make_channel_wallet(1)
    world.restart(HOST)
    assert world.make_wallet().may_sign
    assert not world.seats[HOST].told


@pytest.mark.parametrize("place", ["updating.updates.take_update", "status.accounts.status_of"])
def test_an_unexpected_error_is_reported_once_and_stops_no_exit(place, monkeypatch):
    cluster = Cluster().accept()
    cluster.faults = []
    with monkeypatch.context() as patch:
        patch.setattr(f"cluster.features.channels.host.{place}", lambda *_: {}["secret"])
        cluster.peer.add(5_000_000)
        cluster.run(ms=5_000)
        if place == "status.accounts.status_of":
            with pytest.raises(AssertionError, match="no answer"):
                cluster.close(force=True)
        else:
            cluster.close(force=True)
        cluster.wait(lambda: cluster.blocks.mempool)
    [notice] = cluster.faults
    assert "KeyError" in notice.text and "secret" not in notice.text


def test_a_value_that_no_start_could_read_is_not_stored():
    turn = Mock()
    with pytest.raises(ValueError, match="malformed"):
        store(turn, bytes(32), Note(bytes(32), bytes(33), 1, True, trouble=Refused("No tag", "")))
    assert not turn.store.called


def shut_down():
    cluster = Cluster().accept()
    cluster.peer.offers_close = False
    cluster.peer.shut_down()
    cluster.wait_for(ChannelPhase.CLOSING)
    cluster.run(ms=1_000)
    return cluster


def offer(cluster, **terms):
    count = len(cluster.peer.closes)
    cluster.peer.offer_close(**terms)
    cluster.wait(lambda: len(cluster.peer.closes) > count)
    cluster.run(ms=500)


def test_a_peers_repeated_offers_to_close_are_signed_but_not_stored():
    cluster = shut_down()
    offer(cluster)
    disk = len(cluster.seats[HOST].disk)
    for locktime in range(1, 9):
        offer(cluster, locktime=locktime)
    assert len(cluster.seats[HOST].disk) == disk


def test_a_peers_offers_that_cannot_be_mined_yet_do_not_displace_ours():
    cluster = shut_down()
    for fee_sats in range(10_000, 10_004):
        offer(cluster, fee_sats=fee_sats, locktime=499_999_999)
    assert cluster.shown().view.closing_txid is None
    cluster.close(fee_sats=400)
    shown = cluster.wait_for(lambda shown: shown.view.closing_txid)
    assert shown.view.closing_txid == cluster.peer.closes[-1].txid()


def test_a_channel_that_a_peer_never_funds_keeps_no_member_in_the_roster_and_brings_no_gossip():
    cluster = Cluster()
    cluster.connect()
    cluster.peer.open(SATS)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.run(ms=1_000)
    has_channels = cluster.node("node1").dealing.channels.has_channels
    assert not has_channels(cluster.wallet.wallet_id) and not host_of(cluster.coordinator).partners()
    cluster.mine()
    assert has_channels(cluster.wallet.wallet_id)
    assert host_of(cluster.confirm().coordinator).partners() == {cluster.peer.node_id}
