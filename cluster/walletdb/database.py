"""One wallet's UTXOs and transactions, in an SQLite file separate from the record log.

Chain data can be rebuilt by a rescan. Labels and payments, which share the file, cannot.
"""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from chain.source import ChainTx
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
"""A view of the transactions replaced by a confirmed or newer one, and their descendants."""

_LOOSE = """
CREATE TEMP VIEW loose AS WITH RECURSIVE loose (txid) AS (
    SELECT txid FROM tx WHERE height IS NULL AND (fee IS NULL
        OR EXISTS (SELECT 1 FROM spend s WHERE s.by = tx.txid AND s.txid NOT IN (SELECT txid FROM tx)))
    UNION SELECT t.txid FROM loose l JOIN spend s ON s.txid = l.txid JOIN tx t ON t.txid = s.by WHERE t.height IS NULL)
    SELECT txid FROM loose;
"""
"""A view of the unconfirmed transactions that others could still double-spend, and their descendants.

It includes our own transactions whose input is gone, such as a coinbase output lost in a reorg.
"""

_MAX_REORG_DEPTH = 2_016
"""The number of recent block hashes stored for reorg detection. A deeper reorg triggers a full rescan."""

_COINBASE_MATURITY = 100


@dataclass(frozen=True, slots=True)
class Utxo:
    """A UTXO of the wallet. `height` is 0 while it is unconfirmed, and `minted` marks a coinbase output."""

    coin: Coin
    height: int
    confirmations: int
    minted: bool
    own: bool

    @property
    def ripe(self) -> bool:
        """True if the UTXO is spendable now: a mature coinbase, a confirmed output, or our own unconfirmed output."""
        return self.confirmations >= (_COINBASE_MATURITY if self.minted else 1) or (
            self.own and not self.minted
        )


@dataclass(frozen=True, slots=True)
class HistoryEntry:
    """A history row. `change_sats` is the net change in balance. `fee_sats` is None unless all inputs are ours."""

    txid: bytes
    change_sats: int
    fee_sats: int | None
    height: int
    at_s: int


class WalletDb:
    """The database of one wallet's scripts, UTXOs and transactions. `wallet` derives the scripts to watch."""

    def __init__(self, file: Path, wallet: PublicWallet) -> None:
        """Open or create the database. Raise StateError on failure."""
        self.file, self.wallet = file, wallet
        create_private(file)
        try:
            self._db = sqlite3.connect(file, timeout=60, isolation_level=None)
            self._db.execute("PRAGMA trusted_schema = OFF")
            self._db.execute("PRAGMA journal_mode = WAL")
            self._db.execute("PRAGMA synchronous = FULL")
            if self._scalar("PRAGMA user_version") > _VERSION:
                raise StateError(
                    f"{file} was written by a newer version of Assent; use that version", code="newer-version"
                )
            self.lay_out(f"{_TABLES}{_DEAD}{_LOOSE}PRAGMA user_version = {_VERSION};")
        except (OSError, sqlite3.Error) as error:
            raise StateError(f"{file}: cannot be opened ({error})") from None

    @classmethod
    @contextmanager
    def opened(cls, datadir: DataDir, wallet: Wallet) -> Iterator[WalletDb]:
        """Open a wallet's database in a data directory for the duration of a `with` block."""
        database = cls(datadir.coins_file(wallet.wallet_id), wallet.public)
        try:
            yield database
        finally:
            database.close()

    def close(self) -> None:
        """Close the database. Closing twice is harmless."""
        self._db.close()

    def lay_out(self, tables: str) -> None:
        """Run an SQL script that creates any missing tables."""
        self._db.executescript(tables)

    def rows(self, query: str, *values: object) -> list[tuple[Any, ...]]:
        """Run a query and return all its rows."""
        return self._db.execute(query, values).fetchall()

    @contextmanager
    def writing(self) -> Iterator[sqlite3.Connection]:
        """Run a `with` block as one atomic, durable database transaction."""
        try:
            self._db.execute("BEGIN IMMEDIATE")
            yield self._db
            self._db.execute("COMMIT")
        except (sqlite3.Error, UnicodeEncodeError) as error:
            raise StateError(f"{self.file}: writing failed ({error})") from None
        finally:
            if self._db.in_transaction:
                self._db.execute("ROLLBACK")

    # Watched scripts.

    def watched(self, branch: int) -> int:
        """Return the number of watched addresses on a branch."""
        return self._scalar("SELECT count(*) FROM script WHERE branch = ?", branch)

    def watch(self, ends: Sequence[int]) -> None:
        """Start watching the first `ends[0]` receive addresses and the first `ends[1]` change addresses."""
        for branch, end in enumerate(ends):
            have = self.watched(branch)
            if have < end:
                with self.writing() as db:
                    self._store_scripts(db, branch, range(have, end))

    def _store_scripts(self, db: sqlite3.Connection, branch: int, indexes: range) -> None:
        rows = ((self.wallet.script(WalletPath(branch, index)), branch, index) for index in indexes)
        db.executemany("INSERT OR IGNORE INTO script VALUES (?, ?, ?)", rows)

    def _repair_scripts(self, db: sqlite3.Connection) -> None:
        """Derive and store all watched scripts again. Call this when a stored script has turned out to be wrong."""
        counts = {branch: self.watched(branch) for branch in BRANCHES}
        db.execute("DELETE FROM script")
        for branch, count in counts.items():
            self._store_scripts(db, branch, range(count))

    def _find_outputs(self, db: sqlite3.Connection, seen: ChainTx) -> dict[int, WalletPath]:
        """Return the derivation path of each output that pays this wallet, by output index.

        Outputs are looked up in the stored scripts, and each match is verified by deriving its script again.
        """
        query = "SELECT branch, place FROM script WHERE script = ?"
        paths = {
            vout: WalletPath(*row)
            for vout, (script, _) in enumerate(seen.pays)
            if (row := db.execute(query, (script,)).fetchone())
        }
        with suppress(ValueError, TypeError):  # the stored path is corrupt
            if all(self.wallet.script(path) == seen.pays[vout][0] for vout, path in paths.items()):
                return paths
        self._repair_scripts(db)
        return self._find_outputs(db, seen)

    def scripts(self) -> list[bytes]:
        """Return all watched scripts."""
        return [script for (script,) in self._db.execute("SELECT script FROM script")]

    def prepare_payment(self, next_change: int) -> None:
        """Speed up building a payment by loading the stored output scripts into the wallet's derivation cache.

        If the stored script at change index `next_change` is wrong, rebuild all stored scripts instead.
        """
        rows = self._db.execute("SELECT branch, place, script FROM script")
        stored = {(branch, index): script for branch, index, script in rows}
        change = self.wallet.script(WalletPath(CHANGE, next_change))
        if stored.get((CHANGE, next_change), change) == change:
            self.wallet.use_cached_scripts(stored)
        else:
            with self.writing() as db:
                self._repair_scripts(db)

    def next_index(self, branch: int) -> int:
        """Return the index after the last address on the branch that ever received funds."""
        return self._scalar("SELECT coalesce(max(place) + 1, 0) FROM coin WHERE branch = ?", branch)

    def next_confirmed_index(self, branch: int) -> int:
        """Return the index after the last address on the branch that received funds in a block."""
        return self._scalar(
            "SELECT coalesce((SELECT c.place + 1 FROM coin c JOIN tx t USING (txid)"
            " WHERE c.branch = ? AND t.height IS NOT NULL ORDER BY c.place DESC LIMIT 1), 0)",
            branch,
        )

    # Chain updates.

    @property
    def height(self) -> int:
        """The height up to which blocks were scanned, or -1 if none were."""
        return self._scalar("SELECT coalesce(max(height), -1) FROM block")

    @property
    def first_height(self) -> int:
        """The height of the wallet's first confirmed transaction, or 0 if it has none."""
        return self._scalar("SELECT coalesce(min(height), 0) FROM tx")

    def hash_at(self, height: int) -> bytes:
        """Return the stored hash of a scanned block, or b"" if it is not stored."""
        row = self._db.execute("SELECT hash FROM block WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0])

    def rewind_to(self, height: int) -> None:
        """Undo the blocks above `height`: their transactions become unconfirmed, and their coinbases are deleted."""
        with self.writing() as db:
            gone = db.execute("SELECT txid FROM tx WHERE height > ? AND minted", (height,)).fetchall()
            _drop(db, [txid for (txid,) in gone])
            db.execute("UPDATE tx SET height = NULL WHERE height > ?", (height,))
            db.execute("DELETE FROM block WHERE height > ?", (height,))

    def mark_scanned(self, hashes: Sequence[tuple[int, bytes]]) -> None:
        """Record that the scan has reached the last of `hashes`. These (height, hash) pairs later reveal a reorg."""
        with self.writing() as db:
            db.executemany("INSERT OR REPLACE INTO block VALUES (?, ?)", hashes[-_MAX_REORG_DEPTH:])
            db.execute("DELETE FROM block WHERE height <= ?", (hashes[-1][0] - _MAX_REORG_DEPTH,))

    def take(self, seen: Iterable[ChainTx], height: int | None = None, at_s: int | None = None) -> int:
        """Store the transactions that involve this wallet, and return their number."""
        stored = 0
        with self.writing() as db:
            for transaction in seen:
                stored += self._store_transaction(
                    db, transaction, height, int(time.time()) if at_s is None else at_s
                )
        return stored

    def _store_transaction(
        self, db: sqlite3.Connection, seen: ChainTx, height: int | None, at_s: int
    ) -> bool:
        received = [
            (seen.txid, vout, path.branch, path.index, seen.pays[vout][1])
            for vout, path in self._find_outputs(db, seen).items()
        ]
        spent = [
            (point.txid, point.vout, row[0])
            for point in seen.spends
            if (
                row := db.execute(
                    "SELECT sats FROM coin WHERE txid = ? AND vout = ?", (point.txid, point.vout)
                ).fetchone()
            )
        ]
        if not received and not spent:
            return False
        db.executemany("INSERT OR IGNORE INTO coin VALUES (?, ?, ?, ?, ?)", received)
        db.executemany(
            "INSERT OR IGNORE INTO spend VALUES (?, ?, ?)", [(*prevout[:2], seen.txid) for prevout in spent]
        )
        if height is None:  # order it after conflicting transactions, even if the clock went back
            at_s = max(at_s, self._after_conflicts(seen.txid))
        is_own = len(spent) == len(seen.spends)
        fee = sum(prevout[2] for prevout in spent) - sum(sats for _, sats in seen.pays) if is_own else None
        db.execute(
            "INSERT INTO tx VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (txid) DO UPDATE"
            " SET height = coalesce(excluded.height, height), fee = coalesce(excluded.fee, fee)",
            (seen.txid, seen.raw, height, at_s, int(seen.minted), fee),
        )
        return True

    def _after_conflicts(self, txid: bytes) -> int:
        """Return the first Unix time at which `txid` is newer than all conflicting transactions (0 if none)."""
        return self._scalar(
            "SELECT coalesce(max(t.at_s) + 1, 0) FROM spend s JOIN spend o USING (txid, vout)"
            " JOIN tx t ON t.txid = o.by WHERE s.by = ? AND o.by <> s.by",
            txid,
        )

    def drop(self, txid: bytes) -> None:
        """Delete a transaction that the network never accepted."""
        with self.writing() as db:
            _drop(db, [txid])

    # Queries.

    def coins(self) -> list[Utxo]:
        """Return all UTXOs, oldest first."""
        tip = self.height
        rows = self._db.execute(
            "SELECT c.txid, c.vout, c.branch, c.place, c.sats, coalesce(t.height, 0), t.minted,"
            " t.height IS NULL AND t.txid NOT IN loose"
            " FROM coin c JOIN tx t USING (txid) WHERE c.txid NOT IN dead AND NOT EXISTS"
            " (SELECT 1 FROM spend s WHERE s.txid = c.txid AND s.vout = c.vout AND s.by NOT IN dead)"
            " ORDER BY t.height IS NULL, t.height, c.txid, c.vout"
        )
        return [
            Utxo(
                Coin(OutPoint(txid, vout), sats, WalletPath(branch, index)),
                height,
                max(0, tip - height + 1) if height else 0,
                bool(minted),
                bool(own),
            )
            for txid, vout, branch, index, sats, height, minted, own in rows
        ]

    def totals(self) -> tuple[int, int]:
        """Return (spendable, pending) balances in satoshis. Pending coins are unconfirmed or immature."""
        [(ready, held)] = self.rows(
            "SELECT coalesce(sum(CASE WHEN CASE WHEN t.height IS NULL THEN NOT t.minted AND t.txid NOT IN loose"
            "  ELSE t.height <= ? - CASE WHEN t.minted THEN ? ELSE 0 END END THEN c.sats END), 0),"
            " coalesce(sum(c.sats), 0)"
            " FROM coin c JOIN tx t USING (txid) WHERE c.txid NOT IN dead AND NOT EXISTS"
            " (SELECT 1 FROM spend s WHERE s.txid = c.txid AND s.vout = c.vout AND s.by NOT IN dead)",
            *(self.height, _COINBASE_MATURITY - 1),
        )
        return ready, held - ready

    def history(self) -> list[HistoryEntry]:
        """Return all transactions that were not replaced, oldest first and unconfirmed last."""
        rows = self._db.execute(
            "SELECT t.txid, coalesce(t.height, 0), t.at_s,"
            " (SELECT coalesce(sum(sats), 0) FROM coin WHERE txid = t.txid),"
            " (SELECT coalesce(sum(c.sats), 0) FROM spend s JOIN coin c ON c.txid = s.txid AND c.vout = s.vout"
            "  WHERE s.by = t.txid), t.fee"
            " FROM tx t WHERE t.txid NOT IN dead ORDER BY t.height IS NULL, t.height, t.at_s, t.txid"
        )
        return [
            HistoryEntry(txid, received - spent, fee, height, at_s)
            for txid, height, at_s, received, spent, fee in rows
        ]

    def raw(self, txid: bytes) -> bytes | None:
        """Return a serialised wallet transaction, or None if the txid is unknown."""
        row = self._db.execute("SELECT raw FROM tx WHERE txid = ?", (txid,)).fetchone()
        return None if row is None else bytes(row[0])

    def coin(self, point: OutPoint) -> Coin | None:
        """Return the wallet's coin at this outpoint, spent or not, or None."""
        query = "SELECT sats, branch, place FROM coin WHERE txid = ? AND vout = ?"
        row = self._db.execute(query, (point.txid, point.vout)).fetchone()
        return None if row is None else Coin(point, row[0], WalletPath(row[1], row[2]))

    def own_change(self, txid: bytes) -> set[int]:
        """Return the indexes of a transaction's outputs that pay the wallet's change branch."""
        return {vout for (vout,) in self.rows("SELECT vout FROM coin WHERE txid = ? AND branch = 1", txid)}

    def own_outputs(self, txid: bytes) -> set[int]:
        """Return the indexes of a transaction's outputs that pay this wallet."""
        return {vout for (vout,) in self.rows("SELECT vout FROM coin WHERE txid = ?", txid)}

    def spenders_above(self, height: int) -> list[bytes]:
        """Return the txids of transactions that spend this wallet's coins and were confirmed after block `height`."""
        query = (
            "SELECT txid FROM tx WHERE height > ? AND EXISTS (SELECT 1 FROM spend WHERE by = tx.txid)"
            " ORDER BY height, txid"
        )
        return [txid for (txid,) in self.rows(query, height)]

    def with_descendants(self, txid: bytes) -> set[bytes]:
        """Return `txid` and the txids of all its descendants."""
        query = (
            "WITH RECURSIVE after (txid) AS (SELECT ? UNION SELECT s.by FROM spend s JOIN after a ON s.txid = a.txid)"
            " SELECT txid FROM after"
        )
        return {descendant for (descendant,) in self.rows(query, txid)}

    def spenders(self, points: Iterable[OutPoint]) -> dict[bytes, bool]:
        """Return {txid: is confirmed} for each transaction that spends one of `points` and was not replaced."""
        query = (
            "SELECT t.txid, t.height IS NOT NULL FROM spend s JOIN tx t ON t.txid = s.by"
            " WHERE s.txid = ? AND s.vout = ? AND t.txid NOT IN dead"
        )
        return {
            txid: bool(mined) for point in points for txid, mined in self.rows(query, point.txid, point.vout)
        }

    def state(self, txid: bytes) -> OnChain:
        """Return the state of a transaction: confirmed, unconfirmed, replaced or unknown."""
        row = self._db.execute("SELECT height FROM tx WHERE txid = ?", (txid,)).fetchone()
        if row is None:
            return OnChain.UNKNOWN
        if row[0] is not None:
            return OnChain.CONFIRMED
        dead = self._db.execute("SELECT 1 FROM dead WHERE txid = ?", (txid,)).fetchone()
        return OnChain.WAITING if dead is None else OnChain.REPLACED

    def _scalar(self, query: str, *values: object) -> int:
        return int(self._db.execute(query, values).fetchone()[0])


def _drop(db: sqlite3.Connection, txids: Sequence[bytes]) -> None:
    rows = [(txid,) for txid in txids]
    db.executemany("DELETE FROM tx WHERE txid = ?", rows)
    db.executemany("DELETE FROM coin WHERE txid = ?", rows)
    db.executemany("DELETE FROM spend WHERE by = ?", rows)
