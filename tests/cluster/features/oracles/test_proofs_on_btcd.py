# tier: all
"""On btcd, a node with only oracles has the same view as one with its own backend."""

import time
from contextlib import closing
from dataclasses import replace
from functools import partial

import pytest
from worlds.btcd import FAUCET, Btcd, program
from worlds.followed import FollowedWorld
from worlds.oracles import oracle_secret
from worlds.waiting import eventually

from bench.blocks import Blocks
from cluster.features.oracles.process.attester import Attester
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import NodeBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.process import chain_watch
from cluster.process.settings.config import Config
from taproot import WalletPath

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")


def submit_empty_fork(btcd, height, count):
    header = btcd("getblockheader", btcd("getblockhash", height))
    fork = Blocks(header["time"] - 60 * height, [b""] * height, bytes.fromhex(header["hash"])[::-1])
    for _ in range(count):
        fork.mine()
        assert btcd("submitblock", fork.raw[-1].hex()) is None


def test_the_view_is_that_of_an_own_backend_through_a_reorganisation(tmp_path, monkeypatch):
    monkeypatch.setattr(chain_watch, "_POLL_INTERVAL_S", 0.05)
    own = DataDir(tmp_path / "own", "regtest")
    own.create()
    with (
        Btcd(tmp_path / "btcd", FAUCET) as btcd,
        closing(FollowedWorld(tmp_path / "asker", start_ms=int(time.time()) * 1000)) as world,
    ):
        btcd.mine(450)  # SegWit is active from block 432 on
        wallet, backends, reports = world.wallet, (NodeBackend(btcd.where),), []
        connect = partial(connect_backends, network_name="regtest", places=backends)
        world.oracles = {
            name: Attester(tmp_path / f"{name}.sqlite3", "regtest", oracle_secret(name), first)
            for name, first in (("a", 1), ("b", 400), ("c", 452))
        }
        watch = chain_watch.ChainWatch(
            own,
            Config("node", "own", "regtest", chain=backends, oracle=True),  # so it reports outputs too
            lambda: {wallet.wallet_id: (wallet, 0)},
            lambda: reports[-1].height if reports else None,
        )
        with (
            closing(watch),
            closing(connect(tmp_path / "a")) as attested,
            closing(connect(tmp_path / "p")) as served,
        ):
            world.relays["coord"].chain = served

            def compare():
                tip = bytes.fromhex(btcd("getbestblockhash"))
                reports.append(eventually(lambda: (news := watch.news()) and news.tip_hash == tip and news))
                for attester in world.oracles.values():
                    list(attester.follow(attested, world.now))
                assert world.run(lambda: world.report and world.report.tip_hash == tip and not world.tag)
                assert replace(world.report, where=btcd.where) == reports[-1]
                return world.held

            def give(index, sats, coins=1):
                txid = btcd.give(wallet.public.address(WalletPath(0, index)), sats, coins)
                return bytes.fromhex(txid)[::-1], 0

            coin = give(0, 100_000)
            give(7, 30_000, coins=3)
            btcd.mine(6)
            assert compare().balance_sats == 190_000

            view, _ = world.pay(coin)
            btcd("sendrawtransaction", view.final.tx.hex())
            give(8, 5_000)
            btcd.mine(2)
            assert (compare().balance_sats, len(world.held.spends)) == (174_500, 1)

            # A fork without these transactions, and then a block that has the payment again.
            submit_empty_fork(btcd, 456, 3)
            assert (compare().balance_sats, world.held.spends) == (90_000, ())
            if view.final.txid[::-1].hex() not in btcd("getrawmempool"):
                btcd("sendrawtransaction", view.final.tx.hex())
            btcd.mine(1)
            assert len(compare().spends) == 1
            assert world.held.balance_sats >= 169_500
