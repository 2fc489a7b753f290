"""Scan the chain again for a wallet's transactions, keeping its payments, labels and swaps."""

from __future__ import annotations

from dataclasses import dataclass

from assent._client.syncing.state import KnownWallet, SyncedWallet, synced_wallet
from assent.events import Progress
from cluster.errors import ChainError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import start_rescan

__all__ = ["Rescanned", "rescan"]


@dataclass(frozen=True, slots=True)
class Rescanned:
    """The result of a rescan of the blocks `from_height` to `height`.

    `found` is the number of transactions that the wallet did not know. `pruned_below` is 0 unless the backend
    could report only unspent coins for some of the blocks.
    """

    wallet: str
    from_height: int
    height: int
    found: int
    pruned_below: int


def rescan(progress: Progress, datadir: DataDir, known: KnownWallet, from_height: int | None) -> Rescanned:
    """Scan all blocks from `from_height`, or from the earliest in which any wallet can have coins, again.

    If this is interrupted, the next sync of any command continues where it stopped.

    Raises:
        UsageError: `from_height` is above the tip.
        ChainError: the backend is unreachable, or stopped answering.
    """
    with WalletDb.opened(datadir, known.wallet) as book:
        unfinished_from, count_before = book.scans.state.requested_from, _count(book)
    with synced_wallet(progress, datadir, known) as wallet:
        first = _first_block(wallet, from_height)
        if unfinished_from is None or first < unfinished_from:  # otherwise that sync has just finished it
            with wallet.book.writing():
                start_rescan(wallet.book, first)
                wallet.swaps.start_rescan()
            wallet.sync()
        if wallet.source is None:
            raise ChainError(
                f"the rescan stopped after block {wallet.book.height:_}: {wallet.trouble}; "
                "run `assent rescan` to continue",
                code="rescan-unfinished",
            )
        for swap in wallet.swaps.all():
            wallet.sync_swap(swap)
        pruned_below = wallet.source.stored_from if first < wallet.source.stored_from else 0
        found = max(0, _count(wallet.book) - count_before)
        return Rescanned(known.wallet.charter.name, first, wallet.book.height, found, pruned_below)


def _first_block(wallet: SyncedWallet, from_height: int | None) -> int:
    source = wallet.online()
    assert wallet.tip is not None  # a sync that leaves a connection has found the tip
    if from_height is None:
        return source.first  # the wallet's date may be why coins are missing
    if from_height > wallet.tip.height:
        raise UsageError(
            f"--from {from_height:_} is above the newest block, {wallet.tip.height:_}; give a lower height",
            code="height-above-tip",
        )
    return max(from_height, source.first)


def _count(book: WalletDb) -> int:
    return book.scalar("SELECT count(*) FROM tx")
