"""Save Lightning swaps in wallet backups, and restore them.

A swap locks coins for a provider who pays a Lightning invoice. Refunding those coins requires the swap's terms
(its invoice, keys and timeout), so backups include them.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import ClassVar

from assent.events import Event, Level, Progress
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.swaps import SwapRecord
from cluster.protocol.records.table import note
from cluster.protocol.wallets.backup import MAX_FILE_BYTES
from cluster.protocol.wallets.backup_file import swaps_in
from cluster.protocol.wallets.wallet import Wallet
from taproot.lightning.invoices import NotProven
from taproot.lightning.swaps import read_swap, write_swap

__all__ = ["SwapsDamaged", "clients_swaps", "give_client", "records_of_swaps", "swaps_of_file"]


class SwapsDamaged(Event, frozen=True):
    """Some swaps in a backup file cannot be read."""

    level: ClassVar[Level] = Level.WARNING
    file: str
    count: int

    def describe(self) -> str:
        """Return a warning with the backup file's name and its number of damaged swaps."""
        return (
            f"{self.file}: {self.count} of its swaps are DAMAGED; another copy or a node may still have them"
        )


def swaps_of_file(progress: Progress, path: Path) -> list[bytes]:
    """Return the intact swap terms in a backup file. Damaged swaps are only reported, so they never block recovery."""
    intact, damaged = swaps_in(read_user_file(path, max_bytes=MAX_FILE_BYTES))
    if damaged:
        progress(SwapsDamaged(str(path), damaged))
    return intact


def records_of_swaps(swaps: list[bytes], wallet: Wallet, at_ms: int) -> Iterator[Record]:
    """Yield a database record for each encoded Lightning swap from a backup, so that a restored node can refund
    it.

    Swaps that fail verification are skipped.
    """
    for terms in swaps:
        with suppress(NotProven):
            swap = read_swap(terms)
            yield note(SwapRecord(at_ms, swap.invoice.payment_hash, write_swap(swap)), wallet.wallet_id)


def give_client(swaps: list[bytes], wallet: Wallet, datadir: DataDir) -> None:
    """Add encoded Lightning swaps from a backup to a client's wallet database, so that the client can refund them."""
    from assent._client.payment_state.swaps import take_swaps
    from cluster.io.walletdb.database import WalletDb

    if swaps:
        with WalletDb.opened(datadir, wallet) as database:
            take_swaps(database, swaps)


def clients_swaps(wallet: Wallet, datadir: DataDir) -> list[bytes]:
    """Return the swap terms in a client's wallet database, newest first, or [] if it is missing or unreadable."""
    if exists(datadir.coins_file(wallet.wallet_id)):
        from cluster.io.walletdb.database import WalletDb
        from cluster.io.walletdb.swaps import Swaps

        with suppress(ClusterError), WalletDb.opened(datadir, wallet) as database:
            return Swaps(database).terms()
    return []
