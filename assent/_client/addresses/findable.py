"""Say which addresses a recovery from the seed phrases would find, by what this device knows at first hand.

Such a recovery scans from index 0, and stops a gap limit after the last paid address. A wallet's `next_receive`
proves nothing about that, since a requester moves it with an invented input, and peers pass it on. Only payments in
blocks count, and what this device's owner has declared with `assent address --used`.
"""

from __future__ import annotations

from cluster.admin.control.status_replies import NodeWallet, WalletShown
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.wallets.wallet import Wallet
from taproot import CHANGE, RECEIVE

__all__ = ["declared_at", "gap_starts", "next_findable"]

_LAST_PAID = """SELECT coalesce((SELECT c.place FROM coin c JOIN tx t USING (txid)
WHERE c.branch = ? AND c.place >= ? AND c.place < ? AND t.height IS NOT NULL ORDER BY c.place DESC LIMIT 1), -1)"""


def next_findable(book: WalletDb, branch: int, declared: int) -> int:
    """Return the index after the last paid address that a scan from `declared` reaches.

    Anybody can pay a distant address, so a payment beyond a gap does not count. Nor does an unconfirmed one, which
    can be replaced.
    """
    start = declared
    while (paid := book.scalar(_LAST_PAID, branch, start, start + book.wallet.gap_limit)) >= 0:
        start = paid + 1
    return start


def gap_starts(datadir: DataDir, wallet: Wallet, declared: tuple[int, int]) -> tuple[int, int]:
    """Return `next_findable` for both branches, from what this party and a client beside it have read of the chain."""
    receive, change = declared
    for reader in (datadir, datadir.beside("client")):
        if exists(reader.coins_file(wallet.wallet_id)):
            with WalletDb.opened(reader, wallet) as book:
                receive = next_findable(book, RECEIVE, receive)
                change = next_findable(book, CHANGE, change)
    return receive, change


def declared_at(summary: WalletShown) -> tuple[int, int]:
    """Return the indexes that the owner has declared as used at a running node. A coordinator has none."""
    return summary.declared_used if isinstance(summary, NodeWallet) else (0, 0)
