"""Stores a wallet's submarine swaps (on-chain payments of Lightning invoices) and tracks them on the chain."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256

from chain.source import ChainFault, ChainTx, Source
from cluster.errors import UsageError
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.provider import Report
from cluster.io.walletdb.swap_history import StoredSwap, SwapHistory, locked_by
from taproot import Invoice, Swap
from taproot.lightning.invoices import NotProven
from taproot.lightning.swap_fields import MOST_RECEIPTS
from taproot.lightning.swaps import lockup_of, preimage_in, read_swap, write_swap

__all__ = ["StoredSwap", "Swaps", "locked_by"]

_TABLES = """
CREATE TABLE IF NOT EXISTS swap (script BLOB UNIQUE, hash BLOB, terms BLOB, sats INTEGER, provider TEXT,
    offered_at INTEGER, preimage BLOB, refund BLOB, read INTEGER, block BLOB) STRICT;
CREATE TABLE IF NOT EXISTS swap_tx
    (script BLOB, txid BLOB, raw BLOB, height INTEGER, PRIMARY KEY (script, txid)) STRICT;
CREATE TABLE IF NOT EXISTS swap_coin
    (script BLOB, txid BLOB, vout INTEGER, sats INTEGER, height INTEGER, PRIMARY KEY (script, txid, vout)) STRICT;
CREATE TABLE IF NOT EXISTS swap_report (script BLOB PRIMARY KEY, id TEXT, status TEXT DEFAULT '',
    reason TEXT DEFAULT '', error TEXT DEFAULT '', asked_s INTEGER DEFAULT 0) STRICT;
CREATE TABLE IF NOT EXISTS swap_scan (script BLOB PRIMARY KEY, server TEXT) STRICT;
CREATE TABLE IF NOT EXISTS swap_ended (script BLOB PRIMARY KEY) STRICT;
CREATE TABLE IF NOT EXISTS swap_refund (txid BLOB PRIMARY KEY) STRICT;
CREATE TABLE IF NOT EXISTS swap_deferred (script BLOB PRIMARY KEY, height INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS swap_awaited (hash BLOB PRIMARY KEY) STRICT;
"""
"""The SQL schema for swaps. `swap_coin` holds lockup outputs that a pruned node reported without their transaction.

`swap_ended` lists the swaps without a preimage that are no longer followed.
"""

_OPEN = """
SELECT * FROM swap WHERE script IN (SELECT script FROM swap_locked)
    OR preimage = x'' AND script NOT IN (SELECT script FROM swap_ended) ORDER BY rowid
"""

_LOCKED_TABLE = "CREATE TABLE IF NOT EXISTS swap_locked (script BLOB PRIMARY KEY, sats INTEGER) STRICT"
"""An index of the swaps that have unspent lockups, so that the balance need not read the finished ones."""

_SLACK = 144
"""The scan for a swap starts this many blocks before its offer, in case of a reorg."""


class Swaps(SwapHistory):
    """The submarine swaps of one wallet, stored in its database."""

    def __init__(self, book: WalletDb) -> None:
        super().__init__(book)
        book.lay_out(_TABLES)
        if not book.rows("SELECT 1 FROM sqlite_schema WHERE name = 'swap_locked'"):
            with book.writing() as db:
                db.execute(_LOCKED_TABLE)
                for offered in self.all():
                    self._index(db, offered)

    def _index(self, db: sqlite3.Connection, offered: StoredSwap) -> None:
        """Store how much a swap has locked."""
        locked_sats = sum(self.locked(offered).values())
        db.execute("DELETE FROM swap_locked WHERE script = ?", (offered.script,))
        if locked_sats:
            db.execute("INSERT INTO swap_locked VALUES (?, ?)", (offered.script, locked_sats))

    def locked_sats(self) -> int:
        """Return the sum of the unpaid swaps' confirmed, unspent lockups, as of each swap's last `follow`."""
        return self._database.scalar(
            "SELECT coalesce(sum(l.sats), 0) FROM swap_locked l CROSS JOIN swap USING (script) WHERE preimage = x''"
        )

    def may_need_refund(self) -> bool:
        """Return True if an unpaid swap has coins, or if its scan is behind that of the wallet."""
        query = (
            "SELECT 1 FROM swap WHERE preimage = x'' AND (script IN (SELECT script FROM swap_locked)"
            " OR read < ? AND script NOT IN (SELECT script FROM swap_ended)) LIMIT 1"
        )
        return bool(self._database.rows(query, max(1, self._database.height)))

    def timed_out(self, height: int) -> list[StoredSwap]:
        """Return the swaps to refund at this height: locked, past their timeout, and neither paid nor claimed."""
        locked = self._select(
            "SELECT swap.* FROM swap_locked CROSS JOIN swap USING (script)"
            " WHERE read >= ?1 AND script NOT IN (SELECT script FROM swap_deferred WHERE height = ?1)",
            height,
        )
        return [
            offered
            for offered in locked
            if offered.swap.timeout <= height
            and not (offered.preimage or self.claims_without_receipt(offered))
        ]

    def defer_refund(self, offered: StoredSwap, height: int) -> None:
        """Leave a swap out of `timed_out` while the chain is at this height."""
        with self._database.writing() as db:
            db.execute("REPLACE INTO swap_deferred VALUES (?, ?)", (offered.script, height))

    def is_awaited(self, invoice: Invoice) -> bool:
        """Return True if a command began to pay this invoice, and none has shown its receipt yet."""
        return bool(self._database.rows("SELECT 1 FROM swap_awaited WHERE hash = ?", invoice.payment_hash))

    def store_awaited(self, invoice: Invoice, *, is_awaited: bool) -> None:
        """Store the answer of `is_awaited`."""
        statement = (
            "REPLACE INTO swap_awaited VALUES (?)"
            if is_awaited
            else "DELETE FROM swap_awaited WHERE hash = ?"
        )
        with self._database.writing() as db:
            db.execute(statement, (invoice.payment_hash,))

    def keep(
        self, swap: Swap, sats: int, provider: str = "", offered_at: int = 0, provider_id: str = ""
    ) -> StoredSwap:
        """Store a swap unless it is known, and return the stored row. Raise NotProven if its terms are invalid."""
        script = lockup_of(swap, self._database.wallet).script
        row = (script, swap.invoice.payment_hash, write_swap(swap), sats, provider, offered_at)
        with self._database.writing() as db:
            db.execute("INSERT OR IGNORE INTO swap VALUES (?, ?, ?, ?, ?, ?, x'', x'', 0, x'')", row)
            if provider:  # a verified offer overrides terms that were restored from a node or backup
                db.execute(
                    "UPDATE swap SET terms = ?, sats = ?, provider = ?, offered_at = ? "
                    "WHERE script = ? AND provider = ''",
                    (*row[2:], script),
                )
            if provider_id:
                db.execute(
                    "REPLACE INTO swap_report (script, id) "
                    "SELECT script, ? FROM swap WHERE script = ? AND provider = ?",
                    (provider_id, script, provider),
                )
        return self.at(script)[0]

    def take(self, encoded_terms: Iterable[bytes]) -> list[StoredSwap]:
        """Import serialised swaps from a node or backup, skipping invalid ones. Return the newly stored swaps."""
        added, wallet = [], self._database.wallet
        for terms in encoded_terms:
            with suppress(NotProven):
                swap = read_swap(terms)
                if swap.invoice.network is wallet.network and not self.at(lockup_of(swap, wallet).script):
                    added.append(self.keep(swap, swap.invoice.amount_sats))
        return added

    def terms(self) -> list[bytes]:
        """Return the encoded terms of all swaps, newest first."""
        return [terms for (terms,) in self._database.rows("SELECT terms FROM swap ORDER BY rowid DESC")]

    def receipts(self) -> list[bytes]:
        """Return the preimages of recently paid invoices. They prove to a node that those swaps were completed."""
        query = "SELECT preimage FROM swap WHERE preimage <> x'' ORDER BY rowid DESC LIMIT ?"
        return [preimage for (preimage,) in self._database.rows(query, MOST_RECEIPTS)]

    @property
    def is_empty(self) -> bool:
        """True if no swap is stored."""
        return not self._database.rows("SELECT 1 FROM swap LIMIT 1")

    def all(self) -> list[StoredSwap]:
        """Return all swaps, oldest first."""
        return self._select("SELECT * FROM swap ORDER BY rowid")

    def at(self, script: bytes) -> list[StoredSwap]:
        """Return a list holding the swap that is funded by paying to `script`, or an empty list if there is none."""
        return self._select("SELECT * FROM swap WHERE script = ?", script)

    def of(self, invoice: Invoice) -> list[StoredSwap]:
        """Return the swaps with this invoice's payment hash, newest first."""
        return self._select("SELECT * FROM swap WHERE hash = ? ORDER BY rowid DESC", invoice.payment_hash)

    def named(self, prefix: str) -> StoredSwap:
        """Return the swap whose id starts with `prefix`. Raise UsageError unless exactly one matches."""
        start = f"5120{ascii(prefix)[1:-1].upper()}"
        matches = self._select("SELECT * FROM swap WHERE substr(hex(script), 1, ?) = ?", len(start), start)
        if len(matches) != 1 or not prefix:
            raise UsageError(
                f"{len(matches) or 'no'} swaps here begin with '{prefix[:40]}'; list them with `assent swap list`, "
                "or fetch them from the nodes with `assent swap take`",
                code="unknown-swap",
            )
        return matches[0]

    def last_provider(self) -> str:
        """Return the provider of the newest swap, or "" if there is none."""
        rows = self._database.rows(
            "SELECT provider FROM swap WHERE provider <> '' ORDER BY rowid DESC LIMIT 1"
        )
        return str(rows[0][0]) if rows else ""

    def _select(self, query: str, *values: object) -> list[StoredSwap]:
        return [
            StoredSwap(row[0], read_swap(row[2]), *row[3:7]) for row in self._database.rows(query, *values)
        ]

    def report(self, offered: StoredSwap) -> Report:
        """Return the status that the provider last reported for a swap, or an empty `Report` if there is none."""
        query = "SELECT id, status, reason, error, asked_s FROM swap_report WHERE script = ?"
        return next((Report(*row) for row in self._database.rows(query, offered.script)), Report())

    def store_report(self, offered: StoredSwap, report: Report) -> None:
        """Store the provider's last reported status of a swap. The status is for display only."""
        with self._database.writing() as db:
            db.execute(
                "UPDATE swap_report SET status = ?, reason = ?, error = ?, asked_s = ? WHERE script = ? AND id = ?",
                (report.status, report.reason, report.error, report.asked_s, offered.script, report.id),
            )

    # Tracking swaps on the chain.

    def follow_open(self, source: Source, tip: int) -> None:
        """Scan the new blocks for the swaps that have not ended. A swap whose scan fails stays as it was."""
        is_read = (
            "SELECT 1 FROM swap JOIN swap_scan USING (script)"
            " WHERE script = ? AND read = ? AND block = ? AND server = ?"
        )
        for offered in self._select(_OPEN):
            with suppress(ChainFault):
                if self._database.rows(is_read, offered.script, tip, source.hash_at(tip), source.scanner):
                    continue
                if self.has_ended(offered):
                    with self._database.writing() as db:
                        db.execute("REPLACE INTO swap_ended VALUES (?)", (offered.script,))
                else:
                    self.follow(offered, source, tip)

    def follow(self, offered: StoredSwap, source: Source, tip: int) -> StoredSwap:
        """Scan up to block `tip` for a swap's funding, claim or refund. Return it updated, or raise ChainFault."""
        [(read, block)] = self._database.rows("SELECT read, block FROM swap WHERE script = ?", offered.script)
        first, newest = read + 1, source.hash_at(tip)
        from_start = not block or block != source.hash_at(read)
        query = "SELECT 1 FROM swap_scan WHERE script = ? AND server <> ?"
        if from_start or self._database.rows(query, offered.script, source.scanner):
            first = max(
                source.first,
                offered.offered_at - _SLACK if offered.offered_at else self._database.first_height,
            )
        # Keep stored data from blocks that this source can no longer serve.
        whole_from = max(source.first, source.stored_from)
        self._read_claims_again(offered, source, range(whole_from, first))
        coins, related = set(self.coins(offered)), []
        for height, transactions in source.blocks([offered.script], first, tip):
            for seen in transactions:
                if locked_by(seen, offered) or not coins.isdisjoint(seen.spends):
                    coins |= locked_by(seen, offered).keys()
                    self.receive_claim(offered, seen)
                    related.append((height, seen))
        # One database transaction: a read that fails halfway must not leave a funded swap looking unfunded.
        with self._database.writing() as db:
            if from_start:
                replaced = offered.script, whole_from
                db.execute("DELETE FROM swap_tx WHERE script = ? AND height >= ?", replaced)
                db.execute("DELETE FROM swap_coin WHERE script = ? AND height >= ?", replaced)
            for height, seen in related:
                _store(db, offered, seen, height)
            db.execute("UPDATE swap SET read = ?, block = ? WHERE script = ?", (tip, newest, offered.script))
            db.execute("REPLACE INTO swap_scan VALUES (?, ?)", (offered.script, source.scanner))
            if not offered.provider:
                db.execute(
                    "UPDATE swap SET sats = ? WHERE script = ?",
                    (self._restored_sats(offered), offered.script),
                )
            self._index(db, offered)
        return self.at(offered.script)[0]

    def _restored_sats(self, offered: StoredSwap) -> int:
        """Return the amount of a swap whose offer is lost: its largest lockup, preferably one that we paid."""
        lockups = self.lockups(offered)
        own = [sats for point, sats in lockups.items() if self._is_own(point.txid)]
        return max(own or lockups.values(), default=max(offered.sats, offered.swap.invoice.amount_sats))

    def start_rescan(self) -> None:
        """Have the next `follow` of each swap scan all its blocks again, keeping what earlier scans found."""
        with self._database.writing() as db:
            db.execute("REPLACE INTO swap_scan SELECT script, '' FROM swap")
            db.execute("DELETE FROM swap_ended")

    def _read_claims_again(self, offered: StoredSwap, source: Source, heights: range) -> None:
        """Download the provider's claim transactions again if the backend first sent them without the preimage."""
        query = "SELECT height FROM swap_tx WHERE script = ? AND txid = ?"
        for txid in self.claims_without_receipt(offered):
            for (height,) in self._database.rows(query, offered.script, txid):
                if height in heights:
                    # A backend that no longer has this block must not stop the other swaps from being read.
                    with suppress(ChainFault):
                        for _, transactions in source.blocks([offered.script], height, height):
                            for seen in transactions:
                                if seen.txid == txid:
                                    self.receive_claim(offered, seen)

    def receive_claim(self, offered: StoredSwap, seen: ChainTx) -> bool:
        """Store the swap's preimage if this transaction reveals it, and return True if it does."""
        return self.store_preimage(offered, (seen.raw and preimage_in(seen.raw, offered.swap)) or b"")

    def store_preimage(self, offered: StoredSwap, preimage: bytes) -> bool:
        """Store `preimage` if it is the preimage of the swap's payment hash, and return True if it is."""
        if not preimage or sha256(preimage).digest() != offered.swap.invoice.payment_hash:
            return False
        with self._database.writing() as db:
            db.execute("UPDATE swap SET preimage = ? WHERE script = ?", (preimage, offered.script))
        return True

    def store_refund(self, txid: bytes) -> None:
        """Store that this client asked for the transaction `txid` as a refund."""
        with self._database.writing() as db:
            db.execute("REPLACE INTO swap_refund VALUES (?)", (txid,))


def _store(db: sqlite3.Connection, offered: StoredSwap, seen: ChainTx, height: int) -> None:
    if seen.raw:
        db.execute("REPLACE INTO swap_tx VALUES (?, ?, ?, ?)", (offered.script, seen.txid, seen.raw, height))
        return
    for point, sats in locked_by(seen, offered).items():
        db.execute(
            "REPLACE INTO swap_coin VALUES (?, ?, ?, ?, ?)",
            (offered.script, point.txid, point.vout, sats, height),
        )
