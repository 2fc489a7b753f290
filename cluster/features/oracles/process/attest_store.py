"""An oracle's database: the hash of each block's spend filter, and the filter headers of the best chain.

Every row has a checksum, because a signature of a damaged row would be evidence that the oracle lies. Everything
here can be computed again from the blocks. Hashes are in internal byte order.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from hashlib import sha256
from pathlib import Path

from cluster.errors import StateError
from cluster.io.walletdb.sqlite_file import SqliteFile
from cluster.protocol.oracles.attestations import Attestation

_TABLES = """
CREATE TABLE IF NOT EXISTS filter (
    block_hash BLOB PRIMARY KEY, filter_hash BLOB NOT NULL, checksum BLOB NOT NULL
) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS block (
    height INTEGER PRIMARY KEY,
    block_hash BLOB NOT NULL, filter_hash BLOB NOT NULL, previous_header BLOB NOT NULL, checksum BLOB NOT NULL
) STRICT;
"""

_DAMAGE = frozenset({sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_ERROR})


@contextmanager
def opened_store(file: Path) -> Iterator[AttestStore]:
    """Open or create the database for one thread. Raise StateError if it is damaged or cannot be used."""
    try:
        with closing(SqliteFile(file)) as database:
            database.lay_out(_TABLES)
            yield AttestStore(database)
    except sqlite3.Error as error:
        if getattr(error, "sqlite_errorcode", sqlite3.SQLITE_ERROR) & 0xFF in _DAMAGE:
            raise _damaged(file, str(error)) from None
        raise StateError(f"{file}: {error}") from None


class AttestStore:
    """The attested blocks, which have consecutive heights, and the filter hash of every block ever attested."""

    def __init__(self, database: SqliteFile) -> None:
        self._database = database

    def heights(self) -> range:
        """Return the heights of the attested blocks."""
        [(first, last)] = self._database.rows(
            "SELECT (SELECT min(height) FROM block), (SELECT max(height) FROM block)"
        )
        return range(0) if first is None else range(first, last + 1)

    def blocks(self, heights: range) -> list[Attestation]:
        """Return those of the blocks at `heights` that are stored, each with time zero."""
        with self._database.reading():
            stored = self.heights()
            wanted = range(max(heights.start, stored.start), min(heights.stop, stored.stop))
            rows = self._database.rows(
                "SELECT * FROM block WHERE height >= ? AND height < ? ORDER BY height",
                wanted.start,
                wanted.stop,
            )
        if len(rows) != len(wanted) or any(_checksum(*row[:-1]) != row[-1] for row in rows):
            raise _damaged(self._database.file, f"a block from {wanted.start} on is missing or altered")
        return [
            Attestation(block_hash, height, filter_hash, previous_header, 0)
            for height, block_hash, filter_hash, previous_header, _ in rows
        ]

    def block(self, height: int) -> Attestation | None:
        """Return the block at `height`, or None if it is not stored."""
        return next(iter(self.blocks(range(height, height + 1))), None)

    def filter_hash(self, block_hash: bytes) -> bytes | None:
        """Return the filter hash that was ever stored for a block, even one that has left the best chain."""
        rows = self._database.rows("SELECT * FROM filter WHERE block_hash = ?", block_hash)
        if rows and _checksum(*rows[0][:-1]) != rows[0][-1]:
            raise _damaged(self._database.file, f"the filter of block {block_hash[::-1].hex()} is altered")
        return bytes(rows[0][1]) if rows else None

    def append(self, blocks: Sequence[Attestation]) -> None:
        """Store the next blocks durably."""
        with self._database.writing() as writer:
            for block in blocks:
                pair = block.block_hash, block.filter_hash
                row = block.height, *pair, block.previous_header
                writer.execute("INSERT OR IGNORE INTO filter VALUES (?, ?, ?)", (*pair, _checksum(*pair)))
                writer.execute("INSERT INTO block VALUES (?, ?, ?, ?, ?)", (*row, _checksum(*row)))

    def undo(self, height: int) -> None:
        """Remove the blocks from `height` on. Their filter hashes stay."""
        with self._database.writing() as writer:
            writer.execute("DELETE FROM block WHERE height >= ?", (height,))


def _checksum(*values: object) -> bytes:
    return sha256(
        b"/".join(value if isinstance(value, bytes) else str(value).encode() for value in values)
    ).digest()[:8]


def _damaged(file: Path, what: str) -> StateError:
    return StateError(
        f"{file}: the database is damaged ({what}); delete the file, and the oracle reads the blocks again",
        code="oracle-damaged",
    )
