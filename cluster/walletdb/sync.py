"""A wallet's book follows the chain: new blocks are read, and what a reorganisation took back is forgotten."""

from __future__ import annotations

from collections.abc import Sequence

from chain.source import Progress, Source, Tip
from cluster.walletdb.database import WalletDb

_AT_ONCE = 1_000
_SLACK_S = 2 * 24 * 3_600
"""A wallet's own clock may have been ahead when it was made, and so may a block's."""


def follow(book: WalletDb, source: Source, used: Sequence[int], since_s: int, progress: Progress) -> Tip:
    """Read what is new; the tip then.

    Args:
        used: on each branch, the first address that nobody was given yet; the wallet's gap is looked at beyond it.
        since_s: when the wallet was made; 0 reads all that the source has.
    """
    known = (
        book.height
    )  # first: what another command reads meanwhile is beyond this tip, and no reorganisation
    tip = source.follow()
    if any(end > book.watched(branch) for branch, end in enumerate(used)):
        book.forget_above(-1)  # somebody used addresses that were not looked for in the blocks that were read
    height = read = min(book.height, tip.height)
    while height >= source.first and book.hash_at(height) != source.hash_at(height):
        height -= 1
    if height < source.first:
        height = source.height_at(since_s - _SLACK_S) - 1
    if height < max(known, read):
        book.forget_above(height)
    first = height + 1
    for start in range(first, tip.height + 1, _AT_ONCE):
        last = min(start + _AT_ONCE - 1, tip.height)
        # As they are now: another command may hear of a reorganisation while these are read.
        hashes = [(at, source.hash_at(at)) for at in range(start, last + 1)]
        _read(book, source, used, start, last)
        book.have_read(hashes)
        progress(last, tip.height)
    _read_missed(book, source, used, since_s, tip.height)
    return tip


def _read_missed(book: WalletDb, source: Source, used: Sequence[int], since_s: int, tip: int) -> None:
    """Read blocks again in which the source lists a transaction that the wallet lacks.

    An Electrum server announces a block before the scripts that it changed, so a scan can come too early.
    """
    tried: set[int] = set()
    while listed := {
        (height, txid) for height, txid in source.indexed() if height <= tip and height not in tried
    }:
        missed = listed - set(book.rows("SELECT height, txid FROM tx WHERE height IS NOT NULL"))
        oldest = source.height_at(since_s - _SLACK_S)
        heights = sorted({height for height, _ in missed if height >= oldest})
        if not heights:
            return
        # Up to the tip: a later transaction that spends a missed coin was stored without that input.
        _read(book, source, used, heights[0], tip)
        tried.update(heights)


def _read(book: WalletDb, source: Source, used: Sequence[int], first: int, last: int) -> None:
    """These blocks; again for the further addresses that a coin in them lets us look for."""
    asked: set[bytes] = set()
    while True:
        gap = book.wallet.gap_limit
        book.watch([max(end, book.next_place(branch)) + gap for branch, end in enumerate(used)])
        new = [script for script in book.scripts() if script not in asked]
        if not new:
            return
        asked.update(new)
        for height, seen in source.blocks(new, first, last):
            book.take(seen, height, source.time_at(height))
