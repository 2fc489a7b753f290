"""The chain of headers on this disk: each with its proof of work, and the filter header that goes with it.

It begins where no wallet of this program can be older. What comes before is not asked for.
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

from chain.source import ChainFault, Tip
from taproot import Network

_TABLES = """
CREATE TABLE IF NOT EXISTS head (height INTEGER PRIMARY KEY, raw BLOB, hash BLOB, filter BLOB) STRICT;
CREATE INDEX IF NOT EXISTS by_hash ON head (hash);
CREATE INDEX IF NOT EXISTS unfiltered ON head (height) WHERE filter IS NULL;
"""

_MOST_RECENT = 5_000
_AHEAD_S = 2 * 3_600
"""So far ahead of this clock a block may be dated, as Bitcoin Core has it."""


@dataclass(frozen=True, slots=True)
class Start:
    """The last block of a difficulty period, and the compact target of the block right after it."""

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
"""Elsewhere the genesis block is near enough."""


def _work(headers: Iterable[bytes]) -> int:
    return sum(block_work(BlockHeader.parse(raw).bits) for raw in headers)


def _tip(row: tuple[int, bytes, bytes]) -> Tip:
    height, raw, block_hash = row
    return Tip(height, block_hash, int.from_bytes(raw[68:72], "little"))


class Headers:
    """Headers by height, the best chain only; a fork wins with more work."""

    def __init__(self, file: Path, network: Network) -> None:
        self._rules, self._start = NETWORKS[network.value].consensus, _STARTS.get(network)
        self._file, self._db = file, sqlite3.connect(file, timeout=60, isolation_level=None)
        self._db.execute("PRAGMA journal_mode = WAL")
        self._db.executescript(_TABLES)
        self._recent: dict[bytes, BlockHeader] = {}
        if self._db.execute("SELECT 1 FROM head").fetchone() is None:
            first = genesis_block(network.value).header
            row = (0, first.serialize(), first.hash) if self._start is None else self._bare(self._start)
            self._db.execute("INSERT OR IGNORE INTO head VALUES (?, ?, ?, NULL)", row)

    @staticmethod
    def _bare(start: Start) -> tuple[int, bytes, bytes]:
        return start.height, b"", start.hash

    @property
    def first(self) -> int:
        """The first height whose header is here."""
        return 0 if self._start is None else self._start.height + 1

    @property
    def height(self) -> int:
        """That of the tip."""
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
        """The hash at a height; empty where none is known."""
        row = self._db.execute("SELECT hash FROM head WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0])

    def time_at(self, height: int) -> int:
        """When the block at this height was made, by its own word (seconds)."""
        row = self._db.execute("SELECT raw FROM head WHERE height = ?", (height,)).fetchone()
        return int.from_bytes(row[0][68:72], "little")

    def merkle_root_at(self, height: int) -> bytes:
        """What the transactions of this block are proven by, in internal order; empty where it is not known."""
        row = self._db.execute("SELECT raw FROM head WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0][36:68])

    def height_at(self, time_s: int) -> int:
        """The first height that may be younger than this; block times go back by two hours at most."""
        low, high = self.first, self.height
        while low < high:
            middle = (low + high) // 2
            if self.time_at(middle) < time_s - _AHEAD_S:
                low = middle + 1
            else:
                high = middle
        return low

    def locator(self, depth: int) -> list[bytes]:
        """Return a block locator that starts this many blocks below the tip."""
        found, height, step = [], self.height - depth, 1
        bottom = 0 if self._start is None else self._start.height
        while height > bottom:
            found.append(self.hash_at(height))
            height -= step
            step *= 2 if len(found) > 10 else 1
        return [*found, self.hash_at(bottom)]

    def connect(self, batch: Sequence[BlockHeader], now_s: int) -> bool:
        """Take headers that follow on one of ours; whether the best chain has them now.

        Commands share this file, so another may have brought them meanwhile. ChainFault when they break a rule.
        """
        with self._writing():
            parent = self.height_of(batch[0].previous_block_hash)
            if parent is None:
                raise ChainFault("headers that follow on nothing known")
            rows = self._checked(batch, parent, now_s)
            new = list(dropwhile(lambda row: self.hash_at(row[0]) == row[2], rows))
            if not new:
                return True
            held = self._db.execute("SELECT raw FROM head WHERE height >= ?", new[0][:1]).fetchall()
            if held and _work(row[1] for row in new) <= _work(row[0] for row in held):
                return False
            self._db.execute("DELETE FROM head WHERE height >= ?", new[0][:1])
            self._db.executemany("INSERT INTO head VALUES (?, ?, ?, NULL)", new)
        return True

    @contextmanager
    def _writing(self) -> Iterator[None]:
        try:
            with self._db:
                self._db.execute("BEGIN IMMEDIATE")
                yield
        except sqlite3.Error as error:
            raise ChainFault(f"{self._file}: cannot be written ({error})") from None

    def _checked(
        self, batch: Sequence[BlockHeader], above: int, now_s: int
    ) -> list[tuple[int, bytes, bytes]]:
        rows, before, height = [], batch[0].previous_block_hash, above
        for one in batch:
            if one.previous_block_hash != before:
                raise ChainFault("a header that does not follow on the one before")
            one.assert_valid_pow(self._rules.pow_limit_bits)
            self._check_place(one, height)
            if one.time.timestamp() > now_s + _AHEAD_S:
                raise ChainFault("a header of the future: is this clock right?")
            height, before = height + 1, one.hash
            self._recent[one.hash] = one
            rows.append((height, one.serialize(), one.hash))
        while len(self._recent) > _MOST_RECENT:
            del self._recent[next(iter(self._recent))]
        return rows

    def _check_place(self, one: BlockHeader, height: int) -> None:
        """Whether difficulty and time are what they must be on a parent at this height."""
        if self._start is not None and height == self._start.height:
            if one.bits != self._start.next_bits:
                raise ChainFault("a header with another difficulty")
            return
        parent = self._header(one.previous_block_hash)
        if one.bits != next_bits_required(one, parent, height, self._parent, self._rules):
            raise ChainFault("a header with another difficulty")
        if one.time.timestamp() <= median_time_past(parent, height - self.first, self._parent):
            raise ChainFault("a header that is older than those before it")
        assert_not_timewarp(one, parent, height, self._rules)

    def _parent(self, header: BlockHeader) -> BlockHeader:
        return self._header(header.previous_block_hash)

    def _header(self, wanted: bytes) -> BlockHeader:
        known = self._recent.get(wanted)
        if known is None:
            row = self._db.execute("SELECT raw FROM head WHERE hash = ?", (wanted,)).fetchone()
            known = BlockHeader.parse(row[0])
        return known

    # Filter headers.

    def without_filter(self) -> int | None:
        """The first height whose filter header is not known yet."""
        query = "SELECT min(height) FROM head WHERE filter IS NULL AND height >= ?"
        found = self._db.execute(query, (self.first,)).fetchone()[0]
        return None if found is None else int(found)

    def filter_head(self, height: int) -> bytes | None:
        """The filter header at a height (as it is shown); None where it is not known."""
        row = self._db.execute("SELECT filter FROM head WHERE height = ?", (height,)).fetchone()
        return None if row is None or row[0] is None else bytes(row[0])

    def fits(self, first: int, heads: Sequence[bytes]) -> bool:
        """Whether these filter headers, the first of them before this height, are those that are known here."""
        before = self.filter_head(first - 1) if first else bytes(32)
        return before in {None, heads[0]} and self.filter_head(first) in {None, heads[1]}

    def forget_filter_heads(self) -> None:
        """They were wrong."""
        with self._writing():
            self._db.execute("UPDATE head SET filter = NULL")

    def keep_filter_heads(self, first: int, heads: Sequence[bytes], stop_hash: bytes) -> None:
        """Store filter headers from this height up to the block `stop_hash`, unless that block was replaced."""
        with self._writing():
            if self.hash_at(first + len(heads) - 1) != stop_hash:  # by another command that shares this file
                raise ChainFault("the chain was reorganised during the sync; try again")
            rows = [(head, height) for height, head in enumerate(heads, first)]
            self._db.executemany("UPDATE head SET filter = ? WHERE height = ?", rows)

    def close(self) -> None:
        """Let go of the file."""
        self._db.close()
