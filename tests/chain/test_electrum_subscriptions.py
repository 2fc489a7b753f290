# tier: all
"""A wallet with the default gap at a real ElectrumX with its shipped limits.

ElectrumX charges for each request, slows a connection down above a cost of 1,000 and closes it at 10,000.
"""

import json
import os
import time
from collections import Counter
from contextlib import closing

import pytest
from coincurve import PublicKey
from worlds.btcd import FAUCET, Btcd, program
from worlds.core_double import CoreDouble
from worlds.electrumx import ElectrumX, server
from worlds.waiting import polls

from chain.electrum import Electrum
from chain.wire import TextConnection
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not (program().exists() and server().exists()), reason="needs btcd: make peers"),
]

KEY = PublicKey.from_secret(b"\x07" * 32).format()
WALLET = PublicWallet.of_key(Network.REGTEST, KEY, bytes(32))


class CountingLine(TextConnection):
    """Counts the requests by method. While `held` is a list, notifications about scripts are kept in it."""

    def __init__(self, port):
        super().__init__("127.0.0.1", port, secure=False)
        self.asked, self.held, self._released = Counter(), None, []

    def send(self, data):
        self.asked.update(
            json.loads(line)["method"].rpartition("blockchain.")[2] for line in data.splitlines()
        )
        super().send(data)

    def receive(self, end):
        if self._released:
            return self._released.pop(0)
        line = super().receive(end)
        if self.held is not None and json.loads(line).get("method") == "blockchain.scripthash.subscribe":
            self.held.append(line)
            return b'{"id": -1}'
        return line

    def release(self):
        self._released, self.held = self.held, None


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    root = tmp_path_factory.mktemp("electrum")
    with Btcd(root / "btcd", FAUCET) as node, CoreDouble(node) as core:
        node.mine(450)  # SegWit is active from block 432 on
        with ElectrumX(root / "x", core) as electrumx:
            yield node, electrumx.port


def sync_until(book, source, condition):
    """Sync repeatedly, because the server learns of a block a few seconds late."""
    for _ in polls("the server never showed it", pause_s=0.2):
        follow(book, source, (0, 0), 0, lambda done, of: None)
        if condition():
            return


def test_a_block_costs_a_few_requests(network, tmp_path):
    node, port = network
    line = CountingLine(port)
    with (
        closing(WalletDb(tmp_path / "coins", WALLET)) as book,
        closing(Electrum(tmp_path / "h", Network.REGTEST, line)) as source,
    ):
        sync_until(book, source, lambda: book.height == node("getblockcount"))
        assert (line.asked["scripthash.subscribe"], line.asked["scripthash.get_history"]) == (2_000, 0)
        for number in range(6):
            line.asked.clear()
            node.give(WALLET.address(WalletPath(0, 2 * number + 1)), 50_000)
            node.mine(1)
            sync_until(book, source, lambda: len(book.coins()) == number + 1)  # noqa: B023
            assert line.asked["scripthash.subscribe"] == 2, "the gap moved by two"
            assert line.asked["scripthash.get_history"] <= 3
            end = time.monotonic() + float(os.environ.get("ASSENT_BETWEEN_BLOCKS_S", "0"))
            while time.monotonic() < end:
                time.sleep(5)
                source.follow()
        line.asked.clear()
        sync_until(book, source, lambda: True)
        assert line.asked == {"headers.subscribe": 1}


@pytest.mark.parametrize("reconnects", [False, True])
def test_a_deposit_whose_notification_comes_after_its_block_is_found(network, tmp_path, reconnects):
    node, port = network
    wallet = PublicWallet.of_key(Network.REGTEST, KEY, bytes([1 + reconnects]) * 32, gap_limit=5)
    line = CountingLine(port)
    with (
        closing(WalletDb(tmp_path / "coins", wallet)) as book,
        closing(Electrum(tmp_path / "h", Network.REGTEST, line)) as source,
    ):
        sync_until(book, source, lambda: book.height == node("getblockcount"))
        line.held = []
        node.give(wallet.address(WalletPath(0, 4)), 50_000)
        node.give(wallet.address(WalletPath(0, 8)), 60_000)
        node.mine(1)
        sync_until(book, source, lambda: book.height == node("getblockcount") and line.held)
        assert book.coins() == []
        if reconnects:
            node.mine(1)
            with closing(Electrum(tmp_path / "h", Network.REGTEST, CountingLine(port))) as later:
                sync_until(book, later, lambda: book.height == node("getblockcount"))
        else:
            line.release()
            sync_until(book, source, lambda: True)
        assert book.totals() == (110_000, 0)
