"""Swaps on their way into a client's backup, and out of a backup into a client or a node."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from assent.cli.call import Call
from cluster.errors import ClusterError
from cluster.records.journal import note
from cluster.records.log import Record
from cluster.records.swaps import SwapRecord
from cluster.settings.brought import read_brought
from cluster.storage.datadir import DataDir
from cluster.wallets.backup import MAX_FILE_BYTES
from cluster.wallets.backup_swaps import swaps_in
from cluster.wallets.wallet import Wallet
from taproot.invoices import NotProven
from taproot.swaps import read_swap, write_swap

__all__ = ["clients_swaps", "give_client", "records_of_swaps", "swaps_of_file"]


def swaps_of_file(call: Call, path: Path) -> list[bytes]:
    """The terms in a backup. A damaged one is told of, and keeps nobody from the keys."""
    whole, damaged = swaps_in(read_brought(path, max_bytes=MAX_FILE_BYTES))
    if damaged:
        call.output.talk(f"{path}: {damaged} of its swaps are DAMAGED; another copy or a node may have them")
    return whole


def records_of_swaps(told: list[bytes], wallet: Wallet, at_ms: int) -> Iterator[Record]:
    """What a node that is made again remembers of them."""
    for terms in told:
        with suppress(NotProven):
            swap = read_swap(terms)
            yield note(SwapRecord(at_ms, swap.invoice.payment_hash, write_swap(swap)), wallet.wallet_id)


def give_client(told: list[bytes], wallet: Wallet, datadir: DataDir) -> None:
    """Keep them in a client's file of coins."""
    from cluster.walletdb.database import WalletDb
    from cluster.walletdb.swaps import Swaps

    if told:
        with WalletDb.opened(datadir, wallet) as book:
            Swaps(book).take(told)


def clients_swaps(wallet: Wallet, datadir: DataDir) -> list[bytes]:
    """The terms in a client's file of coins, the newest first; none where it has no file that opens."""
    if datadir.coins_file(wallet.wallet_id).exists():
        from cluster.walletdb.database import WalletDb
        from cluster.walletdb.swaps import Swaps

        with suppress(ClusterError), WalletDb.opened(datadir, wallet) as book:
            return Swaps(book).terms()
    return []
