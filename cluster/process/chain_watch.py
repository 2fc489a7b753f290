"""A node's own look at the chain: a thread reads it, and the node's loop takes what is new from here.

The thread has books and lines of its own, and touches nothing of the node but the list of its wallets.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import replace
from typing import TYPE_CHECKING

from chain.source import ChainFault, Disagreement, Source, Tip, unsigned
from cluster.errors import ClusterError
from cluster.judge.chain_news import ChainNews, Spent, WalletOnChain
from cluster.process.config import Config
from cluster.process.driver import system_clock
from cluster.process.party import Party
from cluster.storage.datadir import DataDir
from cluster.walletdb.backends import reach
from cluster.walletdb.database import WalletDb
from cluster.walletdb.sync import follow
from cluster.wallets.wallet import Wallet
from policy.judging.facts import CoinFacts
from taproot import OutPoint

if TYPE_CHECKING:
    from cluster.node.node import Node

__all__ = ["ChainWatch", "Watched", "begin_watch"]

_LOOK_EVERY_S = 5.0

_AGAIN_BLOCKS = 6
"""So many blocks back payments are told of again: a reorganisation may have brought others there."""

Watched = Callable[[], Mapping[bytes, tuple[Wallet, int]]]
"""The wallets by id, each with when it was made (seconds; 0: not known)."""


class ChainWatch:
    """Looks until it is closed.

    `counted_to` says up to which height the node has counted what others spent, None while it never had a source: of
    later payments each word tells, as the node may not have got the last one, or not believed it.
    """

    def __init__(
        self, datadir: DataDir, config: Config, watched: Watched, counted_to: Callable[[], int | None]
    ) -> None:
        self._datadir, self._config, self._watched, self._counted_to = datadir, config, watched, counted_to
        self._source: Source | None = None
        self._told: object = None
        self._news: deque[ChainNews] = deque(maxlen=1)
        self._from = 0
        self._fault = ""
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run, name="chain", daemon=True)
        self._thread.start()

    def news(self) -> ChainNews | None:
        """What is new since this was asked last."""
        return self._news.pop() if self._news else None

    @property
    def trouble(self) -> str:
        """Why the source cannot be asked now; what it said before counts on."""
        return self._fault

    def close(self) -> None:
        """Look no more; harmless twice."""
        self._ends.set()
        self._thread.join(2)

    def _run(self) -> None:
        while not self._ends.is_set():
            try:
                self._look()
                self._fault = ""
            except Exception as fault:  # a thread that ended would leave the node with old facts, unnoticed
                is_known = isinstance(fault, ChainFault | ClusterError)
                self._fault = str(fault) if is_known else f"reading it failed ({type(fault).__name__})"
                if isinstance(fault, Disagreement) and self._told != self._fault:
                    self._told = self._fault
                    self._news.append(ChainNews("", fault=self._fault))
                self._hang_up()
            self._ends.wait(_LOOK_EVERY_S)
        self._hang_up()

    def _hang_up(self) -> None:
        if self._source is not None:
            self._source.close()
            self._source = None

    def _look(self) -> None:
        if self._source is None:
            config = self._config
            self._source = reach(self._datadir.headers_file, config.network, config.chain, config.socks)
        source, wallets = self._source, self._watched()
        tip = source.follow()
        seen = tip.hash, {wallet_id: wallet.next_indexes for wallet_id, (wallet, _) in wallets.items()}
        if seen == self._told:
            return
        known = {}
        for wallet_id, (wallet, made_s) in wallets.items():
            found = self._read(source, wallet, made_s)
            if found is None:
                return
            tip, known[wallet_id] = found
        self._news.append(ChainNews(source.where, tip.height, tip.hash, tip.time_s * 1000, known))
        self._told = seen

    def _read(self, source: Source, wallet: Wallet, made_s: int) -> tuple[Tip, WalletOnChain] | None:
        """A wallet's book, brought up to the newest block; None when it is time to end, or another command is at it."""
        # Its addresses are derived here anew: the loop derives in its own.
        book = WalletDb(self._datadir.coins_file(wallet.wallet_id), replace(wallet.public))
        try:
            tip = follow(book, source, wallet.next_indexes, made_s, self._go_on)
            with (
                book.writing()
            ):  # `assent balance` may be reading blocks again, and what is in them is missing then
                if book.height != tip.height:
                    return None
                held = [one for one in book.coins() if one.height]
                spends = tuple(self._spends(book, tip.height))
            times = {height: source.time_at(height) * 1000 for height in {one.height for one in held}}
            coins = {one.coin.outpoint: CoinFacts(one.height, times[one.height]) for one in held}
            return tip, WalletOnChain(sum(one.coin.amount_sats for one in held), coins, spends)
        except _Ended:
            return None
        finally:
            book.close()

    def _go_on(self, done: int, of: int) -> None:
        if self._ends.is_set():
            raise _Ended

    def _spends(self, book: WalletDb, height: int) -> Iterator[Spent]:
        """What left the wallet in blocks of which the node has not counted everything, and a few before them."""
        counted_to = self._counted_to()
        if counted_to is None:
            self._from = height
        for txid in book.spenders_above(max(self._from, (counted_to or 0) - _AGAIN_BLOCKS)):
            yield _spent(book, txid)


def begin_watch(party: Party, node: Node, stack: ExitStack) -> ChainWatch:
    """The node's own look at the chain, by the source that its owner named."""

    def watched() -> dict[bytes, tuple[Wallet, int]]:
        made = {plan.charter.wallet_id: plan.made_ms // 1000 for plan in list(node.keygen.plans.values())}
        return {i: (one, made.get(i, 0)) for i, one in dict(node.keygen.wallets).items() if one.may_sign}

    watch = ChainWatch(party.datadir, party.config, watched, lambda: node.chain.counted_to)
    stack.callback(watch.close)
    node.chain.expect(system_clock())
    return watch


class _Ended(Exception):
    """The watch is to end in the middle of a long read."""


def _spent(book: WalletDb, txid: bytes) -> Spent:
    from chain.source import Seen

    raw = book.raw(txid)
    assert raw  # it is in the book, and whole: what a pruned node had left spends nothing
    seen, own = Seen.read(raw), book.own_outputs(txid)
    coins: list[tuple[OutPoint, int, bytes]] = []
    for point in seen.spends:
        coin = book.coin(point)
        if coin is not None:
            coins.append((point, coin.amount_sats, book.wallet.script(coin.path)))
    payments = tuple(out for vout, out in enumerate(seen.pays) if vout not in own)
    back = sum(sats for vout, (_, sats) in enumerate(seen.pays) if vout in own)
    leaving = max(0, sum(sats for _, sats, _ in coins) - back)
    paid = sum(sats for _, sats in payments)
    # Where others paid too, nobody can say whom the wallet's own coins went to.
    alone = len(coins) == len(seen.spends) and paid <= leaving
    return Spent(
        txid,
        unsigned(raw),
        tuple(coins),
        leaving,
        leaving - paid if alone else 0,
        payments if alone else (),
    )
