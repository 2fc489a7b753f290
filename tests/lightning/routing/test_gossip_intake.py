"""Gossip enters the graph only if it is signed, fresh and within bounds, and is asked for a little at a time."""

import pytest
from msgspec.structs import replace
from worlds.graphs import CHAIN, NOW_S, announcement, node, node_announcement, update

from lightning.gossip import graph as graphs
from lightning.gossip.graph import Graph
from lightning.gossip.intake import ANSWER_S, BATCH, MAX_LISTED, MAX_PULLS, MAX_QUEUED, PULL_EVERY_S, Intake
from lightning.gossip.verifying import BARE_S, MAX_AGE_S, MAX_AHEAD_S
from lightning.wire.features import OUR_FEATURES
from lightning.wire.gossip import (
    GossipTimestampFilter,
    QueryChannelRange,
    QueryShortChannelIds,
    ReplyChannelRange,
    ReplyShortChannelIdsEnd,
)
from lightning.wire.messages import Ignored, decode_message, encode_message

ANNOUNCED, END = announcement(1, "a", "b"), ReplyShortChannelIdsEnd(CHAIN, 1)


class Gossiped:
    def __init__(self, *said, sources=1):
        self.graph = Graph()
        self.intake = Intake(self.graph, "regtest", node("us"))
        self.intake.set_sources(dict.fromkeys(range(sources), (node("peer"), OUR_FEATURES)))
        self.first = self.hear(*said)

    def hear(self, *said, number=0, now_s=NOW_S):
        """Return what we send after these messages."""
        for message in said:
            self.intake.take(number, decode_message(encode_message(message)), now_s)
        self.intake.verify(10**6, now_s)
        self.intake.tick(now_s)
        sent, self.intake.outgoing = self.intake.outgoing, []
        return [message for _, message in sent]


def listing(times, blocks=2**32 - 1, *, is_dated=True):
    dates = b"\x00" + b"".join(2 * time.to_bytes(4) for time in times.values())
    scids = b"\x00" + b"".join(scid.to_bytes(8) for scid in times)
    return ReplyChannelRange(CHAIN, 0, blocks, 1, scids, dates if is_dated else None)


def asked(sent):
    [query] = sent
    return [int.from_bytes(query.scids[at : at + 8]) for at in range(1, len(query.scids), 8)]


def test_the_newest_signed_terms_of_each_direction_count():
    newer = update(1, "a", "b", timestamp=NOW_S + 1, ppm=7, rest=b"signed too")
    graph = Gossiped(ANNOUNCED, update(1, "a", "b"), newer, update(1, "a", "b"), update(1, "b", "a")).graph
    assert [graph.edge(node(name), 1).ppm for name in "ab"] == [7, 100]
    disabled = update(1, "a", "b", channel_flags=newer.channel_flags | 2)
    assert Gossiped(ANNOUNCED, disabled).graph.edge(node("a"), 1).max_msat == 0


BAD_ANNOUNCEMENTS = {
    **{field: replace(ANNOUNCED, **{field: b"\x01" * 64}) for field in ANNOUNCED.__struct_fields__[:4]},
    "altered": replace(ANNOUNCED, scid=2),
    "no key": announcement(1, "a", "b", funding_1=bytes(33)),
    "a loop": announcement(1, "a", "a"),
    "chain": announcement(1, "a", "b", chain=bytes(32)),
    "required feature": announcement(1, "a", "b", features=b"\x01"),
    "long": announcement(1, "a", "b", rest=bytes(257)),
}


@pytest.mark.parametrize("case", BAD_ANNOUNCEMENTS)
def test_a_bad_announcement_is_dropped(case):
    assert not Gossiped(BAD_ANNOUNCEMENTS[case]).graph.channels


@pytest.mark.parametrize(
    "change",
    [
        {"by": "b"},
        {"timestamp": NOW_S - MAX_AGE_S - 1},
        {"timestamp": NOW_S + MAX_AHEAD_S + 1},
        {"chain": bytes(32)},
    ],
)
def test_a_bad_update_is_dropped(change):
    graph = Gossiped(ANNOUNCED, update(1, "a", "b", **change)).graph
    assert (len(graph.channels), graph.out_of) == (1, {})


def test_malformed_gossip_does_not_end_the_connection():
    assert isinstance(decode_message(encode_message(update(1, "a", "b"))[:-8]), Ignored)


def test_nobody_takes_over_a_known_channel_and_the_graph_is_bounded(monkeypatch):
    monkeypatch.setattr(graphs, "MAX_PUBLIC_CHANNELS", 2)
    graph = Gossiped(ANNOUNCED, *(announcement(scid, "x", "y") for scid in (1, 2, 3))).graph
    assert (list(graph.channels), node("a") in graph.channels[1]) == ([1, 2], True)


def test_only_the_peers_own_update_towards_us_goes_to_the_host():
    ours, public = update(5, "peer", "us"), [announcement(6, "peer", "a"), update(6, "peer", "a")]
    others = update(5, "peer", "us", by="a"), update(5, "us", "peer", by="peer")
    assert Gossiped(ours, *others, *public).intake.private == [(0, ours)]


def test_a_false_channel_under_the_id_of_ours_does_not_hide_the_peers_terms():
    ours = update(5, "peer", "us")
    assert Gossiped(announcement(5, "x", "y"), ours).intake.private == [(0, ours)]


def test_a_stranger_gets_empty_answers_and_tells_us_nothing():
    queries = QueryChannelRange(CHAIN, 5, 9), QueryShortChannelIds(CHAIN, b"\x00")
    gossiped = Gossiped(ANNOUNCED, *queries, sources=0)
    assert gossiped.first == [ReplyChannelRange(CHAIN, 5, 9, 1, b"\x00"), ReplyShortChannelIdsEnd(CHAIN, 0)]
    assert not gossiped.graph.channels


def test_a_flood_is_bounded_and_does_not_delay_another_peer():
    gossiped, stale = Gossiped(sources=2), replace(ANNOUNCED, node_1=ANNOUNCED.node_2)
    for _ in range(MAX_QUEUED + 5):
        gossiped.intake.take(0, stale, NOW_S)
    gossiped.intake.take(1, ANNOUNCED, NOW_S)
    assert [gossiped.intake.verify(1, NOW_S) for _ in range(2)] == [1, 1]
    assert (len(gossiped.graph.channels), gossiped.intake.verify(10**6, NOW_S)) == (1, MAX_QUEUED - 1)


def test_we_ask_in_batches_for_what_we_lack_and_then_subscribe():
    known = [
        said
        for scid in (1, 2)
        for said in (announcement(scid, "a", "b"), update(scid, "a", "b"), update(scid, "b", "a"))
    ]
    gossiped = Gossiped(*known, *map(node_announcement, "ab"))
    assert [type(message) for message in gossiped.first] == [QueryChannelRange]
    assert not gossiped.hear(listing({1: NOW_S, 2: NOW_S + 1, 3: NOW_S - MAX_AGE_S - 1}, blocks=9))
    assert asked(gossiped.hear(listing(dict.fromkeys(range(4, 4 + BATCH), NOW_S)))) == [
        2,
        *range(4, 3 + BATCH),
    ]
    assert not gossiped.hear()
    assert asked(gossiped.hear(END, now_s=NOW_S + 1)) == [3 + BATCH]
    assert [type(message) for message in gossiped.hear(END)] == [GossipTimestampFilter]
    assert not gossiped.hear(now_s=NOW_S + PULL_EVERY_S - 1)
    assert gossiped.hear(now_s=NOW_S + PULL_EVERY_S) == gossiped.first
    assert asked(gossiped.hear(listing({1: 0, 3: 0}, is_dated=False), now_s=NOW_S + PULL_EVERY_S)) == [3]


def test_a_peer_that_is_silent_or_lists_without_end_gives_way():
    gossiped = Gossiped(sources=MAX_PULLS + 1)
    assert len(gossiped.first) == MAX_PULLS
    assert type(gossiped.hear(now_s=NOW_S + ANSWER_S + 1)[-1]) is QueryChannelRange
    endless = listing(dict.fromkeys(range(8_000), 0), blocks=1, is_dated=False)
    assert asked(Gossiped().hear(*[endless] * (MAX_LISTED // 8_000))) == list(range(BATCH))


def test_channels_without_fresh_updates_are_forgotten():
    gossiped = Gossiped(ANNOUNCED, update(1, "a", "b"), announcement(2, "a", "b"))
    gossiped.hear(now_s=NOW_S + max(BARE_S, PULL_EVERY_S) + 1)
    assert list(gossiped.graph.channels) == [1]
    gossiped.hear(now_s=NOW_S + MAX_AGE_S + 1)
    assert gossiped.graph.channels == gossiped.graph.out_of == gossiped.graph.into == {}


def test_one_channel_of_each_of_our_peers_is_asked_for_to_learn_its_addresses():
    heard = Gossiped(ANNOUNCED, announcement(2, "a", "c"))
    heard.intake.peers = {node("a")}
    heard.intake.set_sources({1: (node("peer"), OUR_FEATURES)})
    heard.hear()
    assert asked(heard.hear(listing({1: 0, 2: 0}), number=1)) == [1]
