# tier: all
"""Each backend that serves whole blocks gives the bytes that btcd has, with their witnesses."""

from __future__ import annotations

import time
from contextlib import closing

import pytest
from worlds.btcd import Btcd, program
from worlds.core_double import COOKIE, CoreDouble

from bench.blocks import ANYONE, Blocks, transaction
from chain.blocks import raw_block, without_witness
from cluster.io.walletdb.backend_config import CoreBackend, NodeBackend
from cluster.io.walletdb.backends import connect_backends

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

WITNESS = b"\x07" * 3_990_000
TIP = 102


@pytest.fixture(scope="module")
def mined():
    """Return a chain with one block of nearly the greatest size."""
    blocks = Blocks(int(time.time()) - 10_000)
    rewards = [blocks.mine() for _ in range(TIP - 2)]
    blocks.mine([transaction(rewards[:1], [(ANYONE, 0)], WITNESS)])
    blocks.mine()
    return blocks


@pytest.fixture(scope="module")
def core(mined, tmp_path_factory):
    with Btcd(tmp_path_factory.mktemp("btcd"), more=[mined.checkpoint]) as node, CoreDouble(node) as double:
        for raw in mined.raw:
            assert node("submitblock", raw.hex()) is None
        yield double


def connect(core, folder, kinds):
    (folder / "cookie").write_text(COOKIE)
    backends = {
        "p2p": NodeBackend(core.node.where),
        "rpc": CoreBackend(f"http://127.0.0.1:{core.port}", folder / "cookie"),
    }
    return closing(
        connect_backends(folder / "headers", "regtest", [backends[kind] for kind in kinds.split()])
    )


@pytest.mark.parametrize("kinds", ["p2p", "rpc", "rpc p2p"])
def test_headers_and_transactions_give_back_each_block(mined, core, tmp_path, kinds):
    with connect(core, tmp_path, kinds) as source:
        assert source.follow().height == TIP
        served = dict(source.whole_blocks(1, TIP))
        rebuilt = [raw_block(source.header_at(height), txs) for height, txs in served.items()]
        assert source.header_at(TIP + 1) == source.header_at(-1) == b""
    assert list(map(hash, rebuilt)) == list(map(hash, mined.raw))  # a difference of megabytes is slow to show
    spend = served[TIP - 1][1]
    assert len(spend.raw) > len(WITNESS)
    assert len(without_witness(spend)) == 61


def test_a_pruned_backend_serves_no_old_blocks_and_another_steps_in(core, tmp_path, monkeypatch):
    monkeypatch.setattr(core, "prune_height", 60)
    with connect(core, tmp_path, "rpc") as source:
        source.follow()
        assert source.whole_blocks(59, 60) is None
        assert [height for height, _ in source.whole_blocks(60, 61)] == [60, 61]
    with connect(core, tmp_path, "rpc p2p") as source:
        source.follow()
        assert [height for height, _ in source.whole_blocks(59, 60)] == [59, 60]
