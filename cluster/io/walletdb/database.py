"""One wallet's UTXOs and transactions, in an SQLite file separate from the record log.

Chain data can be rebuilt by a rescan. Labels and swaps, which share the file, cannot.
"""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from chain.source import ChainTx
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb import schema, transactions
from cluster.io.walletdb.scans import ALL_SCRIPTS, Scans
from cluster.io.walletdb.scripts import WatchedScripts
from cluster.io.walletdb.sqlite_file import SqliteFile
from cluster.protocol.records.client.payment_terms import OnChain
from cluster.protocol.wallets.wallet import Wallet
from taproot import Coin, OutPoint, PublicWallet, WalletPath
from taproot.wallet import BRANCHES

_IS_HELD = """
WHERE NOT c.spent AND NOT c.unlisted AND c.txid NOT IN uncounted
    AND NOT EXISTS (SELECT 1 FROM spend s WHERE s.txid = c.txid AND s.vout = c.vout AND s.by NOT IN uncounted)
"""

_HELD_SATS = f"SELECT coalesce(sum(c.sats), 0) FROM coin c INDEXED BY coin_unspent {_IS_HELD}"  # noqa: S608

_UTXOS_OF = f"""
SELECT c.txid, c.vout, c.branch, c.place, c.sats, coalesce(t.height, 0) AS height, t.minted,
    t.height IS NULL AND t.txid NOT IN loose AS own
    FROM {{coins}} CROSS JOIN tx t USING (txid)
    {_IS_HELD}
"""  # noqa: S608

_UTXOS = _UTXOS_OF.format(coins="coin c INDEXED BY coin_unspent")

_COINS_AT = """
SELECT c.txid, c.vout, c.branch, c.place, c.sats, t.height FROM coin c CROSS JOIN tx t USING (txid)
WHERE t.height <= ? AND NOT c.unlisted AND NOT EXISTS (SELECT 1 FROM spend s CROSS JOIN tx b ON b.txid = s.by
    WHERE s.txid = c.txid AND s.vout = c.vout AND b.height <= ?) ORDER BY t.height, c.txid, c.vout
"""

_AMOUNTS = """
SELECT sats, txid, vout FROM coin INDEXED BY coin_unspent WHERE NOT spent AND NOT unlisted ORDER BY txid, vout
"""

_PENDING_POINTS = """
SELECT s.txid, s.vout FROM tx t CROSS JOIN spend s ON s.by = t.txid WHERE t.height IS NULL AND t.txid NOT IN uncounted
UNION ALL SELECT txid, vout FROM tx CROSS JOIN coin USING (txid) WHERE height IS NULL
"""

_POINTS_AT_ONCE = 5_000
"""SQLite takes at most 32,766 values in one statement."""

_TOTALS = f"""
SELECT coalesce(sum(iif(iif(height, height <= ? - iif(minted, ?, 0), own AND NOT minted), sats, 0)), 0),
    coalesce(sum(sats), 0) FROM ({_UTXOS})
"""  # noqa: S608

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
    """A history row. `change_sats` is the net change in balance. `fee_sats` is None unless all inputs are ours.

    `reverted` marks a deposit that a reorg took back. It is not part of the balance.
    """

    txid: bytes
    change_sats: int
    fee_sats: int | None
    height: int
    at_s: int
    reverted: bool = False


class WalletDb(SqliteFile):
    """The database of one wallet's scripts, UTXOs and transactions. `wallet` derives the scripts to watch."""

    def __init__(self, file: Path, wallet: PublicWallet) -> None:
        """Open, create or upgrade the database. Raise StateError on failure."""
        self.wallet = wallet
        try:
            super().__init__(file)
            schema.prepare(self)
        except (OSError, sqlite3.Error) as error:
            raise StateError(f"{file}: cannot be opened ({error})") from None
        self.scans, self.watched_scripts = Scans(self), WatchedScripts(self, wallet)

    @classmethod
    @contextmanager
    def opened(cls, datadir: DataDir, wallet: Wallet) -> Iterator[WalletDb]:
        """Open a wallet's database in a data directory for the duration of a `with` block."""
        database = cls(datadir.coins_file(wallet.wallet_id), wallet.public)
        try:
            yield database
        finally:
            database.close()

    # Watched scripts.

    def watched(self, branch: int) -> int:
        """Return the number of watched addresses on a branch."""
        return self.watched_scripts.count(branch)

    def watch(self, ends: Sequence[int], first: int | None = None) -> None:
        """Watch the first `ends[0]` receive and `ends[1]` change addresses, from block `first` or the next one."""
        for branch, end in enumerate(ends):
            if self.watched(branch) < end:
                with self.writing():
                    if (have := self.watched(branch)) < end:
                        self.watched_scripts.add(branch, range(have, end))
                        next_block = self.scans.state.height + 1
                        self.scans.note_start(branch, have, next_block if first is None else first)

    def scripts(self) -> list[bytes]:
        """Return all watched scripts."""
        return self.watched_scripts.between(ALL_SCRIPTS, [self.watched(branch) for branch in BRANCHES])

    def prepare_payment(self, next_change: int) -> None:
        """Speed up building a payment by letting the wallet read stored scripts instead of deriving them."""
        self.watched_scripts.use_as_cache(next_change)

    def next_index(self, branch: int) -> int:
        """Return the index after the last address on the branch that ever received funds."""
        return self.scalar("SELECT coalesce(max(place) + 1, 0) FROM coin WHERE branch = ?", branch)

    def change_to_reuse(self) -> list[int]:
        """Return the indexes of all own change addresses: the empty ones first, and each group by its last use."""
        query = (
            "SELECT place FROM change_use u ORDER BY EXISTS (SELECT 1 FROM coin INDEXED BY change_unspent"
            " WHERE place = u.place AND branch = 1 AND NOT spent AND NOT unlisted), turn"
        )
        own = self.wallet.own_indexes
        used = [index for (index,) in self.rows(query) if index in own]
        return [*sorted(set(own).difference(used)), *used]

    def next_confirmed_index(self, branch: int) -> int:
        """Return the index after the last address on the branch that received funds in a block."""
        return self.scalar(
            "SELECT coalesce((SELECT c.place + 1 FROM coin c JOIN tx t USING (txid)"
            " WHERE c.branch = ? AND t.height IS NOT NULL ORDER BY c.place DESC LIMIT 1), 0)",
            branch,
        )

    # Chain updates.

    @property
    def height(self) -> int:
        """The height up to which all scripts are scanned, or -1. It is below the tip until a rescan has finished."""
        state = self.scans.state
        return min(state.height, state.reached)

    @property
    def first_height(self) -> int:
        """The height of the wallet's first confirmed transaction, or 0 if it has none."""
        return self.scalar("SELECT coalesce(min(height), 0) FROM tx")

    def hash_at(self, height: int) -> bytes:
        """Return the stored hash of a scanned block, or b"" if it is not stored."""
        row = self._db.execute("SELECT hash FROM block WHERE height = ?", (height,)).fetchone()
        return b"" if row is None else bytes(row[0])

    def forget_above(self, height: int) -> None:
        """Have the blocks above `height` scanned again. Their transactions stay confirmed."""
        with self.writing() as db:
            db.execute("DELETE FROM block WHERE height > ?", (height,))
            self.scans.restart(height + 1)

    def rewind_to(self, height: int, *, for_good: bool = False) -> None:
        """Undo the blocks above `height`: their transactions become unconfirmed, and their coinbases are deleted.

        With `for_good`, their deposits count as reverted as soon as the scan reaches the tip without them.
        """
        with self.writing() as db:
            rows = self.rows("SELECT txid, height FROM tx WHERE height > ?", height)
            old_tip = max([self.scans.state.reached, *(mined_at for _, mined_at in rows)])
            removed_at = -transactions.REVERTED_AFTER if for_good else old_tip
            transactions.unconfirm(db, [txid for txid, _ in rows], removed_at)
            self.forget_above(height)
            self.scans.cut_to(height)

    def mark_scanned(self, hashes: Sequence[tuple[int, bytes]]) -> None:
        """Record that the scan has reached the last of `hashes`. These (height, hash) pairs later reveal a reorg."""
        with self.writing() as db:
            db.executemany("INSERT OR REPLACE INTO block VALUES (?, ?)", hashes[-_MAX_REORG_DEPTH:])
            db.execute("DELETE FROM block WHERE height <= ?", (hashes[-1][0] - _MAX_REORG_DEPTH,))
            self.scans.advance(hashes[-1][0])

    def take(
        self,
        seen: Iterable[ChainTx],
        height: int | None = None,
        at_s: int | None = None,
        block: bytes | None = None,
    ) -> int:
        """Store the transactions that involve this wallet, and return their number. `block` is their block's hash."""
        where = transactions.Sighting(height, block, int(time.time()) if at_s is None else at_s)
        with self.writing() as db:
            return sum(transactions.store(db, tx, self.watched_scripts.paid_by(tx), where) for tx in seen)

    def drop(self, txid: bytes) -> None:
        """Delete a transaction that is not expected to be mined, unless another process has just seen it confirmed."""
        with self.writing() as db:
            if self.rows("SELECT 1 FROM tx WHERE txid = ? AND height IS NULL", txid):
                transactions.drop(db, txid)

    def rebuild_indexes(self) -> None:
        """Derive all watched scripts again, and work out again which coins are spent."""
        with self.writing() as db:
            self.watched_scripts.repair()
            db.execute(schema.MARK_SPENT)

    # Queries.

    def coins(self) -> list[Utxo]:
        """Return all UTXOs, oldest first."""
        return self._utxos(_UTXOS)

    def coins_among(self, points: Collection[OutPoint]) -> list[Utxo]:
        """Return those of `coins` that have one of these outpoints."""
        if not 0 < len(points) <= _POINTS_AT_ONCE:
            return [held for held in self.coins() if held.coin.outpoint in points]
        listed = ", ".join(["(?, ?)"] * len(points))
        coins = f"(VALUES {listed}) CROSS JOIN coin c ON c.txid = column1 AND c.vout = column2"
        values = (value for point in points for value in (point.txid, point.vout))
        return self._utxos(_UTXOS_OF.format(coins=coins), *values)

    def coins_at(self, height: int) -> list[tuple[Coin, int]]:
        """Return the coins that were confirmed and unspent after block `height`, each with its own block's height."""
        return [
            (Coin(OutPoint(txid, vout), sats, WalletPath(branch, index)), mined_at)
            for txid, vout, branch, index, sats, mined_at in self.rows(_COINS_AT, height, height)
        ]

    def amounts(self) -> list[tuple[int, bytes, int]]:
        """Return the sats, txid and vout of each coin that no block spends, by outpoint. It is faster than `coins`."""
        return self.rows(_AMOUNTS)

    def pending_points(self) -> set[tuple[bytes, int]]:
        """Return the txid and output index of each coin that an unconfirmed transaction creates or spends."""
        return set(self.rows(_PENDING_POINTS))

    def _utxos(self, query: str, *values: object) -> list[Utxo]:
        with self.reading():
            tip = self.scans.state.reached
            rows = self.rows(f"{query} ORDER BY t.height IS NULL, t.height, c.txid, c.vout", *values)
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

    def held_sats(self) -> int:
        """Return the sum of `totals`. This reads no transaction, and so is much faster."""
        return self.scalar(_HELD_SATS)

    def totals(self) -> tuple[int, int]:
        """Return (spendable, pending) balances in satoshis. Pending coins are unconfirmed or immature."""
        with self.reading():
            [(ready, held)] = self.rows(_TOTALS, self.scans.state.reached, _COINBASE_MATURITY - 1)
        return ready, held - ready

    def reverted(self) -> set[bytes]:
        """Return the txids of deposits that were still unconfirmed 6 blocks after a reorg removed them.

        They and their descendants neither create nor spend coins, until they are mined again.
        """
        return {txid for (txid,) in self.rows("SELECT txid FROM tx WHERE height IS NULL AND reverted")}

    def history(self, newest: int | None = None) -> list[HistoryEntry]:
        """Return the transactions that were not replaced, and reverted deposits; oldest first, unconfirmed last.

        `newest` is above 0, and leaves out all but that many.
        """
        rows = self.rows(
            "SELECT t.txid, coalesce(t.height, 0), t.at_s,"
            " (SELECT coalesce(sum(sats), 0) FROM coin WHERE txid = t.txid),"
            " (SELECT coalesce(sum(c.sats), 0) FROM spend s JOIN coin c ON c.txid = s.txid AND c.vout = s.vout"
            "  WHERE s.by = t.txid), t.fee, t.reverted"
            " FROM tx t WHERE (t.reverted OR t.txid NOT IN dead) AND t.txid IN"
            " (SELECT txid FROM tx WHERE height IS NULL UNION ALL SELECT txid FROM tx WHERE height >="
            "  (SELECT min(height) FROM (SELECT height FROM tx ORDER BY height DESC LIMIT ?)))"
            " ORDER BY t.height IS NULL, t.height, t.at_s, t.txid",
            newest or -1,
        )
        return [
            HistoryEntry(txid, received - spent, fee, height, at_s, bool(reverted))
            for txid, height, at_s, received, spent, fee, reverted in rows[-(newest or 0) :]
        ]

    def history_length(self) -> int:
        """Return the number of entries in the whole `history`."""
        replaced = "SELECT count(*) FROM dead CROSS JOIN tx USING (txid) WHERE NOT reverted"
        return self.scalar("SELECT count(*) FROM tx") - self.scalar(replaced)

    def own_unconfirmed(self) -> list[ChainTx]:
        """Return the unconfirmed transactions that spend this wallet's coins and were not replaced."""
        query = (
            "SELECT raw FROM tx WHERE height IS NULL AND raw <> x'' AND txid NOT IN uncounted"
            " AND EXISTS (SELECT 1 FROM spend WHERE by = tx.txid)"
        )
        return [ChainTx.read(raw) for (raw,) in self.rows(query)]

    def raw(self, txid: bytes) -> bytes | None:
        """Return a serialised wallet transaction, or None if the txid is unknown."""
        row = self._db.execute("SELECT raw FROM tx WHERE txid = ?", (txid,)).fetchone()
        return None if row is None else bytes(row[0])

    def coin(self, point: OutPoint) -> Coin | None:
        """Return the wallet's coin at this outpoint, spent or not, or None."""
        query = "SELECT sats, branch, place FROM coin WHERE txid = ? AND vout = ?"
        row = self._db.execute(query, (point.txid, point.vout)).fetchone()
        return None if row is None else Coin(point, row[0], WalletPath(row[1], row[2]))

    def was_spent_from(self, path: WalletPath) -> bool:
        """Return True if a coin at this address has been spent."""
        query = "SELECT 1 FROM coin WHERE branch = ? AND place = ? AND spent LIMIT 1"
        return self._db.execute(query, (path.branch, path.index)).fetchone() is not None

    def spends_only_own(self, txid: bytes) -> bool:
        """Return True if all inputs of a stored transaction are this wallet's."""
        return bool(self.rows("SELECT 1 FROM tx WHERE txid = ? AND fee IS NOT NULL", txid))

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

    def spent_above(self, height: int) -> frozenset[OutPoint]:
        """Return this wallet's coins that were spent in blocks after block `height`, or in a pruned block."""
        query = (
            "SELECT s.txid, s.vout FROM tx t CROSS JOIN spend s ON s.by = t.txid WHERE t.height > ?"
            " UNION ALL SELECT txid, vout FROM coin WHERE unlisted"
        )
        return frozenset(OutPoint(txid, vout) for txid, vout in self.rows(query, height))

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
