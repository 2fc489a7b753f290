"""Finds out which of a wallet's blocks have left the best chain, and undoes them."""

from __future__ import annotations

from chain.source import Source
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.transactions import REVERTED_AFTER
from taproot import Network

_ALWAYS_CHECKED = 12
"""This many of the newest blocks with wallet transactions are checked even if a later one is in the best chain,
because a slow process may have stored a stale block after a quicker one stored its successor's rival.
"""

_NEXT_BLOCK = """
SELECT height, block FROM tx INDEXED BY tx_block WHERE block IS NOT NULL AND height = ?1 AND block < ?2
    ORDER BY block DESC LIMIT 1
"""
_NEXT_HEIGHT = """
SELECT height, block FROM tx INDEXED BY tx_block WHERE block IS NOT NULL AND height < ?
    ORDER BY height DESC, block DESC LIMIT 1
"""


def undo_reorg(database: WalletDb, source: Source, known: int, tip: int, first: int) -> None:
    """Unconfirm the transactions of blocks that left the best chain, and have changed blocks scanned again.

    Args:
        known: the newest block that the database held before the source reported `tip`.
        first: the height at which a full scan starts.
    """
    _rescan_changed(database, source, known, tip, first)
    is_shorter = known > tip and not source.block_at(known)
    stale = _lowest_stale(database, source, max(known, tip))
    if stale is not None or is_shorter:
        is_new_chain = (
            is_shorter and known - tip >= REVERTED_AFTER and database.wallet.network is Network.REGTEST
        )
        database.rewind_to(tip if stale is None else min(tip, stale - 1), for_good=is_new_chain)


def _rescan_changed(database: WalletDb, source: Source, known: int, tip: int, first: int) -> None:
    """Restart the scan above the newest block whose digest is unchanged, or at `first` if no stored one is."""
    top = database.scalar("SELECT coalesce(max(height), -1) FROM block WHERE height <= ?", tip)
    height = top
    while (digest := database.hash_at(height)) and digest != source.hash_at(height):
        height -= 1
    if not digest and (top >= 0 or known > tip):
        height = min(height, first - 1) if top >= 0 else first - 1
    if height < top or known > tip:
        database.forget_above(height)


def _lowest_stale(database: WalletDb, source: Source, top: int) -> int | None:
    """Return the lowest height up to `top` with a transaction whose block is not in the best chain, or None."""
    stale, matched = None, 0
    rows = database.rows(_NEXT_HEIGHT, top + 1)
    while rows and matched < _ALWAYS_CHECKED and rows[0][0] >= source.first:
        [(height, block)] = rows
        if block == source.block_at(height):
            matched += 1
        else:
            stale = height
        rows = database.rows(_NEXT_BLOCK, height, block) or database.rows(_NEXT_HEIGHT, height)
    return stale
