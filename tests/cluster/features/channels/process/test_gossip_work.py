# tier: quick
"""Gossip stays out of the host's turns, takes little of each, and survives a restart."""

import sqlite3
from contextlib import closing

import pytest
from worlds.graphs import NOW_S, announcement, generated, node, node_announcement, update

from cluster.features.channels.host.ports import Connected, Received
from cluster.features.channels.process.gossip_work import (
    PER_SECOND,
    PER_TURN,
    SAVE_EVERY_S,
    GossipFile,
    GossipWork,
)
from lightning.wire.features import OUR_FEATURES
from lightning.wire.gossip import NodeAnnouncement
from lightning.wire.messages import UpdateFee

PARTNER = Connected(1, node("peer"), OUR_FEATURES)


class Process:
    def __init__(self, path):
        self.now_s, self.wakes = 0.0, []
        clocks = lambda: self.now_s, lambda: NOW_S
        self.gossip = GossipWork(path, "regtest", node("us"), lambda: self.wakes.append(1), *clocks)

    def turn(self, *messages):
        self.wakes.clear()
        events = self.gossip.sift([Received(1, message) for message in messages], [PARTNER])
        self.gossip.work()
        return [event.message for event in events]


@pytest.fixture
def path(tmp_path):
    return tmp_path / "gossip.sqlite3"


@pytest.fixture
def process(path):
    process = Process(path)
    with closing(process.gossip):
        yield process


def stored(path):
    with closing(GossipFile(path)) as file:
        return file.graph


def test_the_host_hears_only_of_the_peers_terms_for_us(process):
    fee, ours = UpdateFee(bytes(32), 253), update(9, "peer", "us")
    assert process.turn(announcement(1, "a", "b"), fee, update(1, "a", "b"), ours) == [fee]
    assert process.wakes
    assert (process.turn(), process.wakes) == ([ours], [])


def test_work_is_limited_in_each_turn_and_second_and_does_not_spin(process):
    process.turn(*[announcement(1, "a", "b")] * PER_SECOND, announcement(2, "a", "b"))
    turns = 1
    while process.wakes:
        process.turn()
        turns += 1
    assert (turns, list(process.gossip.graph.channels)) == (PER_SECOND // PER_TURN, [1])
    process.now_s += 1
    process.turn()
    assert list(process.gossip.graph.channels) == [1, 2]


def test_gossip_reaches_the_disk_while_the_process_runs(process, path):
    process.now_s = SAVE_EVERY_S
    process.turn(announcement(2**64 - 1, "a", "b"), update(2**64 - 1, "b", "a", max_msat=2**64 - 1))
    assert stored(path).into == process.gossip.graph.into != {}


def test_a_restart_finds_the_graph_without_the_forgotten_channels(path):
    with closing(GossipFile(path)) as file:
        graph, _ = generated(50, 100, graph=file.graph)
        file.save()
        graph.remove_channel(7)
    again = stored(path)
    assert (again.channels, again.out_of, again.into, again.changed) == (
        graph.channels,
        graph.out_of,
        graph.into,
        set(),
    )


@pytest.mark.parametrize("damage", ["file", "row"])
def test_a_damaged_file_is_replaced(path, damage):
    with closing(GossipFile(path)) as file:
        generated(5, 9, graph=file.graph)
    if damage == "file":
        path.write_bytes(b"noise" * 999)
    else:
        with closing(sqlite3.connect(path)) as database, database:
            database.execute("UPDATE channels SET channel = x'93' WHERE scid = ?", [(5).to_bytes(8)])
    with closing(GossipFile(path)) as file:
        assert not file.graph.channels
        generated(2, 1, graph=file.graph)
    assert len(stored(path).channels) == 1


def test_gossip_works_without_a_disk(tmp_path):
    process = Process(tmp_path / "missing" / "gossip.sqlite3")
    process.now_s = SAVE_EVERY_S
    process.turn(announcement(1, "a", "b"))
    process.gossip.close()
    assert list(process.gossip.graph.channels) == [1]


def test_the_host_gets_only_its_peers_announcements_and_none_from_a_stranger(process):
    ours, other = (NodeAnnouncement(bytes(64), b"", 1, node(name), bytes(35), b"") for name in "ab")
    events = [Received(1, ours), Received(1, other), Received(2, ours)]
    assert process.gossip.sift(events, [PARTNER], {node("a")}) == events[:1]


def test_only_the_newest_signed_announcement_of_a_node_with_a_channel_is_kept(process):
    process.turn(announcement(1, "a", "b"), update(1, "a", "b"), node_announcement("a", timestamp=5))
    process.gossip.sift([Received(2, node_announcement("b"))], [PARTNER])
    process.turn(
        node_announcement("a", (), timestamp=5),
        node_announcement("a", (), by="b"),
        node_announcement("a", (), timestamp=2**32 - 1),
        node_announcement("b", rest=bytes(2_000)),
        node_announcement("without a channel"),
    )
    assert process.gossip.graph.nodes == {node("a"): (5, True)}
    process.turn(node_announcement("a", (), timestamp=7), node_announcement("a", timestamp=6))
    assert process.gossip.graph.nodes == {node("a"): (7, False)}


def test_nodes_join_a_file_that_has_none_and_leave_with_their_last_channel(path):
    with closing((process := Process(path)).gossip):
        process.turn(
            announcement(1, "a", "b"), update(1, "a", "b"), announcement(2, "a", "c"), update(2, "c", "a")
        )
    with closing(sqlite3.connect(path)) as database:
        database.execute("DROP TABLE nodes")
    with closing((process := Process(path)).gossip):
        process.turn(*map(node_announcement, "abc"))
    with closing(GossipFile(path)) as file:
        assert file.graph.nodes == dict.fromkeys(map(node, "abc"), (NOW_S, True))
        file.graph.remove_channel(2)
        assert file.graph.nodes.keys() == {node("a"), node("b")}
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.execute("DELETE FROM channels")
        assert not stored(path).nodes and not database.execute("SELECT * FROM nodes").fetchall()


@pytest.mark.parametrize("bit", [38, 39, 66, 67])
def test_either_feature_makes_a_node_a_relay(process, bit):
    process.turn(announcement(1, "a", "b"), update(1, "a", "b"), node_announcement("a", [bit]))
    assert process.gossip.graph.nodes[node("a")].relays
