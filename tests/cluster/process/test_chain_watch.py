# tier: quick
"""The chain watcher keeps reporting a spend by others until the node has counted it."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from coincurve import PublicKey
from worlds.paper_chain import PaperChain
from worlds.waiting import PATIENCE_S, eventually, polls

from chain.source import Tip
from cluster.io.walletdb.database import Utxo, WalletDb
from cluster.io.walletdb.sync import follow
from cluster.process import chain_watch
from cluster.process.chain_watch import ChainWatch
from cluster.signer.judge.chain_report import ChainReport
from taproot import Network, OutPoint, PublicWallet, WalletPath

PUBLIC = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)
ID = b"\x01" * 32


class Watching:
    """A watcher on a simulated chain, and the height up to which its node has counted."""

    def __init__(self, folder: Path, chain: Any) -> None:
        self.chain = chain
        self.counted_to: int | None = None
        wallet: Any = SimpleNamespace(
            public=PUBLIC, next_indexes=(0, 0), wallet_id=ID, charter=SimpleNamespace(scheme="")
        )
        place: Any = SimpleNamespace(headers_file=folder / "h", coins_file=lambda _: folder / "coins.sqlite3")
        config: Any = SimpleNamespace(network="regtest", chain=(), socks="", oracle=True)
        self.coins = [
            self.chain.tx([OutPoint(bytes([i]) * 32, 0)], [(PUBLIC.script(WalletPath(0, 0)), 9)])
            for i in (1, 2)
        ]
        self.chain.mine(self.coins)
        self.watch = ChainWatch(place, config, lambda: {ID: (wallet, 0)}, lambda: self.counted_to)

    def news(self) -> ChainReport:
        """Return the watcher's next report."""
        for _ in polls(lambda: f"nothing was heard: {self.watch.trouble}", pause_s=0.01):
            news = self.watch.news()
            if news is not None:
                break
        return news

    def spend(self, which: int) -> bytes:
        """Mine a block that spends one of the coins."""
        paid = self.chain.tx([OutPoint(self.coins[which].txid, 0)], [(b"\x51", 8)])
        self.chain.mine([paid])
        return bytes(paid.txid)


@pytest.fixture
def watching(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Watching]:
    monkeypatch.setattr(chain_watch, "_POLL_INTERVAL_S", 0.02)
    # the simulated chain has no parseable transactions
    monkeypatch.setattr(chain_watch, "_spent", lambda book, txid: txid)
    chain: Any = PaperChain()
    chain.where = "paper"
    monkeypatch.setattr(chain_watch, "connect_backends", lambda *_: chain)
    watching = Watching(tmp_path, chain)
    yield watching
    watching.watch.close()


def test_payments_are_told_of_until_they_are_counted(watching: Watching) -> None:
    watching.counted_to = watching.news().height
    first = watching.spend(0)
    assert watching.news().wallets[ID].spends == (first,)
    second = watching.spend(1)  # the previous report was rejected or never collected
    assert watching.news().wallets[ID].spends == (first, second)
    for _ in range(10):
        watching.chain.mine([])
    watching.counted_to = watching.chain.follow().height
    watching.chain.mine([])
    while (news := watching.news()).height < watching.counted_to + 1:
        pass
    assert news.wallets[ID].spends == ()


def test_a_coin_is_reported_as_spent_only_while_a_block_spends_it(watching: Watching) -> None:
    assert watching.news().wallets[ID].spent == frozenset()
    watching.spend(0)
    assert watching.news().wallets[ID].spent == {OutPoint(watching.coins[0].txid, 0)}
    watching.chain.undo(1)
    watching.chain.mine([])
    watching.chain.mine([])
    while (news := watching.news()).height < 3:
        pass
    assert news.wallets[ID].spent == frozenset()


@pytest.mark.parametrize("has_channels", [False, True])
def test_only_a_channel_wallet_hears_of_coins_that_were_spent_long_ago(watching, monkeypatch, has_channels):
    watching.news()
    monkeypatch.setattr(chain_watch, "SPENT_BLOCKS", 0)
    monkeypatch.setattr(chain_watch, "channel_spec", lambda charter: has_channels or None)
    watching.spend(0)
    assert bool(watching.news().wallets[ID].spent) == has_channels


def test_an_immature_coinbase_is_no_exit_coin(watching, monkeypatch):
    assert watching.news().wallets[ID].outputs
    monkeypatch.setattr(chain_watch, "channel_spec", lambda charter: True)
    monkeypatch.setattr(Utxo, "ripe", False)
    watching.chain.mine([])
    assert not watching.news().wallets[ID].outputs


def test_a_coin_that_a_pruned_block_spent_is_reported_as_spent(
    watching: Watching, monkeypatch: pytest.MonkeyPatch
) -> None:
    watching.news()
    gone = OutPoint(watching.coins[0].txid, 0)
    monkeypatch.setattr(watching.chain, "unlisted", lambda coins: {gone} & coins.keys())
    watching.chain.stored_from = 3
    watching.chain.mine([])  # all that a pruned node shows of a block with a payment that has no change
    wallet = watching.news().wallets[ID]
    assert (wallet.balance_sats, wallet.spent) == (9, {gone})


def test_one_that_a_reorganisation_brought_is_told_of(watching: Watching) -> None:
    watching.counted_to = watching.news().height
    watching.chain.mine([])
    while (news := watching.news()).height < 2:
        pass
    watching.counted_to = news.height
    watching.chain.undo(1)
    other = watching.spend(0)
    watching.chain.mine([])
    while (news := watching.news()).height < 3:
        pass
    assert news.wallets[ID].spends == (other,)


def test_nothing_is_told_while_another_command_reads_blocks_again(
    watching: Watching, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Coins in blocks that it has not scanned would look unspent."""
    watching.counted_to = watching.news().height
    other, again = WalletDb(tmp_path / "coins.sqlite3", PUBLIC), [True]

    def disturbed(*args: Any) -> Tip:
        tip = follow(*args)
        if again and tip.height > 1:
            again.pop()
            other.rewind_to(0)
        return tip

    monkeypatch.setattr(chain_watch, "follow", disturbed)
    paid = watching.spend(0)
    assert watching.news().wallets[ID].spends == (paid,)
    assert not again
    other.close()


def test_a_fault_of_any_kind_is_shown_and_outlived(watching: Watching) -> None:
    watching.news()
    follow, watching.chain.follow = watching.chain.follow, lambda: 1 // 0
    eventually(lambda: watching.watch.trouble, pause_s=0.01)
    assert "ZeroDivisionError" in watching.watch.trouble
    watching.chain.follow = follow
    watching.chain.mine([])
    assert watching.news().height == 2


def test_a_report_is_confirmed_only_once_collected_and_not_during_a_rescan(
    watching: Watching, monkeypatch: pytest.MonkeyPatch
) -> None:
    def collected() -> object:
        watching.watch.news()
        return watching.watch.confirmed

    assert watching.watch.confirmed is None
    outputs = watching.news().wallets[ID].outputs
    assert outputs == {OutPoint(tx.txid, 0): tx.pays[0] for tx in watching.coins}
    first = eventually(collected)
    eventually(lambda: collected() != first)  # each poll confirms it again
    monkeypatch.setattr(chain_watch, "follow", lambda *_: Tip(1_000, bytes(32), 0))
    watching.chain.mine([])
    eventually(lambda: collected() is None)


def test_another_thread_can_have_the_coins_read_at_once(
    watching: Watching, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(chain_watch, "_POLL_INTERVAL_S", PATIENCE_S)
    for which in (0, 1):
        watching.spend(which)
        watching.watch.catch_up()
        assert watching.watch.news().height == watching.chain.follow().height


def test_listeners_are_called_once_a_report_can_be_taken(watching: Watching) -> None:
    reports = []
    watching.watch.listeners.append(lambda: reports.append(watching.watch.news()))
    watching.spend(0)
    eventually(lambda: reports and reports[-1].height == watching.chain.follow().height)
