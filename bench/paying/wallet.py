"""CPU time of wallet queries with many UTXOs, and of syncing one more block after a long history.

With 20,000 addresses, the balance takes 0.9 ms for 1,000 UTXOs and 131 ms for 100,000. Storing a block takes 0.8 ms.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from statistics import median

from coincurve import PublicKey
from worlds.paper_chain import PaperChain

from bench.table import Table
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

COINS = (1_000, 100_000)
ADDRESSES = 20_000
TURNS = 5


def _ms(act: object) -> float:
    taken = []
    for _ in range(TURNS):
        started = time.process_time()
        act()  # type: ignore[operator]
        taken.append((time.process_time() - started) * 1000)
    return median(taken)


def _fund(book: WalletDb, chain: PaperChain, coins: int, scripts: list[bytes]) -> None:
    """Fund the wallet with `coins` UTXOs spread over `scripts`, a thousand per block."""
    for start in range(0, coins, 1_000):
        transactions = [
            chain.tx([], [(scripts[i % len(scripts)], 10_000 + i)]) for i in range(start, start + 1_000)
        ]
        chain.mine(transactions)
    follow(book, chain, (0, 0), 0, lambda done, of: None)


def tables() -> Iterator[Table]:
    """Yield the wallet table, with one row per UTXO count."""
    wallet = PublicWallet.of_key(Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32))
    scripts = [wallet.script(WalletPath(0, index)) for index in range(ADDRESSES)]
    rows = []
    with tempfile.TemporaryDirectory() as folder:
        for coins in COINS:
            chain = PaperChain()
            with closing(WalletDb(Path(folder) / f"{coins}.sqlite3", wallet)) as book:
                book.watch([ADDRESSES, 1_000])
                _fund(book, chain, coins, scripts)
                balance = _ms(lambda book=book: book.totals())

                def one_more(book: WalletDb = book, chain: PaperChain = chain) -> None:
                    chain.mine([chain.tx([], [(scripts[7], 5)])])
                    follow(book, chain, (0, 0), 0, lambda done, of: None)

                rows.append((f"{coins:,}", balance, _ms(one_more)))
    yield Table(
        name="wallet",
        title=f"CPU of wallet queries over {ADDRESSES:,} addresses (medians, milliseconds)",
        columns=("coins", "balance", "one more block"),
        rows=tuple(rows),
        notes=("Bars: a balance below 100 ms, a block independent of the past.",),
    )
