"""The swaps of one wallet, in its book's file: their terms, and the transactions that lock and unlock their coins."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from chain.source import ChainFault, Seen, Source
from cluster.errors import UsageError
from cluster.walletdb.database import WalletDb
from cluster.walletdb.provider import Report
from cluster.walletdb.states import OnChain, SwapState
from taproot import CHANGE, Invoice, OutPoint, Swap, read_spend
from taproot.invoices import NotProven
from taproot.swap_fields import MOST_RECEIPTS
from taproot.swaps import lockup_of, preimage_in, read_swap, write_swap

_TABLES = """
CREATE TABLE IF NOT EXISTS swap (script BLOB UNIQUE, hash BLOB, terms BLOB, sats INTEGER, provider TEXT,
    offered_at INTEGER, preimage BLOB, refund BLOB, read INTEGER, block BLOB) STRICT;
CREATE TABLE IF NOT EXISTS swap_tx
    (script BLOB, txid BLOB, raw BLOB, height INTEGER, PRIMARY KEY (script, txid)) STRICT;
CREATE TABLE IF NOT EXISTS swap_coin
    (script BLOB, txid BLOB, vout INTEGER, sats INTEGER, height INTEGER, PRIMARY KEY (script, txid, vout)) STRICT;
CREATE TABLE IF NOT EXISTS swap_report (script BLOB PRIMARY KEY, id TEXT, status TEXT DEFAULT '',
    reason TEXT DEFAULT '', error TEXT DEFAULT '', asked_s INTEGER DEFAULT 0) STRICT;
"""
"""`swap_coin` has the outputs of lockups that a pruned node reports without their transaction."""

_SLACK = 144
"""So many blocks before its offer a swap is looked for: they may be reorganised."""


@dataclass(frozen=True, slots=True)
class Offered:
    """One swap: `sats` are to be locked. `refund` is the PSBT of the way back, once that was asked for.

    `provider` is empty and `offered_at` (a height) is 0 where only the terms came back after a loss.
    """

    script: bytes
    swap: Swap
    sats: int
    provider: str
    offered_at: int
    preimage: bytes
    refund: bytes

    @property
    def id(self) -> str:
        """What people call it: the beginning of its output key."""
        return self.script[2:10].hex()


class Swaps:
    """See the module."""

    def __init__(self, book: WalletDb) -> None:
        self._book = book
        book.lay_out(_TABLES)

    def keep(
        self, swap: Swap, sats: int, provider: str = "", offered_at: int = 0, provider_id: str = ""
    ) -> Offered:
        """Write one down, unless it is here; NotProven for terms that make no output."""
        script = lockup_of(swap, self._book.wallet).script
        row = (script, swap.invoice.payment_hash, write_swap(swap), sats, provider, offered_at)
        with self._book.writing() as db:
            db.execute("INSERT OR IGNORE INTO swap VALUES (?, ?, ?, ?, ?, ?, x'', x'', 0, x'')", row)
            if provider:  # a proven offer counts for more than what was taken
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

    def take(self, told: Iterable[bytes]) -> list[Offered]:
        """Keep terms from a node or a backup, as far as they make an output of this wallet; those that are new."""
        taken, wallet = [], self._book.wallet
        for terms in told:
            with suppress(NotProven):
                swap = read_swap(terms)
                if swap.invoice.network is wallet.network and not self.at(lockup_of(swap, wallet).script):
                    taken.append(self.keep(swap, swap.invoice.amount_sats))
        return taken

    def terms(self) -> list[bytes]:
        """Of all of them, the newest first."""
        return [terms for (terms,) in self._book.rows("SELECT terms FROM swap ORDER BY rowid DESC")]

    def receipts(self) -> list[bytes]:
        """The newest preimages, which show a node that those swaps are not open."""
        query = "SELECT preimage FROM swap WHERE preimage <> x'' ORDER BY rowid DESC LIMIT ?"
        return [preimage for (preimage,) in self._book.rows(query, MOST_RECEIPTS)]

    @property
    def is_empty(self) -> bool:
        """Whether this wallet never made one, as far as this file knows."""
        return not self._book.rows("SELECT 1 FROM swap LIMIT 1")

    def all(self) -> list[Offered]:
        """The oldest first."""
        return self._those("SELECT * FROM swap ORDER BY rowid")

    def at(self, script: bytes) -> list[Offered]:
        """The one with this output script, or none."""
        return self._those("SELECT * FROM swap WHERE script = ?", script)

    def of(self, invoice: Invoice) -> list[Offered]:
        """Those for its payment hash, the newest first."""
        return self._those("SELECT * FROM swap WHERE hash = ? ORDER BY rowid DESC", invoice.payment_hash)

    def named(self, prefix: str) -> Offered:
        """The one whose id begins so; UsageError."""
        start = f"5120{ascii(prefix)[1:-1].upper()}"
        found = self._those("SELECT * FROM swap WHERE substr(hex(script), 1, ?) = ?", len(start), start)
        if len(found) != 1 or not prefix:
            raise UsageError(
                f"{len(found) or 'no'} swaps here begin with '{prefix[:40]}': `assent swap list` shows them, and "
                "`assent swap take` gets those that the nodes keep"
            )
        return found[0]

    def last_provider(self) -> str:
        """Who was asked last; empty before the first swap."""
        found = self._book.rows("SELECT provider FROM swap WHERE provider <> '' ORDER BY rowid DESC LIMIT 1")
        return str(found[0][0]) if found else ""

    def _those(self, query: str, *values: object) -> list[Offered]:
        return [Offered(row[0], read_swap(row[2]), *row[3:8]) for row in self._book.rows(query, *values)]

    def report(self, one: Offered) -> Report:
        """Return the provider's id for a swap and its last answer; all empty if no id is stored."""
        query = "SELECT id, status, reason, error, asked_s FROM swap_report WHERE script = ?"
        return next((Report(*row) for row in self._book.rows(query, one.script)), Report())

    def keep_report(self, one: Offered, report: Report) -> None:
        """Store the provider's last answer. It is only shown: `state` never reads it."""
        with self._book.writing() as db:
            db.execute(
                "UPDATE swap_report SET status = ?, reason = ?, error = ?, asked_s = ? WHERE script = ? AND id = ?",
                (report.status, report.reason, report.error, report.asked_s, one.script, report.id),
            )

    # What became of one.

    def follow(self, one: Offered, source: Source, tip: int) -> Offered:
        """Read the blocks that are new for a swap, or all of them after a reorganisation; ChainFault."""
        [(read, block)] = self._book.rows("SELECT read, block FROM swap WHERE script = ?", one.script)
        first, newest = read + 1, source.hash_at(tip)
        from_start = not block or block != source.hash_at(read)
        if from_start:
            first = max(source.first, one.offered_at - _SLACK if one.offered_at else self._book.first_height)
        # What this source cannot show again stays stored.
        whole_from = max(source.first, getattr(source, "stored_from", 0))
        self._read_claims_again(one, source, range(whole_from, first))
        coins, related = set(self.coins(one)), []
        for height, transactions in source.blocks([one.script], first, tip):
            for seen in transactions:
                if locked_by(seen, one) or not coins.isdisjoint(seen.spends):
                    coins |= locked_by(seen, one).keys()
                    self.receive_claim(one, seen)
                    related.append((height, seen))
        # One database transaction: a read that fails halfway must not leave a funded swap looking unfunded.
        with self._book.writing() as db:
            if from_start:
                replaced = one.script, whole_from
                db.execute("DELETE FROM swap_tx WHERE script = ? AND height >= ?", replaced)
                db.execute("DELETE FROM swap_coin WHERE script = ? AND height >= ?", replaced)
            for height, seen in related:
                _store(db, one, seen, height)
            db.execute("UPDATE swap SET read = ?, block = ? WHERE script = ?", (tip, newest, one.script))
            if not one.provider and (amounts := self.coins(one).values()):
                db.execute("UPDATE swap SET sats = ? WHERE script = ?", (max(amounts), one.script))
        return self.at(one.script)[0]

    def _read_claims_again(self, one: Offered, source: Source, heights: range) -> None:
        """Ask again for claims that were served without their preimage: the backend may be an honest one now."""
        query = "SELECT height FROM swap_tx WHERE script = ? AND txid = ?"
        for txid in self.claims_without_receipt(one):
            for (height,) in self._book.rows(query, one.script, txid):
                if height in heights:
                    # A backend that no longer has this block must not stop the other swaps from being read.
                    with suppress(ChainFault):
                        for _, transactions in source.blocks([one.script], height, height):
                            for seen in transactions:
                                if seen.txid == txid:
                                    self.receive_claim(one, seen)

    def receive_claim(self, one: Offered, seen: Seen) -> bool:
        """Keep the preimage as the receipt, if this transaction shows it."""
        preimage = seen.raw and preimage_in(seen.raw, one.swap)
        if preimage:
            with self._book.writing() as db:
                db.execute("UPDATE swap SET preimage = ? WHERE script = ?", (preimage, one.script))
        return bool(preimage)

    def keep_refund(self, one: Offered, psbt: bytes) -> None:
        """So that the same command asks for the same transaction."""
        with self._book.writing() as db:
            db.execute("UPDATE swap SET refund = ? WHERE script = ?", (psbt, one.script))

    def spent(self, one: Offered) -> set[OutPoint]:
        """What its transactions in blocks have spent."""
        return {point for seen in self._seen(one) for point in seen.spends}

    def locked(self, one: Offered) -> dict[OutPoint, int]:
        """Its coins in blocks that nothing has spent, with their amounts."""
        spent = self.spent(one)
        return {point: sats for point, sats in self.coins(one).items() if point not in spent}

    def state(self, one: Offered) -> SwapState:
        """Return how far a swap is. One that was claimed stays LOCKED until its preimage is known."""
        if one.preimage:
            return SwapState.PAID
        if self.locked(one) or self.claims_without_receipt(one):
            return SwapState.LOCKED
        return SwapState.REFUNDED if self.coins(one) else SwapState.OFFERED

    def claims_without_receipt(self, one: Offered) -> list[bytes]:
        """Return the txids of spends that are not refunds, while no preimage is known.

        Only the preimage allows such a spend, so the backend removed or altered its witness, which no txid covers.
        """
        if one.preimage:
            return []
        return [seen.txid for seen in self._spends(one) if not self._is_refund(one, seen)]

    def has_reorged_refund(self, one: Offered) -> bool:
        """Return True if a stored refund is no longer in a block, so that the provider may claim after all."""
        refunds = (seen for seen in self._spends(one) if self._is_refund(one, seen))
        return any(self._book.state(seen.txid) is not OnChain.CONFIRMED for seen in refunds)

    def _spends(self, one: Offered) -> list[Seen]:
        coins = self.coins(one).keys()
        return [seen for seen in self._seen(one) if not coins.isdisjoint(seen.spends)]

    def _is_refund(self, one: Offered, seen: Seen) -> bool:
        """Judge by the outputs, which the txid covers. A claim that sends this wallet a token amount is no refund."""
        if len(self._book.own_outputs(seen.txid)) != len(seen.pays):
            return False
        coins = self.coins(one)
        taken_sats = sum(coins.get(point, 0) for point in seen.spends)
        if 2 * sum(sats for _, sats in seen.pays) > taken_sats:
            return True
        # Our own refund may have paid most of a small swap as its fee.
        next_change = self._book.next_place(CHANGE)
        return (
            bool(one.refund)
            and read_spend(one.refund, self._book.wallet, next_change=next_change).txid == seen.txid
        )

    def read_to(self, one: Offered) -> int:
        """Up to which block it was followed."""
        return int(self._book.rows("SELECT read FROM swap WHERE script = ?", one.script)[0][0])

    def coins(self, one: Offered) -> dict[OutPoint, int]:
        """All that blocks have locked in it, spent or not."""
        pruned = self._book.rows("SELECT txid, vout, sats FROM swap_coin WHERE script = ?", one.script)
        return {OutPoint(txid, vout): sats for txid, vout, sats in pruned} | {
            point: sats for seen in self._seen(one) for point, sats in locked_by(seen, one).items()
        }

    def _seen(self, one: Offered) -> list[Seen]:
        query = "SELECT raw FROM swap_tx WHERE script = ? AND raw <> x''"
        return [Seen.read(raw) for (raw,) in self._book.rows(query, one.script)]


def _store(db: sqlite3.Connection, one: Offered, seen: Seen, height: int) -> None:
    if seen.raw:
        db.execute("REPLACE INTO swap_tx VALUES (?, ?, ?, ?)", (one.script, seen.txid, seen.raw, height))
        return
    for point, sats in locked_by(seen, one).items():
        db.execute(
            "REPLACE INTO swap_coin VALUES (?, ?, ?, ?, ?)",
            (one.script, point.txid, point.vout, sats, height),
        )


def locked_by(seen: Seen, one: Offered) -> dict[OutPoint, int]:
    """The coins that a transaction locks in a swap, with their amounts."""
    return {
        OutPoint(seen.txid, vout): sats
        for vout, (script, sats) in enumerate(seen.pays)
        if script == one.script
    }
