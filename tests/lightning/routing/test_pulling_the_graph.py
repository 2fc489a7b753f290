"""The graph arrives from peers that limit or lose queries, and their lists mark the channels that have closed."""

from collections import deque
from functools import cache

import pytest
from msgspec.structs import replace
from worlds.graphs import CHAIN, NOW_S, announcement, node, node_announcement, payable, update

from lightning.gossip import intake
from lightning.gossip.graph import Graph
from lightning.gossip.intake import ANSWER_S, BATCH, MAX_QUEUED, PULL_EVERY_S, REPEAT_S, RESUME_S, Intake
from lightning.gossip.loading import Loading
from lightning.routing.finding import FirstHop, NoRoute, Wish, find_routes
from lightning.wire.features import OUR_FEATURES
from lightning.wire.gossip import (
    GossipTimestampFilter,
    QueryChannelRange,
    ReplyChannelRange,
    ReplyShortChannelIdsEnd,
)

ALL = range(1, 21)


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch):
    monkeypatch.setattr(intake, "BATCH", 2)


@cache
def gossip_of(scid):
    """Return a channel from the peer to the shop. The lowest id is the cheapest."""
    return (
        announcement(scid, "peer", "shop"),
        update(scid, "peer", "shop", base_msat=scid),
        update(scid, "shop", "peer"),
        node_announcement("shop"),
    )


class Peer:
    """Drops queries beyond five a second, as Eclair's `PeerConnection` does, and those whose number is in `loses`."""

    def __init__(self, loses=()):
        self.scids, self.loses, self.queries, self.changes = ALL, loses, 0, {}
        self._times = deque([0] * 5, maxlen=5)

    def answer(self, query, now_s):
        if isinstance(query, GossipTimestampFilter):
            return
        self.queries += 1
        if self.queries in self.loses or now_s - self._times[0] <= 1:
            return
        self._times.append(now_s)
        if isinstance(query, QueryChannelRange):
            scids = b"\x00" + b"".join(scid.to_bytes(8) for scid in self.scids)
            times = b"\x00" + NOW_S.to_bytes(4) * 2 * len(self.scids)
            yield replace(ReplyChannelRange(CHAIN, 0, query.blocks, 1, scids, times), **self.changes)
            return
        for start in range(1, len(query.scids), 8):
            yield from gossip_of(int.from_bytes(query.scids[start : start + 8]))
        yield ReplyShortChannelIdsEnd(CHAIN, 1)


class Host:
    def __init__(self, *peers):
        self.graph, self.now_s = Graph(), NOW_S
        self.intake = Intake(self.graph, "regtest", node("us"))
        self.connect(*peers)

    def connect(self, *peers):
        self.peers = peers
        self.intake.set_sources(dict.fromkeys(range(len(peers)), (node("peer"), OUR_FEATURES)))

    def run(self, seconds):
        for _ in range(seconds):
            self.intake.tick(self.now_s)
            while self.intake.outgoing:
                number, query = self.intake.outgoing.pop(0)
                for message in self.peers[number].answer(query, self.now_s):
                    self.intake.take(number, message, self.now_s)
                self.intake.verify(10**6, self.now_s)
                self.intake.tick(self.now_s)
            self.now_s += 1
        return self

    def pull_again(self):
        self.now_s += PULL_EVERY_S
        return self.run(2)

    def chosen(self, payee="shop", max_fee_msat=10**6):
        wish = Wish(payable(node(payee), 1_000), 1_000, max_fee_msat, 100, 2_000, node("us"))
        return find_routes(self.graph, wish, [FirstHop(bytes(32), node("peer"), 10**9)])[0].edges[0].scid


def test_missing_announcements_of_nodes_are_asked_for_once_on_a_connection():
    host = Host(Peer()).run(12)
    host.graph.nodes.clear()
    assert not host.pull_again().graph.nodes
    host.connect()
    host.connect(peer := Peer(loses=[2]))
    assert host.run(2).graph.awaits_nodes and not host.graph.loading
    assert host.run(REPEAT_S).graph.nodes[node("shop")].relays
    assert (peer.queries, host.graph.awaits_nodes) == (3, False)


def test_a_peer_that_takes_five_queries_a_second_gives_its_whole_graph():
    assert len(Host(Peer()).run(10).graph.channels) == len(ALL)


def test_mainnet_takes_a_hundred_queries_and_each_answer_fits_the_queue():
    assert 50_000 // BATCH <= 100 and 5 * BATCH < MAX_QUEUED


@pytest.mark.parametrize("lost", [1, 4])
def test_a_lost_query_is_repeated(lost):
    assert len(Host(Peer({lost})).run(REPEAT_S + 10).graph.channels) == len(ALL)


def test_an_unfinished_pull_resumes_soon_with_what_is_missing():
    peer = Peer({4, 5})
    assert len(Host(peer).run(ANSWER_S + RESUME_S + 12).graph.channels) == len(ALL)
    assert peer.queries == 2 + 2 + len(ALL) // 2


def test_a_silent_peer_is_asked_ever_less_often():
    peer = Peer(range(10**6))
    assert (Host(peer).run(PULL_EVERY_S).graph.loading, peer.queries) == (Loading(0, 0), 16)


def test_a_payment_without_a_route_says_how_far_the_graph_has_loaded():
    host = Host(Peer()).run(3)
    for lacking in ({"payee": "nobody"}, {"max_fee_msat": 0}):
        with pytest.raises(NoRoute, match=r"still loading .*\(6 of 20 channels\)"):
            host.chosen(**lacking)
    with pytest.raises(NoRoute, match=r"carry 1 sat$"):
        host.run(10).chosen("nobody")


def test_a_channel_that_no_peer_lists_is_the_last_choice_until_one_does():
    host = Host(peer := Peer()).run(10)
    peer.scids = ALL[1:]
    assert (host.pull_again().chosen(), host.chosen(max_fee_msat=1)) == (2, 1)
    peer.scids = ALL
    assert host.pull_again().chosen() == 1


@pytest.mark.parametrize("loses", [(), range(10**6)], ids=["listed", "silent"])
def test_one_peer_cannot_turn_payments_away_from_the_channels_of_another(loses):
    host = Host(liar := Peer()).run(10)
    liar.scids = ALL[1:]
    host.pull_again().connect(liar, Peer(loses))
    assert host.chosen() == host.pull_again().chosen() == host.pull_again().chosen() == 1


@pytest.mark.parametrize(
    "changes",
    [{"scids": b"\x00"}, {"scids": b"\x01zlib"}, {"first_block": 1}, {"blocks": 9}, {"is_complete": 0}],
)
def test_an_empty_or_partial_list_marks_nothing(changes):
    host = Host(peer := Peer()).run(10)
    peer.scids, peer.changes = ALL[1:], changes
    graph = host.pull_again().run(ANSWER_S).graph
    assert (graph.unlisted, len(graph.channels)) == (frozenset(), len(ALL))


def test_a_peer_that_withholds_what_it_lists_does_not_keep_the_graph_loading():
    liar = Peer(range(2, 10**6))
    liar.scids = range(100, 200)
    host = Host(Peer(), liar).run(ANSWER_S + 2)
    assert host.graph.loading is None and host.run(RESUME_S + 2).graph.loading is None
