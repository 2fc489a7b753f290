"""Syncs a wallet database with the chain, scanning new blocks and undoing reorged ones."""

from __future__ import annotations

from collections.abc import Sequence

from chain.source import Progress, Source, Tip
from cluster.walletdb.database import WalletDb

_BATCH_BLOCKS = 1_000
_SLACK_S = 2 * 24 * 3_600
"""The scan starts this long before the wallet's creation time, because its clock or a block's may have been wrong."""


def follow(database: WalletDb, source: Source, used: Sequence[int], since_s: int, progress: Progress) -> Tip:
    """Scan new blocks into the database and return the chain tip.

    Args:
        used: the first unissued address index of each branch. The scan extends a gap limit beyond it.
        since_s: the wallet's creation time. 0 scans every block that the source has.
    """
    known = (
        database.height
        # Read this before the tip, so that blocks another command scans meanwhile are not mistaken for a reorg.
    )
    tip = source.follow()
    if any(end > database.watched(branch) for branch, end in enumerate(used)):
        database.rewind_to(-1)  # rescan, because addresses are in use that earlier scans did not watch
    height = read = min(database.height, tip.height)
    while height >= source.first and database.hash_at(height) != source.hash_at(height):
        height -= 1
    if height < source.first:
        height = source.height_at(since_s - _SLACK_S) - 1
    if height < max(known, read):
        database.rewind_to(height)
    first = height + 1
    for start in range(first, tip.height + 1, _BATCH_BLOCKS):
        last = min(start + _BATCH_BLOCKS - 1, tip.height)
        # Read the hashes first, because another command may see a reorg during the scan.
        hashes = [(at, source.hash_at(at)) for at in range(start, last + 1)]
        _scan(database, source, used, start, last)
        database.mark_scanned(hashes)
        progress(last, tip.height)
    _scan_missed(database, source, used, since_s, tip.height)
    return tip


def _scan_missed(database: WalletDb, source: Source, used: Sequence[int], since_s: int, tip: int) -> None:
    """Rescan to pick up wallet transactions that the chain backend reported only after their block was scanned.

    This happens with Electrum servers, which announce a block before they report the payments in it.
    """
    tried: set[int] = set()
    while listed := {
        (height, txid) for height, txid in source.indexed() if height <= tip and height not in tried
    }:
        missed = listed - set(database.rows("SELECT height, txid FROM tx WHERE height IS NOT NULL"))
        oldest = source.height_at(since_s - _SLACK_S)
        heights = sorted({height for height, _ in missed if height >= oldest})
        if not heights:
            return
        # Up to the tip: a later transaction that spends a missed coin was stored without that input.
        _scan(database, source, used, heights[0], tip)
        tried.update(heights)


def _scan(database: WalletDb, source: Source, used: Sequence[int], first: int, last: int) -> None:
    """Scan blocks `first` to `last` for wallet transactions. Repeat whenever new addresses enter the gap limit."""
    asked: set[bytes] = set()
    while True:
        gap = database.wallet.gap_limit
        database.watch([max(end, database.next_index(branch)) + gap for branch, end in enumerate(used)])
        new = [script for script in database.scripts() if script not in asked]
        if not new:
            return
        asked.update(new)
        for height, seen in source.blocks(new, first, last):
            database.take(seen, height, source.time_at(height))
