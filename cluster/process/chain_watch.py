"""Follows the blockchain for a node in a background thread, whose updates the node's event loop collects.

The thread has its own wallet databases and connections. From the node it reads only the list of wallets, and
the block height up to which the node has counted on-chain spends against its budgets.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from chain.source import ChainFault, Disagreement, Source, Tip, unsigned
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from cluster.process.driver import system_clock
from cluster.process.party import Party
from cluster.process.settings.config import Config
from cluster.protocol.machine.step import Now
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.chain_report import SPENT_BLOCKS, ChainReport, Spent, WalletOnChain, spent_by
from policy.judging.facts import CoinFacts
from taproot import OutPoint

if TYPE_CHECKING:
    from cluster.signer.node.node import Node

__all__ = ["ChainWatch", "Watched", "start_chain_watch", "watched_wallets"]

_POLL_INTERVAL_S = 5.0

_REORG_BLOCKS = 6
"""How many already processed blocks have their spends reported again, in case of a reorganization."""

Watched = Callable[[], Mapping[bytes, tuple[Wallet, int]]]
"""Returns the wallets by id, each with its creation time in Unix seconds (0 if unknown)."""


class ChainWatch:
    """Polls the chain backend in a thread until `close` is called.

    `counted_to` returns the block height up to which the node has counted spends against its budgets, or None
    if the node never had a chain backend. Every update repeats all spends above that height, because the node
    may have missed or rejected the previous update.
    """

    def __init__(
        self, datadir: DataDir, config: Config, watched: Watched, counted_to: Callable[[], int | None]
    ) -> None:
        self._datadir, self._config, self._watched, self._counted_to = datadir, config, watched, counted_to
        self._source: Source | None = None
        self._reported: object = None
        self._news: deque[ChainReport] = deque(maxlen=1)
        self._start_height = 0
        self._fault = ""
        self._confirmed: Now | None = None
        self.confirmed: Now | None = None
        """When the backend last confirmed the report that `news` returned, or None during a first scan or a rescan."""
        self.listeners: list[Callable[[], None]] = []
        """The thread calls these when `news` has a new report."""
        self._closing, self._wake, self._next_poll = threading.Event(), threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._run, name="chain", daemon=True)
        self._thread.start()

    def news(self) -> ChainReport | None:
        """Return the newest report on the chain tip and the wallets' coins, or None if nothing is new."""
        confirmed = self._confirmed  # read first: a later poll may confirm a report that is not returned here
        news = self._news.pop() if self._news else None
        self.confirmed = confirmed
        return news

    @property
    def has_news(self) -> bool:
        """True if `news` would return a report."""
        return bool(self._news)

    @property
    def trouble(self) -> str:
        """The error from the last poll of the chain backend, or "" if that poll succeeded."""
        return self._fault

    def catch_up(self) -> None:
        """Poll now, and wait for the result, but no longer than the usual pause. Another thread calls this."""
        polled = self._next_poll
        self._wake.set()
        polled.wait(_POLL_INTERVAL_S)

    def close(self) -> None:
        """Stop the thread. Safe to call twice."""
        self._closing.set()
        self._wake.set()
        self._thread.join(2)

    def _run(self) -> None:
        while not self._closing.is_set():
            polled, self._next_poll = self._next_poll, threading.Event()
            try:
                self._poll()
                self._fault = ""
            except Exception as fault:  # if the thread died, the node would silently keep stale data
                is_known = isinstance(fault, ChainFault | ClusterError)
                self._fault = (
                    str(fault)
                    if is_known
                    else f"unexpected error while reading the chain ({type(fault).__name__})"
                )
                if isinstance(fault, Disagreement) and self._reported != self._fault:
                    self._reported = self._fault
                    self._tell(ChainReport("", fault=self._fault))
                self._disconnect()
            polled.set()
            self._wake.wait(_POLL_INTERVAL_S)
            self._wake.clear()
        self._disconnect()

    def _tell(self, report: ChainReport) -> None:
        self._news.append(report)
        for listener in self.listeners:
            listener()

    def _disconnect(self) -> None:
        if self._source is not None:
            self._source.close()
            self._source = None

    def _poll(self) -> None:
        if self._source is None:
            config = self._config
            self._source = connect_backends(
                self._datadir.headers_file, config.network, config.chain, config.socks
            )
        source, wallets, began = self._source, self._watched(), system_clock()
        tip = source.follow()
        state = tip.hash, {wallet_id: wallet.next_indexes for wallet_id, (wallet, _) in wallets.items()}
        if state == self._reported:
            self._confirmed = began
            return
        on_chain = {}
        for wallet_id, (wallet, made_s) in wallets.items():
            synced = self._read(source, wallet, made_s)
            if synced is None:
                self._confirmed = None
                return
            tip, on_chain[wallet_id] = synced
        sixth_ms = source.time_at(max(source.first, tip.height - 5)) * 1000
        self._tell(
            ChainReport(source.where, tip.height, tip.hash, tip.time_s * 1000, on_chain, sixth_ms=sixth_ms)
        )
        self._reported, self._confirmed = state, began

    def _read(self, source: Source, wallet: Wallet, made_s: int) -> tuple[Tip, WalletOnChain] | None:
        """Sync a wallet and return the chain tip with its coins and spends. Return None during shutdown or rescan."""
        # Copy the public wallet, so that this thread and the node's loop do not share an address cache.
        wallet_db = WalletDb(self._datadir.coins_file(wallet.wallet_id), replace(wallet.public))
        try:
            tip = follow(wallet_db, source, wallet.next_indexes, made_s, self._abort_if_closing)
            with (
                wallet_db.writing()
            ):  # `assent balance` may be rescanning, in which case some blocks are missing
                if wallet_db.height != tip.height:
                    return None
                confirmed = [utxo for utxo in wallet_db.coins() if utxo.height]
                spends = tuple(self._spends(wallet_db, tip.height))
                # A member must learn that a signed spend has lost, however long it was off.
                has_channels = channel_spec(wallet.charter) is not None
                spent = wallet_db.spent_above(0 if has_channels else max(0, tip.height - SPENT_BLOCKS))
            times = {height: source.time_at(height) * 1000 for height in {utxo.height for utxo in confirmed}}
            coins = {utxo.coin.outpoint: CoinFacts(utxo.height, times[utxo.height]) for utxo in confirmed}
            outputs = {
                utxo.coin.outpoint: (wallet_db.wallet.script(utxo.coin.path), utxo.coin.amount_sats)
                for utxo in (confirmed if self._config.oracle or has_channels else ())
                if utxo.ripe or not has_channels
            }
            return tip, WalletOnChain(
                sum(utxo.coin.amount_sats for utxo in confirmed), coins, spends, outputs, spent
            )
        except _Aborted:
            return None
        finally:
            wallet_db.close()

    def _abort_if_closing(self, done: int, total: int) -> None:
        if self._closing.is_set():
            raise _Aborted

    def _spends(self, wallet_db: WalletDb, height: int) -> Iterator[Spent]:
        """Yield the wallet's confirmed spends that are new to the node, plus recent ones in case of a reorg."""
        counted_to = self._counted_to()
        if counted_to is None:
            self._start_height = height
        for txid in wallet_db.spenders_above(max(self._start_height, (counted_to or 0) - _REORG_BLOCKS)):
            yield _spent(wallet_db, txid)


def watched_wallets(node: Node) -> dict[bytes, tuple[Wallet, int]]:
    """Return the node's wallets by id, each with its creation time. Any thread may call this."""
    made = {plan.charter.wallet_id: plan.made_ms // 1000 for plan in list(node.keygen.plans.values())}
    return {
        wallet_id: (wallet, made.get(wallet_id, 0))
        for wallet_id, wallet in dict(node.keygen.wallets).items()
        if wallet.may_sign
    }


def start_chain_watch(party: Party, node: Node, stack: ExitStack) -> ChainWatch:
    """Start a thread that follows the blockchain for a node. The thread stops when `stack` is closed."""
    watch = ChainWatch(
        party.datadir, party.config, partial(watched_wallets, node), lambda: node.chain.counted_to
    )
    stack.callback(watch.close)
    node.chain.expect(system_clock())
    return watch


class _Aborted(Exception):
    """Raised to abort a long sync when the `ChainWatch` thread is asked to stop."""


def _spent(wallet_db: WalletDb, txid: bytes) -> Spent:
    from chain.source import ChainTx

    raw = wallet_db.raw(txid)
    assert raw  # always stored in full, since a stub from a pruned node spends nothing
    transaction, own = ChainTx.read(raw), wallet_db.own_outputs(txid)
    coins: list[tuple[OutPoint, int, bytes]] = []
    for point in transaction.spends:
        coin = wallet_db.coin(point)
        if coin is not None:
            coins.append((point, coin.amount_sats, wallet_db.wallet.script(coin.path)))
    return spent_by(transaction, unsigned(raw), coins, own)
