"""The host notices a silent peer, keeps a peer's signed addresses, and hangs up only when that helps."""

from hashlib import sha256

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import NODE_KEY, SATS, Cluster
from worlds.mainnet_channels import MainnetCluster
from worlds.nested import fresh

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host import peers, ports
from cluster.features.channels.host.opening.offers import OFFER_DECLINED
from cluster.features.channels.host.peering.announcements import MAX_STORED
from cluster.features.channels.protocol.accepting import MAX_DECLINED, OfferRule
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.wire import messages as wire
from lightning.wire.features import OUR_FEATURES
from lightning.wire.gossip import NodeAnnouncement


def test_no_htlc_is_committed_to_a_quiet_peer_until_it_answers_a_ping():
    cluster = Cluster().open()
    cluster.wait(lambda: not any(cluster.node(name).judge.clock_in_doubt for name in cluster.node_names))
    cluster.run(ms=peers.QUIET_MS + 1_000)
    cluster.answers_pings, order = False, cluster.order(cluster.peer_invoice(5_000_000)[0])
    cluster.ask_news(PayInvoices((order[1],)))
    cluster.wait_for(lambda shown: shown.trouble, ms=20_000)
    assert [held.is_approved for held in cluster.hosted().parts.records.state.payments] == [True]
    assert cluster.channel.our_next_htlc_id == 0 and "ping" in cluster.shown().trouble.reason
    cluster.tell_host(ports.Received(cluster.connection, wire.Pong(bytes(1))))
    assert cluster.settle_orders(order)[0].preimage


def test_an_opening_uses_no_book_for_a_silent_peer(monkeypatch):
    monkeypatch.setattr("cluster.features.channels.host.opening.opening.CONNECT_MS", 2 * peers.PONG_MS)
    cluster = Cluster()
    cluster.connect()
    cluster.run(ms=peers.QUIET_MS + 1_000)
    cluster.answers_pings = False
    cluster.request_open()
    assert "ping" in cluster.wait_for(ChannelPhase.FAILED).trouble.reason and cluster.status().books


def announce(cluster, port, timestamp, key=None):
    address = bytes([1, 127, 0, 0, 1]) + port.to_bytes(2)
    said = NodeAnnouncement(bytes(64), b"", timestamp, cluster.peer.node_id, bytes(35), address)
    digest = sha256(sha256(wire.encode_message(said)[66:]).digest()).digest()
    signature = (key or cluster.peer.network.first).sign(digest)[:64]
    cluster.tell_host(ports.Received(cluster.connection, replace(said, signature=signature)))


def test_only_the_newest_addresses_that_the_peer_has_signed_are_kept_and_a_flood_is_not_stored():
    cluster = Cluster().accept()
    announce(cluster, 1, 10)
    announce(cluster, 2, 20)
    announce(cluster, 3, 15)
    announce(cluster, 4, 30, NODE_KEY)
    announce(cluster, 5, cluster.now_s + 2 * 86_400)
    cluster.restart(HOST)
    host = host_of(cluster.coordinator)
    cluster.wait(lambda: host.announced() and cluster.connection)
    assert host.announced()[cluster.peer.node_id].addresses == ("127.0.0.1:2",)
    cluster.run(ms=2_000)
    before = len(cluster.seats[HOST].disk)
    for number in range(40, 80):
        announce(cluster, number, number)
    assert len(cluster.seats[HOST].disk) - before == MAX_STORED


def test_a_peer_that_calls_while_a_member_sleeps_stays_and_is_resumed_when_it_wakes():
    cluster = Cluster().accept()
    cluster.stop("node2")
    cluster.wait(lambda: cluster.connection == 2)
    cluster.peer.heard.clear()
    cluster.run(ms=10_000)
    assert (cluster.connection, cluster.peer.heard) == (2, [])
    cluster.restart("node2")
    cluster.wait(lambda: cluster.peer.is_live)
    cluster.exchange()


def test_a_stranger_may_take_ten_minutes():
    known = peers.Peers()
    known.handle(ports.Connected(1, b"stranger", OUR_FEATURES), 0)
    known.prune((), set, 601_000)
    assert known.connection(b"stranger")


def test_no_stranger_displaces_a_peer_that_the_policies_name_and_no_other_learns_the_minimum():
    cluster = MainnetCluster().linked()
    assert cluster.status().acceptance.rule == OfferRule(100_000, 0)
    named = NODE_KEY.node_id
    cluster.cap().edit_policy("from: anyone", f'from: ["node:{named.hex()}"]').run(ms=6_000)
    assert cluster.status().acceptance.rule == OfferRule(100_000, 2 * SATS, (named,))
    for number, peer in enumerate([named, *(b"\x02" + fresh() for _ in range(20))], 100):
        cluster.tell_host(ports.Connected(number, peer, OUR_FEATURES))
    assert cluster.hosted().parts.peers.connection(named)
    assert declined(cluster, sats=50_000) == b"declined (policy-channel-accept)"


def declined(cluster, **terms):
    cluster.connect()
    cluster.peer.heard.clear()
    cluster.peer.open(**{"sats": SATS} | terms)
    cluster.wait(lambda: cluster.peer.heard)
    return cluster.peer.heard[0].text


@pytest.mark.parametrize(
    ("books", "terms", "told", "listed"),
    [(1, {"sats": 50_000}, b"100,000 sat", "accept.min"), (0, {}, b"no-book", "no unused book")],
)
def test_the_owner_hears_of_the_latest_declined_offers(books, terms, told, listed):
    cluster = Cluster(books=books)
    for _ in range(MAX_DECLINED + 1):
        assert told in declined(cluster, **terms)
    notices = [notice.text for notice in cluster.seats[HOST].told if notice.code == OFFER_DECLINED]
    reasons = [each.why.reason for each in cluster.status().acceptance.declined]
    assert [listed in text for text in notices + reasons] == [True] * 2 * MAX_DECLINED
