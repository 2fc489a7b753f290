"""Lists the rows of a wallet's books in order, holding one block's transactions in memory at a time."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from heapq import merge

from assent._client.books.channel_rows import ChannelRows
from assent._client.books.rows import Row, RowKind
from assent._client.books.transactions import RowMaker, StoredTx
from assent._client.payment_state.channel_history import movements
from assent._client.state import SyncedWallet
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["Period", "journal"]

_PAGE = 500

_TXS = """
SELECT txid, height, at_s, fee, minted, raw = x'' FROM tx t WHERE {} ORDER BY
    EXISTS (SELECT 1 FROM spend WHERE by = t.txid), (SELECT number FROM payment_attempt WHERE txid = t.txid), at_s, txid
"""
"""Deposits come before spends, so that the balance is not negative within a block."""

_UNLISTED = """
SELECT txid, vout FROM coin c WHERE unlisted AND txid NOT IN uncounted AND (txid, vout) > (?, ?)
    AND NOT EXISTS (SELECT 1 FROM spend s WHERE s.txid = c.txid AND s.vout = c.vout AND s.by NOT IN uncounted)
ORDER BY txid, vout LIMIT ?
"""

_PAID_UNSEEN = """
SELECT number, id FROM payment_record p WHERE number > ? AND is_paid AND settled IS NOT NULL
    AND NOT EXISTS (SELECT 1 FROM payment_attempt CROSS JOIN tx USING (txid) WHERE payment = p.id AND height >= 0)
ORDER BY number LIMIT ?
"""

_NOT_PAID = "SELECT number, id FROM payment_record WHERE number > ? AND NOT is_paid ORDER BY number LIMIT ?"


@dataclass(frozen=True, slots=True)
class Period:
    """The Unix times from `from_s` up to, but without, `until_s`. None leaves that end open."""

    from_s: int | None = None
    until_s: int | None = None

    def has(self, time_s: int) -> bool:
        """Return True if this time lies in the period."""
        return (self.from_s is None or time_s >= self.from_s) and (
            self.until_s is None or time_s < self.until_s
        )


def journal(wallet: SyncedWallet, period: Period, *, with_unpaid: bool) -> Iterator[Row]:
    """Yield the rows of a period. If it has a start, the first row is the balance before it.

    `with_unpaid` adds the payments that have moved no money. Call this inside one `reading` of the database.
    """
    channels = ChannelRows(wallet.ledger) if is_channel_wallet(wallet.known.wallet.charter) else None
    maker = RowMaker(wallet, {} if channels is None else channels.transfers)
    if period.from_s is not None:
        sats = msat = 0
        for row in _moved(wallet, maker, channels, Period(until_s=period.from_s)):
            sats, msat = sats + row.change_sats, msat + row.channel_change_msat
        yield Row(kind=RowKind.OPENING, time_s=period.from_s, sats=sats, channel_msat=msat or None)
    yield from _moved(wallet, maker, channels, period)
    if with_unpaid:
        yield from _unpaid(wallet, maker, period)


def _moved(
    wallet: SyncedWallet, maker: RowMaker, channels: ChannelRows | None, period: Period
) -> Iterator[Row]:
    """Return the transactions' rows in the order of the blocks, and those of channels between them by time."""
    if channels is None:
        return _movements(wallet, maker, period)
    payments = (row for moved in movements(wallet.ledger) for row in maker.of_channels(moved))
    unexplained = channels.unexplained(moved.entry for moved in movements(wallet.ledger))
    off_chain = merge(channels.changes(), payments, unexplained, key=_time_s)
    return merge(
        _movements(wallet, maker, period), (row for row in off_chain if period.has(_time_s(row))), key=_time_s
    )


def _time_s(row: Row) -> int:
    return row.time_s or 0


def _movements(wallet: SyncedWallet, maker: RowMaker, period: Period) -> Iterator[Row]:
    book = wallet.book

    def among(transactions: Iterator[StoredTx]) -> Iterator[StoredTx]:
        return (tx for tx in transactions if period.has(tx.time_s))

    for tx in among(_paid_in_pruned_blocks(wallet)):
        yield from maker.of_transaction(tx)
    for tx in among(_confirmed(book)):
        yield from maker.of_transaction(tx)
    for tx in among(_transactions(book, "height IS NULL AND txid NOT IN uncounted")):
        yield from maker.of_transaction(tx)
    if period.has(wallet.ledger.synced_s or 0):  # all that is known is that they were spent by then
        yield from (maker.of_unlisted(txid, vout) for txid, vout in _unlisted(book))
    for tx in among(_transactions(book, "height IS NULL AND reverted")):
        yield from maker.of_reverted(tx)


def _transactions(book: WalletDb, condition: str, *values: object) -> Iterator[StoredTx]:
    return map(StoredTx._make, book.rows(_TXS.format(condition), *values))


def _confirmed(book: WalletDb) -> Iterator[StoredTx]:
    height = -1
    while (height := book.rows("SELECT min(height) FROM tx WHERE height > ?", height)[0][0]) is not None:
        yield from _transactions(book, "height = ?", height)


def _unlisted(book: WalletDb) -> Iterator[tuple[bytes, int]]:
    last = (b"", 0)
    while page := book.rows(_UNLISTED, *last, _PAGE):
        yield from page
        last = page[-1]


def _pages(book: WalletDb, query: str) -> Iterator[list[bytes]]:
    """Yield the ids of the payments that a query selects, oldest first."""
    number = 0
    while page := book.rows(query, number, _PAGE):
        yield [payment_id for _, payment_id in page]
        number = page[-1][0]


def _paid_in_pruned_blocks(wallet: SyncedWallet) -> Iterator[StoredTx]:
    """Yield the transactions that only the record log knows, because the database was rebuilt from a pruned backend."""
    for page in _pages(wallet.book, _PAID_UNSEEN):
        for payment in filter(None, map(wallet.ledger.index.load, page)):
            settled = payment.settled
            if settled is not None and wallet.book.raw(settled.txid) is None:
                yield StoredTx(settled.txid, settled.height, payment.record.at_ms // 1000, None, 0, 1)


def _unpaid(wallet: SyncedWallet, maker: RowMaker, period: Period) -> Iterator[Row]:
    counted = "SELECT 1 FROM tx WHERE txid = ? AND (height IS NOT NULL OR txid NOT IN uncounted)"
    for page in _pages(wallet.book, _NOT_PAID):
        state = wallet.ledger.state_of(*page)
        for payment in map(state.payments.__getitem__, page):
            is_listed = any(wallet.book.rows(counted, attempt.txid) for attempt in payment.paying)
            is_listed |= payment.channel is not None and payment.channel.is_unproven
            if not is_listed and not payment.members and period.has(payment.record.at_ms // 1000):
                yield from maker.of_unpaid(payment, state.status(payment), state.paying_txid(payment))
