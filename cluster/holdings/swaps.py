"""The swaps of one wallet, in its book's file: their terms, and the transactions that lock and unlock their coins."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from chain.source import Seen, Source
from cluster.errors import UsageError
from cluster.holdings.book import Book
from cluster.holdings.states import SwapState
from taproot import Invoice, OutPoint, Swap
from taproot.invoices import NotProven
from taproot.swap_fields import MOST_RECEIPTS
from taproot.swaps import lockup_of, preimage_in, read_swap, write_swap

_TABLES = """
CREATE TABLE IF NOT EXISTS swap (script BLOB UNIQUE, hash BLOB, terms BLOB, sats INTEGER, provider TEXT,
    offered_at INTEGER, preimage BLOB, refund BLOB, read INTEGER, block BLOB) STRICT;
CREATE TABLE IF NOT EXISTS swap_tx
    (script BLOB, txid BLOB, raw BLOB, height INTEGER, PRIMARY KEY (script, txid)) STRICT;
"""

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

    def __init__(self, book: Book) -> None:
        self._book = book
        book.lay_out(_TABLES)

    def keep(self, swap: Swap, sats: int, provider: str = "", offered_at: int = 0) -> Offered:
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

    # What became of one.

    def follow(self, one: Offered, source: Source, tip: int) -> Offered:
        """Read the blocks that are new for it, or all of them after a reorganisation; ChainFault."""
        [(read, block)] = self._book.rows("SELECT read, block FROM swap WHERE script = ?", one.script)
        first, newest = read + 1, source.hash_at(tip)
        if not block or block != source.hash_at(read):
            first = max(source.first, one.offered_at - _SLACK if one.offered_at else self._book.first_height)
            with self._book.writing() as db:
                db.execute("DELETE FROM swap_tx WHERE script = ?", (one.script,))
                db.execute("UPDATE swap SET block = x'' WHERE script = ?", (one.script,))
        for height, found in source.blocks([one.script], first, tip):
            coins = set(self.coins(one))
            for seen in found:
                if locked_by(seen, one) or not coins.isdisjoint(seen.spends):
                    coins |= locked_by(seen, one).keys()
                    self.hear_claim(one, seen)
                    with self._book.writing() as db:
                        db.execute(
                            "REPLACE INTO swap_tx VALUES (?, ?, ?, ?)",
                            (one.script, seen.txid, seen.raw, height),
                        )
        with self._book.writing() as db:
            db.execute("UPDATE swap SET read = ?, block = ? WHERE script = ?", (tip, newest, one.script))
            if not one.provider and (amounts := self.coins(one).values()):
                db.execute("UPDATE swap SET sats = ? WHERE script = ?", (max(amounts), one.script))
        return self.at(one.script)[0]

    def hear_claim(self, one: Offered, seen: Seen) -> bool:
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
        """How far it is."""
        if one.preimage:
            return SwapState.PAID
        if self.locked(one):
            return SwapState.LOCKED
        return SwapState.REFUNDED if self.coins(one) else SwapState.OFFERED

    def read_to(self, one: Offered) -> int:
        """Up to which block it was followed."""
        return int(self._book.rows("SELECT read FROM swap WHERE script = ?", one.script)[0][0])

    def coins(self, one: Offered) -> dict[OutPoint, int]:
        """All that blocks have locked in it, spent or not."""
        return {point: sats for seen in self._seen(one) for point, sats in locked_by(seen, one).items()}

    def _seen(self, one: Offered) -> list[Seen]:
        query = "SELECT raw FROM swap_tx WHERE script = ? AND raw <> x''"
        return [Seen.read(raw) for (raw,) in self._book.rows(query, one.script)]


def locked_by(seen: Seen, one: Offered) -> dict[OutPoint, int]:
    """The coins that a transaction locks in a swap, with their amounts."""
    return {
        OutPoint(seen.txid, vout): sats
        for vout, (script, sats) in enumerate(seen.pays)
        if script == one.script
    }
