"""The local header store: block headers verified by proof of work, each with its filter header.

It starts at a checkpoint older than any Assent wallet. Earlier headers are never requested.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import dropwhile
from pathlib import Path

from btclib.block.block_header import BlockHeader
from btclib.block.genesis import genesis_block
from btclib.block.header_context import assert_not_timewarp, median_time_past, next_bits_required
from btclib.block.proof_of_work import block_work
from btclib.network import NETWORKS

from chain.connection import parsing_reply
from chain.source import ChainFault, Tip
from chain.sqlite_wal import LOCK_WAIT_S, use_write_ahead_log
from taproot import Network

_TABLES = """
CREATE TABLE IF NOT EXISTS head (height INTEGER PRIMARY KEY, raw BLOB, hash BLOB, filter BLOB) STRICT;
CREATE INDEX IF NOT EXISTS by_hash ON head (hash);
CREATE INDEX IF NOT EXISTS unfiltered ON head (height) WHERE filter IS NULL;
"""

_MOST_RECENT = 5_000
_AHEAD_S = 2 * 3_600
"""How far a block's timestamp may be ahead of the local clock, as in Bitcoin Core."""


class Unwritable(ChainFault):
    """The header file is damaged, or the disk is full."""


@dataclass(frozen=True, slots=True)
class Start:
    """A checkpoint from which block headers are synced instead of from the genesis block.

    It is the last block of a difficulty period. `next_bits` is the nBits value that the next block must have.
    """

    height: int
    hash: bytes
    next_bits: bytes


_STARTS = {
    Network.MAINNET: Start(
        951_551,  # from the spring of 2026
        bytes.fromhex("0000000000000000000195dd7790358834443ede81e6800d8c497aa58040790d"),
        bytes.fromhex("1702068f"),
    )
}
"""The checkpoint for each network. Other networks start at the genesis block."""


def work_of(headers: Iterable[bytes]) -> int:
    """Return the total proof of work of raw headers."""
    return sum(block_work(BlockHeader.parse(raw).bits) for raw in headers)


def _tip(row: tuple[int, bytes, bytes]) -> Tip:
    height, raw, block_hash = row
    return Tip(height, block_hash, int.from_bytes(raw[68:72], "little"))


class Headers:
    """The headers of the best chain, by height. A fork replaces them only if it has more work."""

    def __init__(self, file: Path, network: Network) -> None:
        self._rules, self._start = NETWORKS[network.value].consensus, _STARTS.get(network)
        self._file, self._db = file, sqlite3.connect(file, timeout=LOCK_WAIT_S, isolation_level=None)
        use_write_ahead_log(self._db)
        self._db.executescript(_TABLES)
        self._recent: dict[bytes, BlockHeader] = {}
        self._repeated = b""
        if self._db.execute("SELECT 1 FROM head").fetchone() is None:
            first = genesis_block(network.value).header
            row = (
                (0, first.serialize(), first.hash)
                if self._start is None
                else self._checkpoint_row(self._start)
            )
            self._db.execute("INSERT OR IGNORE INTO head VALUES (?, ?, ?, NULL)", row)

    @staticmethod
    def _checkpoint_row(start: Start) -> tuple[int, bytes, bytes]:
        return start.height, b"", start.hash

    @property
    def first(self) -> int:
        """The height of the first stored header."""
        return 0 if self._start is None else self._start.height + 1

    @property
    def height(self) -> int:
        """The height of the tip."""
        return int(self._db.execute("SELECT max(height) FROM head").fetchone()[0])

    @property
    def tip(self) -> Tip:
        """The newest block."""
        return _tip(
            self._db.execute("SELECT height, raw, hash FROM head ORDER BY height DESC LIMIT 1").fetchone()
        )

    @property
    def filtered_tip(self) -> Tip:
        """The newest block whose filter header is known; the oldest block if there is none."""
        newest = "SELECT height, raw, hash FROM head WHERE filter IS NOT NULL ORDER BY height DESC LIMIT 1"
        oldest = "SELECT height, raw, hash FROM head ORDER BY height LIMIT 1"
        return _tip(self._db.execute(newest).fetchone() or self._db.execute(oldest).fetchone())

    def height_of(self, block_hash: bytes) -> int | None:
        """Return the height of a block of the best chain, or None."""
        row = self._db.execute("SELECT height FROM head WHERE hash = ?", (block_hash,)).fetchone()
        return None if row is None else int(row[0])

    def hash_at(self, height: int) -> bytes:
        """Return the block hash at `height`, or empty bytes if it is unknown."""
        row = self._db.execute("SELECT hash FROM head WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0])

    def header_at(self, height: int) -> bytes:
        """Return the raw block header at `height`, or empty bytes if it is unknown."""
        row = self._db.execute("SELECT raw FROM head WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0])

    def time_at(self, height: int) -> int:
        """Return the timestamp (Unix seconds) in the header at `height`."""
        row = self._db.execute("SELECT raw FROM head WHERE height = ?", (height,)).fetchone()
        return int.from_bytes(row[0][68:72], "little")

    def merkle_root_at(self, height: int) -> bytes:
        """Return the merkle root at `height` in internal byte order, or empty bytes if it is unknown."""
        row = self._db.execute("SELECT raw FROM head WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0][36:68])

    def height_at(self, time_s: int) -> int:
        """Return the first height whose block may have been mined after `time_s`, allowing two hours of skew."""
        low, high = self.first, self.height
        while low < high:
            middle = (low + high) // 2
            if self.time_at(middle) < time_s - _AHEAD_S:
                low = middle + 1
            else:
                high = middle
        return low

    def locator(self, depth: int) -> list[bytes]:
        """Return a `getheaders` block locator that starts `depth` blocks below the tip."""
        hashes, height, step = [], self.height - depth, 1
        bottom = 0 if self._start is None else self._start.height
        while height > bottom:
            hashes.append(self.hash_at(height))
            height -= step
            step *= 2 if len(hashes) > 10 else 1
        return [*hashes, self.hash_at(bottom)]

    def connect(self, batch: Sequence[BlockHeader], now_s: int, *, any_work: bool = False) -> bool:
        """Validate and store headers that extend a known header. Return True if they are now in the best chain.

        Several processes share the header file, so the headers may already be stored.

        Raises:
            ChainFault: the headers do not connect or break a consensus rule.
        """
        is_repeat = len(batch) == 1 and batch[0].hash == self._repeated == self.hash_at(self.height)
        if is_repeat and batch[0].time.timestamp() <= now_s + _AHEAD_S:
            return True  # each poll brings the tip again, which this object has validated
        with self._writing():
            parent = self.height_of(batch[0].previous_block_hash)
            if parent is None:
                raise ChainFault("received headers that do not connect to any known block")
            rows = self._validate(batch, parent, now_s)
            new = list(dropwhile(lambda row: self.hash_at(row[0]) == row[2], rows))
            if not new:
                self._repeated = rows[-1][2]
                return True
            stored = self._db.execute("SELECT raw FROM head WHERE height >= ?", new[0][:1]).fetchall()
            if (
                stored
                and not any_work
                and work_of(row[1] for row in new) <= work_of(row[0] for row in stored)
            ):
                return False
            self._db.execute("DELETE FROM head WHERE height >= ?", new[0][:1])
            self._db.executemany("INSERT INTO head VALUES (?, ?, ?, NULL)", new)
        return True

    def adopt(self, raw_headers: Sequence[bytes], now_s: int) -> None:
        """Validate headers and store them even if they replace more work, for a caller that chooses the chain itself.

        Raises:
            ChainFault: the headers do not connect or break a consensus rule.
        """
        with parsing_reply("block headers"):
            self.connect([BlockHeader.parse(raw) for raw in raw_headers], now_s, any_work=True)

    @contextmanager
    def _writing(self) -> Iterator[None]:
        try:
            with self._db:
                self._db.execute("BEGIN IMMEDIATE")
                yield
        except sqlite3.Error as error:
            raise Unwritable(f"{self._file}: cannot be written ({error})") from None

    def _validate(
        self, batch: Sequence[BlockHeader], parent_height: int, now_s: int
    ) -> list[tuple[int, bytes, bytes]]:
        rows, previous_hash, height = [], batch[0].previous_block_hash, parent_height
        for header in batch:
            if header.previous_block_hash != previous_hash:
                raise ChainFault("received a header that does not connect to the previous one")
            header.assert_valid_pow(self._rules.pow_limit_bits)
            self._check_context(header, height)
            if header.time.timestamp() > now_s + _AHEAD_S:
                raise ChainFault(
                    "received a header with a timestamp in the future; check this machine's clock"
                )
            height, previous_hash = height + 1, header.hash
            self._recent[header.hash] = header
            rows.append((height, header.serialize(), header.hash))
        while len(self._recent) > _MOST_RECENT:
            del self._recent[next(iter(self._recent))]
        return rows

    def _check_context(self, header: BlockHeader, height: int) -> None:
        """Raise ChainFault if the header's difficulty or timestamp breaks consensus. `height` is its parent's."""
        if self._start is not None and height == self._start.height:
            if header.bits != self._start.next_bits:
                raise ChainFault("received a header with the wrong difficulty")
            return
        parent = self._header(header.previous_block_hash)
        if header.bits != next_bits_required(header, parent, height, self._parent, self._rules):
            raise ChainFault("received a header with the wrong difficulty")
        if header.time.timestamp() <= median_time_past(parent, height - self.first, self._parent):
            raise ChainFault("received a header whose timestamp is not after the median time past")
        assert_not_timewarp(header, parent, height, self._rules)

    def _parent(self, header: BlockHeader) -> BlockHeader:
        return self._header(header.previous_block_hash)

    def _header(self, wanted: bytes) -> BlockHeader:
        known = self._recent.get(wanted)
        if known is None:
            row = self._db.execute("SELECT raw FROM head WHERE hash = ?", (wanted,)).fetchone()
            known = BlockHeader.parse(row[0])
        return known

    # Filter headers.

    def first_without_filter(self) -> int | None:
        """Return the first height whose filter header is not stored yet, or None if there is none."""
        query = "SELECT min(height) FROM head WHERE filter IS NULL AND height >= ?"
        height = self._db.execute(query, (self.first,)).fetchone()[0]
        return None if height is None else int(height)

    def filter_header(self, height: int) -> bytes | None:
        """Return the filter header at `height` in display order, or None if it is unknown."""
        row = self._db.execute("SELECT filter FROM head WHERE height = ?", (height,)).fetchone()
        return None if row is None or row[0] is None else bytes(row[0])

    def filter_headers_match(self, first: int, heads: Sequence[bytes]) -> bool:
        """Return True if two received BIP 157 filter headers agree with the stored ones, where any are stored.

        `heads` holds the filter headers of the blocks at heights `first - 1` and `first`.
        """
        before = self.filter_header(first - 1) if first else bytes(32)
        return before in {None, heads[0]} and self.filter_header(first) in {None, heads[1]}

    def clear_filter_headers(self) -> None:
        """Delete all stored filter headers. Call this when they have turned out to be wrong."""
        with self._writing():
            self._db.execute("UPDATE head SET filter = NULL")

    def store_filter_headers(self, first: int, heads: Sequence[bytes], stop_hash: bytes) -> None:
        """Store the filter headers from height `first` to the block `stop_hash`. Raise ChainFault after a reorg."""
        with self._writing():
            if self.hash_at(first + len(heads) - 1) != stop_hash:  # by another command that shares this file
                raise ChainFault("the chain was reorganised during the sync; try again")
            rows = [(head, height) for height, head in enumerate(heads, first)]
            self._db.executemany("UPDATE head SET filter = ? WHERE height = ?", rows)

    def close(self) -> None:
        """Close the database."""
        self._db.close()
