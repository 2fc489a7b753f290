"""Which public peers are used and which are stored. The DNS seeds resolve to nodes on loopback."""

from contextlib import closing

import pytest
from worlds.core_peer import CorePeer, a_long_chain
from worlds.paper_peer import PaperPeer
from worlds.ports import free_port

from chain.connector import DIRECT
from chain.discovery import PublicPeers
from chain.nodes import Nodes
from chain.source import ChainFault, Disagreement
from taproot import Network

BLOCKS = a_long_chain([b"\x51\x20" + b"\x09" * 32] * 10)


@pytest.fixture
def follow(tmp_path, monkeypatch):
    """Sync once, with seeds that name these addresses; return the ports of the peers that were used."""

    def follow(*seeded):
        monkeypatch.setattr("chain.discovery.seed_addresses", lambda *_: iter(seeded))
        public = PublicPeers(tmp_path / "peers.sqlite3", Network.REGTEST, DIRECT)
        with closing(Nodes(tmp_path / "headers", Network.REGTEST, public)) as nodes:
            assert nodes.follow().height == 10
            return {("127.0.0.1", int(where.rpartition(":")[2])) for where in nodes.where.split(" and ")}

    return follow


def test_dead_pruned_lagging_and_blocks_only_nodes_are_passed_over(follow):
    with (
        CorePeer(BLOCKS, pruned=True) as pruned,
        CorePeer(BLOCKS, blocks_only=True) as blocks_only,
        CorePeer(BLOCKS[:5]) as late,
        CorePeer(BLOCKS) as one,
        CorePeer(BLOCKS) as other,
    ):
        seeded = [
            ("127.0.0.1", free_port()),
            *(peer.place for peer in (pruned, blocks_only, late, one, other)),
        ]
        assert follow(*seeded) == {one.place, other.place}
        assert follow() == {one.place, other.place}, "remembered, while the seeds are down"


def test_one_of_the_two_peers_is_a_new_one(follow):
    with CorePeer(BLOCKS) as one, CorePeer(BLOCKS) as other, CorePeer(BLOCKS) as new:
        follow(one.place, other.place)
        assert new.place in follow(new.place)


def test_one_public_node_is_never_enough(follow):
    with CorePeer(BLOCKS) as one, pytest.raises(ChainFault, match="too few public"):
        follow(one.place, one.place)


def test_remembered_liars_are_forgotten_when_another_node_disagrees(follow):
    with (
        PaperPeer(BLOCKS, hidden=[2]) as liar,
        PaperPeer(BLOCKS, hidden=[2]) as accomplice,
        CorePeer(BLOCKS) as one,
        CorePeer(BLOCKS) as other,
    ):
        follow(liar.place, accomplice.place)
        for _ in range(2):
            with pytest.raises(Disagreement):
                follow(one.place, other.place)
        assert follow(one.place, other.place) == {one.place, other.place}


def test_a_damaged_file_of_addresses_stops_nothing(follow, tmp_path):
    (tmp_path / "peers.sqlite3").write_bytes(b"no database" * 99)
    with CorePeer(BLOCKS) as one, CorePeer(BLOCKS) as other:
        assert follow(one.place, other.place) == {one.place, other.place}
