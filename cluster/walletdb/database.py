"""The coins and transactions of one wallet, in a file of their own beside the records.

What the chain said can be read again from it; labels and payments cannot, and stand in the same file.
"""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from chain.source import Seen
from cluster.errors import StateError
from cluster.storage.datadir import DataDir
from cluster.storage.files import create_private
from cluster.walletdb.states import OnChain
from cluster.wallets.wallet import Wallet
from taproot import Coin, OutPoint, PublicWallet, WalletPath
from taproot.wallet import BRANCHES, CHANGE

_TABLES = """
CREATE TABLE IF NOT EXISTS script (script BLOB PRIMARY KEY, branch INTEGER, place INTEGER) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS block (height INTEGER PRIMARY KEY, hash BLOB) STRICT;
CREATE TABLE IF NOT EXISTS tx
    (txid BLOB PRIMARY KEY, raw BLOB, height INTEGER, at_s INTEGER, minted INTEGER, fee INTEGER) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS tx_height ON tx (height);
CREATE TABLE IF NOT EXISTS coin
    (txid BLOB, vout INTEGER, branch INTEGER, place INTEGER, sats INTEGER, PRIMARY KEY (txid, vout))
    STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS coin_place ON coin (branch, place);
CREATE TABLE IF NOT EXISTS spend
    (txid BLOB, vout INTEGER, by BLOB, PRIMARY KEY (txid, vout, by)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS spend_by ON spend (by);
"""

_VERSION = 1

_DEAD = """
CREATE TEMP VIEW dead AS WITH RECURSIVE dead (txid) AS (
    SELECT t.txid FROM tx t JOIN spend s ON s.by = t.txid
        JOIN spend o ON o.txid = s.txid AND o.vout = s.vout AND o.by <> s.by JOIN tx w ON w.txid = o.by
        WHERE t.height IS NULL AND (w.height IS NOT NULL OR w.at_s > t.at_s OR (w.at_s = t.at_s AND w.txid > t.txid))
    UNION SELECT s.by FROM spend s JOIN dead d ON s.txid = d.txid) SELECT txid FROM dead;
"""
"""Transactions that a confirmed or a newer one has replaced, and all that hangs on them."""

_LOOSE = """
CREATE TEMP VIEW loose AS WITH RECURSIVE loose (txid) AS (
    SELECT txid FROM tx WHERE height IS NULL AND (fee IS NULL
        OR EXISTS (SELECT 1 FROM spend s WHERE s.by = tx.txid AND s.txid NOT IN (SELECT txid FROM tx)))
    UNION SELECT t.txid FROM loose l JOIN spend s ON s.txid = l.txid JOIN tx t ON t.txid = s.by WHERE t.height IS NULL)
    SELECT txid FROM loose;
"""
"""What others sent and no block has (any more), and all that hangs on it: they can still take it back.

Also our own transactions whose coin is gone, such as the reward of a block that is no longer in the chain.
"""

_REMEMBERED = 2_016
"""So many blocks back a reorganisation is followed; a deeper one reads all anew."""

_MATURE = 100


@dataclass(frozen=True, slots=True)
class Held:
    """A coin that can be spent, or soon. `height` is 0 while it is in no block."""

    coin: Coin
    height: int
    confirmations: int
    minted: bool
    own: bool

    @property
    def ripe(self) -> bool:
        """Whether the network takes it now; what others sent must be in a block first."""
        return self.confirmations >= (_MATURE if self.minted else 1) or (self.own and not self.minted)


@dataclass(frozen=True, slots=True)
class Moved:
    """A transaction in the history: what it changed for this wallet, with its fee where all inputs are ours."""

    txid: bytes
    change_sats: int
    fee_sats: int | None
    height: int
    at_s: int


class WalletDb:
    """See the module. `wallet` derives the scripts that are looked for."""

    def __init__(self, file: Path, wallet: PublicWallet) -> None:
        """Open or make it; StateError when that cannot be."""
        self.file, self.wallet = file, wallet
        create_private(file)
        try:
            self._db = sqlite3.connect(file, timeout=60, isolation_level=None)
            self._db.execute("PRAGMA trusted_schema = OFF")
            self._db.execute("PRAGMA journal_mode = WAL")
            self._db.execute("PRAGMA synchronous = FULL")
            if self._one("PRAGMA user_version") > _VERSION:
                raise StateError(f"{file}: a newer version of this program wrote it; use that one")
            self.lay_out(f"{_TABLES}{_DEAD}{_LOOSE}PRAGMA user_version = {_VERSION};")
        except (OSError, sqlite3.Error) as error:
            raise StateError(f"{file}: cannot be opened ({error})") from None

    @classmethod
    @contextmanager
    def opened(cls, datadir: DataDir, wallet: Wallet) -> Iterator[WalletDb]:
        """The book of a wallet in a data directory, while the block runs."""
        book = cls(datadir.coins_file(wallet.wallet_id), wallet.public)
        try:
            yield book
        finally:
            book.close()

    def close(self) -> None:
        """Let go of the file; harmless twice."""
        self._db.close()

    def lay_out(self, tables: str) -> None:
        """Make tables that are not there yet."""
        self._db.executescript(tables)

    def rows(self, query: str, *values: object) -> list[tuple[Any, ...]]:
        """What a query finds."""
        return self._db.execute(query, values).fetchall()

    @contextmanager
    def writing(self) -> Iterator[sqlite3.Connection]:
        """All of it is on the disk afterwards, or none."""
        try:
            self._db.execute("BEGIN IMMEDIATE")
            yield self._db
            self._db.execute("COMMIT")
        except (sqlite3.Error, UnicodeEncodeError) as error:
            raise StateError(f"{self.file}: writing failed ({error})") from None
        finally:
            if self._db.in_transaction:
                self._db.execute("ROLLBACK")

    # What is looked for.

    def watched(self, branch: int) -> int:
        """How many addresses of a branch are looked for."""
        return self._one("SELECT count(*) FROM script WHERE branch = ?", branch)

    def watch(self, ends: Sequence[int]) -> None:
        """Look for the addresses of each branch below these."""
        for branch, end in enumerate(ends):
            have = self.watched(branch)
            if have < end:
                with self.writing() as db:
                    self._store_scripts(db, branch, range(have, end))

    def _store_scripts(self, db: sqlite3.Connection, branch: int, indexes: range) -> None:
        rows = ((self.wallet.script(WalletPath(branch, index)), branch, index) for index in indexes)
        db.executemany("INSERT OR IGNORE INTO script VALUES (?, ?, ?)", rows)

    def _repair_scripts(self, db: sqlite3.Connection) -> None:
        """Derive all stored scripts again, after one of them turned out to be wrong."""
        counts = {branch: self.watched(branch) for branch in BRANCHES}
        db.execute("DELETE FROM script")
        for branch, count in counts.items():
            self._store_scripts(db, branch, range(count))

    def _find_outputs(self, db: sqlite3.Connection, seen: Seen) -> dict[int, WalletPath]:
        """Return the path of each output that is ours, by the stored scripts and confirmed by deriving it."""
        query = "SELECT branch, place FROM script WHERE script = ?"
        paths = {
            vout: WalletPath(*row)
            for vout, (script, _) in enumerate(seen.pays)
            if (row := db.execute(query, (script,)).fetchone())
        }
        with suppress(ValueError, TypeError):  # a stored path that is no path
            if all(self.wallet.script(path) == seen.pays[vout][0] for vout, path in paths.items()):
                return paths
        self._repair_scripts(db)
        return self._find_outputs(db, seen)

    def scripts(self) -> list[bytes]:
        """All that is looked for."""
        return [script for (script,) in self._db.execute("SELECT script FROM script")]

    def prepare_payment(self, next_change: int) -> None:
        """Give the wallet the stored scripts, so that it need not derive its whole gap to tell a payee from its own.

        The script of the next change address is checked first: if it were wrong, the change would go unnoticed.
        """
        rows = self._db.execute("SELECT branch, place, script FROM script")
        stored = {(branch, index): script for branch, index, script in rows}
        change = self.wallet.script(WalletPath(CHANGE, next_change))
        if stored.get((CHANGE, next_change), change) == change:
            self.wallet.use_cached_scripts(stored)
        else:
            with self.writing() as db:
                self._repair_scripts(db)

    def next_place(self, branch: int) -> int:
        """After the last address that was ever paid."""
        return self._one("SELECT coalesce(max(place) + 1, 0) FROM coin WHERE branch = ?", branch)

    # What the chain says.

    @property
    def height(self) -> int:
        """Up to which block all is known; -1 when nothing is."""
        return self._one("SELECT coalesce(max(height), -1) FROM block")

    @property
    def first_height(self) -> int:
        """The block of its first transaction; 0 when it has none."""
        return self._one("SELECT coalesce(min(height), 0) FROM tx")

    def hash_at(self, height: int) -> bytes:
        """The hash of a block that was read; empty where none is remembered."""
        row = self._db.execute("SELECT hash FROM block WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0])

    def forget_above(self, height: int) -> None:
        """A reorganisation took these blocks back: what they held waits again, and what they minted is gone."""
        with self.writing() as db:
            gone = db.execute("SELECT txid FROM tx WHERE height > ? AND minted", (height,)).fetchall()
            _drop(db, [txid for (txid,) in gone])
            db.execute("UPDATE tx SET height = NULL WHERE height > ?", (height,))
            db.execute("DELETE FROM block WHERE height > ?", (height,))

    def have_read(self, hashes: Sequence[tuple[int, bytes]]) -> None:
        """All blocks up to the last of these were looked at."""
        with self.writing() as db:
            db.executemany("INSERT OR REPLACE INTO block VALUES (?, ?)", hashes[-_REMEMBERED:])
            db.execute("DELETE FROM block WHERE height <= ?", (hashes[-1][0] - _REMEMBERED,))

    def take(self, seen: Iterable[Seen], height: int | None = None, at_s: int | None = None) -> int:
        """Keep the transactions that touch this wallet; how many did."""
        taken = 0
        with self.writing() as db:
            for one in seen:
                taken += self._take(db, one, height, int(time.time()) if at_s is None else at_s)
        return taken

    def _take(self, db: sqlite3.Connection, seen: Seen, height: int | None, at_s: int) -> bool:
        got = [
            (seen.txid, vout, path.branch, path.index, seen.pays[vout][1])
            for vout, path in self._find_outputs(db, seen).items()
        ]
        gave = [
            (point.txid, point.vout, row[0])
            for point in seen.spends
            if (
                row := db.execute(
                    "SELECT sats FROM coin WHERE txid = ? AND vout = ?", (point.txid, point.vout)
                ).fetchone()
            )
        ]
        if not got and not gave:
            return False
        db.executemany("INSERT OR IGNORE INTO coin VALUES (?, ?, ?, ?, ?)", got)
        db.executemany(
            "INSERT OR IGNORE INTO spend VALUES (?, ?, ?)", [(*one[:2], seen.txid) for one in gave]
        )
        if height is None:  # it takes the place of its rivals, whatever this clock says
            at_s = max(at_s, self._after_rivals(seen.txid))
        is_own = len(gave) == len(seen.spends)
        fee = sum(one[2] for one in gave) - sum(sats for _, sats in seen.pays) if is_own else None
        db.execute(
            "INSERT INTO tx VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (txid) DO UPDATE"
            " SET height = coalesce(excluded.height, height), fee = coalesce(excluded.fee, fee)",
            (seen.txid, seen.raw, height, at_s, int(seen.minted), fee),
        )
        return True

    def _after_rivals(self, txid: bytes) -> int:
        """A second later than all that spend the same coins."""
        return self._one(
            "SELECT coalesce(max(t.at_s) + 1, 0) FROM spend s JOIN spend o USING (txid, vout)"
            " JOIN tx t ON t.txid = o.by WHERE s.by = ? AND o.by <> s.by",
            txid,
        )

    def drop(self, txid: bytes) -> None:
        """The network never took this transaction."""
        with self.writing() as db:
            _drop(db, [txid])

    # What a person asks.

    def coins(self) -> list[Held]:
        """Every coin that nothing has spent, the oldest first."""
        tip = self.height
        rows = self._db.execute(
            "SELECT c.txid, c.vout, c.branch, c.place, c.sats, coalesce(t.height, 0), t.minted,"
            " t.height IS NULL AND t.txid NOT IN loose"
            " FROM coin c JOIN tx t USING (txid) WHERE c.txid NOT IN dead AND NOT EXISTS"
            " (SELECT 1 FROM spend s WHERE s.txid = c.txid AND s.vout = c.vout AND s.by NOT IN dead)"
            " ORDER BY t.height IS NULL, t.height, c.txid, c.vout"
        )
        return [
            Held(
                Coin(OutPoint(txid, vout), sats, WalletPath(branch, place)),
                height,
                max(0, tip - height + 1) if height else 0,
                bool(minted),
                bool(own),
            )
            for txid, vout, branch, place, sats, height, minted, own in rows
        ]

    def totals(self) -> tuple[int, int]:
        """What can be spent now, and what waits for the chain; the same coins, counted where they lie."""
        [(ready, held)] = self.rows(
            "SELECT coalesce(sum(CASE WHEN CASE WHEN t.height IS NULL THEN NOT t.minted AND t.txid NOT IN loose"
            "  ELSE t.height <= ? - CASE WHEN t.minted THEN ? ELSE 0 END END THEN c.sats END), 0),"
            " coalesce(sum(c.sats), 0)"
            " FROM coin c JOIN tx t USING (txid) WHERE c.txid NOT IN dead AND NOT EXISTS"
            " (SELECT 1 FROM spend s WHERE s.txid = c.txid AND s.vout = c.vout AND s.by NOT IN dead)",
            *(self.height, _MATURE - 1),
        )
        return ready, held - ready

    def history(self) -> list[Moved]:
        """Every transaction that stands, the oldest first, those in no block last."""
        rows = self._db.execute(
            "SELECT t.txid, coalesce(t.height, 0), t.at_s,"
            " (SELECT coalesce(sum(sats), 0) FROM coin WHERE txid = t.txid),"
            " (SELECT coalesce(sum(c.sats), 0) FROM spend s JOIN coin c ON c.txid = s.txid AND c.vout = s.vout"
            "  WHERE s.by = t.txid), t.fee"
            " FROM tx t WHERE t.txid NOT IN dead ORDER BY t.height IS NULL, t.height, t.at_s, t.txid"
        )
        return [Moved(txid, got - gave, fee, height, at_s) for txid, height, at_s, got, gave, fee in rows]

    def raw(self, txid: bytes) -> bytes | None:
        """A transaction of this wallet, whole; None when it is none."""
        row = self._db.execute("SELECT raw FROM tx WHERE txid = ?", (txid,)).fetchone()
        return None if row is None else bytes(row[0])

    def coin(self, point: OutPoint) -> Coin | None:
        """A coin that this wallet has or had."""
        query = "SELECT sats, branch, place FROM coin WHERE txid = ? AND vout = ?"
        row = self._db.execute(query, (point.txid, point.vout)).fetchone()
        return None if row is None else Coin(point, row[0], WalletPath(row[1], row[2]))

    def own_change(self, txid: bytes) -> set[int]:
        """Which outputs of a transaction are the wallet's own change."""
        return {vout for (vout,) in self.rows("SELECT vout FROM coin WHERE txid = ? AND branch = 1", txid)}

    def own_outputs(self, txid: bytes) -> set[int]:
        """Which outputs of a transaction are the wallet's own."""
        return {vout for (vout,) in self.rows("SELECT vout FROM coin WHERE txid = ?", txid)}

    def spenders_above(self, height: int) -> list[bytes]:
        """The transactions in later blocks that spend coins of this wallet."""
        query = (
            "SELECT txid FROM tx WHERE height > ? AND EXISTS (SELECT 1 FROM spend WHERE by = tx.txid)"
            " ORDER BY height, txid"
        )
        return [txid for (txid,) in self.rows(query, height)]

    def hanging_on(self, txid: bytes) -> set[bytes]:
        """This transaction, and all that are there only if it is."""
        query = (
            "WITH RECURSIVE after (txid) AS (SELECT ? UNION SELECT s.by FROM spend s JOIN after a ON s.txid = a.txid)"
            " SELECT txid FROM after"
        )
        return {found for (found,) in self.rows(query, txid)}

    def spenders(self, points: Iterable[OutPoint]) -> dict[bytes, bool]:
        """The standing transactions that spend one of these coins, and whether they are in a block."""
        query = (
            "SELECT t.txid, t.height IS NOT NULL FROM spend s JOIN tx t ON t.txid = s.by"
            " WHERE s.txid = ? AND s.vout = ? AND t.txid NOT IN dead"
        )
        return {txid: bool(mined) for one in points for txid, mined in self.rows(query, one.txid, one.vout)}

    def state(self, txid: bytes) -> OnChain:
        """How a transaction stands."""
        row = self._db.execute("SELECT height FROM tx WHERE txid = ?", (txid,)).fetchone()
        if row is None:
            return OnChain.UNKNOWN
        if row[0] is not None:
            return OnChain.CONFIRMED
        dead = self._db.execute("SELECT 1 FROM dead WHERE txid = ?", (txid,)).fetchone()
        return OnChain.WAITING if dead is None else OnChain.REPLACED

    def _one(self, query: str, *values: object) -> int:
        return int(self._db.execute(query, values).fetchone()[0])


def _drop(db: sqlite3.Connection, txids: Sequence[bytes]) -> None:
    rows = [(txid,) for txid in txids]
    db.executemany("DELETE FROM tx WHERE txid = ?", rows)
    db.executemany("DELETE FROM coin WHERE txid = ?", rows)
    db.executemany("DELETE FROM spend WHERE by = ?", rows)
