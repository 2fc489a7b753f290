"""Syncs a wallet database with the chain: undoes reorged blocks, and scans whatever is missing.

A rescan only adds. A transaction stays confirmed for as long as its block is in the best chain, so an interrupted
rescan, a pruned node or a server that hides something loses no history. Several processes may sync at once.

A late creation date would hide coins, so a recovery, an import and a plain rescan start at the checkpoint, whatever a
backup says.

A deposit that is still unconfirmed 6 blocks after the tip that a reorg replaced is reverted. It and its descendants
then neither create nor spend coins, unless it is mined again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from chain.source import ChainTx, Progress, Source, Tip
from cluster.io.walletdb import transactions
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.scans import ALL_SCRIPTS, ScanState
from cluster.io.walletdb.transactions import REVERTED_AFTER
from taproot import Network, OutPoint
from taproot.wallet import BRANCHES, CHANGE

_BATCH_BLOCKS = 1_000
_SLACK_S = 2 * 24 * 3_600
"""The scan starts this long before the wallet's creation time, because its clock or a block's may have been wrong."""

_MANY_SCRIPTS, _FEW_BLOCKS = 20_000, 144
"""With more scripts and no more new blocks than this, the blocks are read whole: that costs the same for any wallet."""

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


def follow(
    database: WalletDb,
    source: Source,
    used: Sequence[int],
    since_s: int,
    progress: Progress,
    *,
    before_scan: Callable[[Tip], None] = lambda tip: None,
) -> Tip:
    """Scan the blocks that the database lacks, also those of an unfinished rescan, and return the chain tip.

    Args:
        used: the first unissued address index of each branch, freshly read. The scan extends a gap limit beyond it.
        since_s: the wallet's creation time. 0 scans every block that the source has.
        before_scan: called once the database says what is missing. It may have another process scan that.
    """
    # Read this before the tip, so that blocks another command scans meanwhile are not mistaken for a reorg.
    known = max(database.scans.state.reached, database.scalar("SELECT coalesce(max(height), -1) FROM tx"))
    tip = source.follow()
    first = _first_block(database, source, since_s, tip.height)
    sync = _Sync(database, source, used, first, tip.height, progress)
    sync.plan(known)
    before_scan(tip)
    sync.catch_up()
    sync.scan_missed()
    return tip


def _first_block(database: WalletDb, source: Source, since_s: int, tip: int) -> int:
    """Return the height at which a full scan starts: before the wallet's creation and its first transaction."""
    if since_s - _SLACK_S > source.time_at(tip):  # the clock was ahead, and nobody knows since when
        return source.first
    created = source.height_at(since_s - _SLACK_S)
    return max(source.first, min(created, database.first_height or tip, tip))


def start_rescan(database: WalletDb, first: int) -> None:
    """Have `follow` scan all blocks from `first` again, and rebuild the data that is derived from them."""
    with database.writing():
        database.rebuild_indexes()
        database.scans.restart_all(first)
        database.scans.note_request(first)


@dataclass(slots=True)
class _Sync:
    """One sync up to block `tip`. A full scan starts at block `first`."""

    database: WalletDb
    source: Source
    used: Sequence[int]
    first: int
    tip: int
    progress: Progress

    def plan(self, known: int) -> None:
        """Undo any reorg since the scan reached block `known`, and schedule the rescans that are needed."""
        database, scans = self.database, self.database.scans
        with database.writing():
            undo_reorg(database, self.source, known, self.tip, self.first)
            state = scans.state
            if state.reached < 0 and state.height < 0 and not state.server:
                scans.skip_to(self.first)
            if state.server not in ("", self.source.scanner) or scans.start_of(0, 0) > self.first:
                scans.restart_all(self.first)
            if state.server != self.source.scanner:
                scans.use_server(self.source.scanner)
            scans.cover(self.used, database.wallet.gap_limit, self._extend_window(), self.first)

    def catch_up(self) -> None:
        """Scan up to the tip. Stop early if another process has started a scan with another server."""
        scans = self.database.scans
        is_short = self.tip - scans.state.height <= _FEW_BLOCKS
        while True:
            with self.database.reading():
                state, starts = scans.state, scans.missing_scripts()
            if state.height >= self.tip or state.server != self.source.scanner:
                return
            first = min(max(state.height + 1, self.source.first), self.tip)
            last = min(first + _BATCH_BLOCKS - 1, self.tip)
            if first <= state.partial_to:
                last = min(last, state.partial_to)
            else:
                starts = ALL_SCRIPTS
            self._scan(range(first, last + 1), starts, state, is_short=is_short and first > state.reached)
            self.progress(last, self.tip)

    def scan_missed(self) -> None:
        """Rescan to pick up wallet transactions that the chain backend reported only after their block was scanned.

        This happens with Electrum servers, which announce a block before they report the payments in it.
        """
        tried: set[int] = set()
        query = "SELECT 1 FROM tx WHERE txid = ? AND height = ?"
        while heights := {
            height
            for height, txid in self.source.indexed()
            if self.first <= height <= self.tip
            and height not in tried
            and not self.database.rows(query, txid, height)
        }:
            # Up to the tip: a later transaction that spends a missed coin was stored without that input.
            with self.database.writing():
                self.database.scans.restart(min(heights))
            self.catch_up()
            tried |= heights

    def _scan(self, heights: range, starts: Sequence[int], state: ScanState, *, is_short: bool) -> None:
        """Scan blocks for the scripts from `starts` on. Repeat whenever new addresses enter the gap limit."""
        # Read the hashes first, because another command may see a reorg during the scan.
        digests = [(height, self.source.hash_at(height)) for height in heights]
        hashes = {height: self.source.block_at(height) for height in heights}
        asked, ends = starts, self._extend_window(heights[0])
        while True:
            is_quick = is_short and asked == ALL_SCRIPTS and sum(ends) > _MANY_SCRIPTS
            for height, seen in (
                self._quickly(heights, ends) if is_quick else self._matching(heights, asked, ends)
            ):
                self.database.take(seen, height, self.source.time_at(height), hashes[height])
            with self.database.writing():
                asked, ends = ends, self._extend_window(heights[0])
                if asked == ends:
                    if self.database.scans.state.restarts == state.restarts:
                        self._finish(heights, digests, is_full=starts == ALL_SCRIPTS)
                    return

    def _extend_window(self, first: int | None = None) -> tuple[int, ...]:
        """Watch a gap limit beyond the last address used, and return the number of scripts on each branch."""
        database, gap = self.database, self.database.wallet.gap_limit
        ends = [max(end, database.next_index(branch)) + gap for branch, end in enumerate(self.used)]
        database.watch(ends, first)
        return tuple(database.watched(branch) for branch in BRANCHES)

    def _matching(
        self, heights: range, starts: Sequence[int], ends: Sequence[int]
    ) -> Iterable[tuple[int, Sequence[ChainTx]]]:
        scripts = self.database.watched_scripts.between(starts, ends)
        return self.source.blocks(scripts, heights[0], heights[-1]) if scripts else ()

    def _quickly(self, heights: range, ends: Sequence[int]) -> Iterable[tuple[int, Sequence[ChainTx]]]:
        """Return the blocks without reading every script. An Electrum server is not asked about old distant change."""
        if (whole := self.source.whole_blocks(heights[0], heights[-1])) is not None:
            return whole
        if heights[0] < self.source.stored_from:
            return self._matching(heights, ALL_SCRIPTS, ends)
        watched, wallet = self.database.watched_scripts, self.database.wallet
        own = watched.between(ALL_SCRIPTS, (0, wallet.own_indexes.stop))
        recent = watched.between((0, ends[CHANGE] - 2 * wallet.gap_limit), ends)
        scripts = {*own, *recent, *self._unspent(self.tip + 1).values()}
        return self.source.blocks(list(scripts), heights[0], heights[-1])

    def _finish(self, heights: range, digests: Sequence[tuple[int, bytes]], *, is_full: bool) -> None:
        """Record a scanned batch of blocks, and remove what the scan has shown not to exist."""
        database, stored_from, reached = (
            self.database,
            self.source.stored_from,
            self.database.scans.state.reached,
        )
        with database.writing() as db:
            if heights[0] < stored_from:
                transactions.mark_unlisted(db, self.source.unlisted(self._unspent(stored_from)))
            if is_full:  # these blocks were scanned before, and this time did not show the transaction
                query = "SELECT txid FROM tx WHERE height BETWEEN ? AND ? AND block IS NULL"
                unproven = database.rows(query, max(heights[0], stored_from), min(heights[-1], reached))
                transactions.unconfirm(db, [txid for (txid,) in unproven], reached)
            database.mark_scanned(digests)
            if heights[-1] == self.tip:
                transactions.revert_due(db, self.tip)
                database.scans.note_request(None)

    def _unspent(self, below: int) -> dict[OutPoint, bytes]:
        """Return the script of each coin that was confirmed below a height and that no confirmed transaction spends."""
        rows = self.database.rows(
            "SELECT c.txid, c.vout, s.script FROM coin c INDEXED BY coin_unspent CROSS JOIN tx t USING (txid)"
            " CROSS JOIN script s USING (branch, place) WHERE NOT spent AND NOT unlisted"
            " AND coalesce(t.height, ?1) < ?2",
            self.tip,
            below,
        )
        return {OutPoint(txid, vout): script for txid, vout, script in rows}


# Finds out which of a wallet's blocks have left the best chain, and undoes them.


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
