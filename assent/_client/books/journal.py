"""Lists the rows of a wallet's books in order, holding one block's transactions in memory at a time.

The rows follow the chain's transactions and not the payments, so they add up by construction.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from heapq import merge

from assent._client.books.channel_rows import ChannelRows
from assent._client.books.rows import Row, RowKind
from assent._client.books.transactions import RowMaker, StoredTx
from assent._client.payees.knowing import KnownNames
from assent._client.payment_state.channel_history import movements
from assent._client.syncing.state import SyncedWallet
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = [
    "Period",
    "block_rows",
    "journal",
    "opening_row",
    "payment_rows",
    "reverted_rows",
    "sort_time_s",
    "unconfirmed_rows",
]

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
is_paid AND settled IS NOT NULL
    AND NOT EXISTS (SELECT 1 FROM payment_attempt CROSS JOIN tx USING (txid) WHERE payment = p.id AND height >= 0)
"""
_NOT_PAID = "NOT is_paid"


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


_ALWAYS = Period()


def journal(wallet: SyncedWallet, period: Period, payees: KnownNames, *, with_unpaid: bool) -> Iterator[Row]:
    """Yield the rows of a period. If it has a start, the first row is the balance before it.

    `with_unpaid` adds the payments that have moved no money. Call this inside one `reading` of the database.
    """
    channels = ChannelRows(wallet.ledger) if is_channel_wallet(wallet.known.wallet.charter) else None
    maker = RowMaker(wallet, {} if channels is None else channels.transfers, payees)
    if period.from_s is not None:
        yield opening_row(_moved(wallet, maker, channels, Period(until_s=period.from_s)), period.from_s)
    yield from _moved(wallet, maker, channels, period)
    if with_unpaid:
        for page in _pages(wallet.book, _NOT_PAID):
            for rows in _unpaid(wallet, maker, page, period).values():
                yield from rows


def opening_row(earlier: Iterable[Row], time_s: int) -> Row:
    """Return the row that stands for all rows before a period."""
    sats = msat = 0
    for row in earlier:
        sats += row.change_sats
        msat += row.channel_change_msat
    return Row(kind=RowKind.OPENING, time_s=time_s, sats=sats, channel_msat=msat or None)


def sort_time_s(row: Row) -> int:
    """Return the time by which a row is merged with others."""
    return row.time_s or 0


def block_rows(wallet: SyncedWallet, maker: RowMaker, height: int) -> Iterator[Row]:
    """Return the rows of the transactions in one block."""
    return _rows(maker, _transactions(wallet.book, "height = ?", height), _ALWAYS)


def unconfirmed_rows(wallet: SyncedWallet, maker: RowMaker, period: Period = _ALWAYS) -> Iterator[Row]:
    """Yield the rows that count and have no known block."""
    yield from _rows(maker, _transactions(wallet.book, "height IS NULL AND txid NOT IN uncounted"), period)
    if period.has(wallet.ledger.synced_s or 0):  # all that is known is that they were spent by then
        yield from (maker.of_unlisted(txid, vout) for txid, vout in _unlisted(wallet.book))


def reverted_rows(wallet: SyncedWallet, maker: RowMaker, period: Period = _ALWAYS) -> Iterator[Row]:
    """Yield the rows of the deposits that a reorg took back."""
    for tx in _transactions(wallet.book, "height IS NULL AND reverted"):
        if period.has(tx.time_s):
            yield from maker.of_reverted(tx)


def payment_rows(
    wallet: SyncedWallet, maker: RowMaker, numbers: Collection[int]
) -> Iterator[tuple[int, Iterable[Row], Iterable[Row]]]:
    """Yield each payment's number, its rows if it was paid in a pruned block, and its rows if it is unpaid."""
    query = f"SELECT number, id, {_PAID_UNSEEN}, {_NOT_PAID} FROM payment_record p WHERE number = ?"  # noqa: S608
    payments = [row for number in numbers for row in wallet.book.rows(query, number)]
    unpaid_ids = [payment_id for _, payment_id, _, is_unpaid in payments if is_unpaid]
    unpaid = _unpaid(wallet, maker, unpaid_ids, _ALWAYS)
    for number, payment_id, is_unseen, _ in payments:
        pruned = _paid_in_pruned_blocks(wallet, [payment_id] if is_unseen else [])
        yield number, _rows(maker, pruned, _ALWAYS), unpaid.get(payment_id, ())


def _moved(
    wallet: SyncedWallet, maker: RowMaker, channels: ChannelRows | None, period: Period
) -> Iterator[Row]:
    """Return the transactions' rows in the order of the blocks, and those of channels between them by time."""
    if channels is None:
        return _movements(wallet, maker, period)
    payments = (row for moved in movements(wallet.ledger) for row in maker.of_channels(moved))
    unexplained = channels.unexplained()
    off_chain = merge(channels.changes(), payments, unexplained, key=sort_time_s)
    return merge(
        _movements(wallet, maker, period),
        (row for row in off_chain if period.has(sort_time_s(row))),
        key=sort_time_s,
    )


def _movements(wallet: SyncedWallet, maker: RowMaker, period: Period) -> Iterator[Row]:
    for page in _pages(wallet.book, _PAID_UNSEEN):
        yield from _rows(maker, _paid_in_pruned_blocks(wallet, page), period)
    yield from _rows(maker, _confirmed(wallet.book), period)
    yield from unconfirmed_rows(wallet, maker, period)
    yield from reverted_rows(wallet, maker, period)


def _rows(maker: RowMaker, transactions: Iterable[StoredTx], period: Period) -> Iterator[Row]:
    return (row for tx in transactions if period.has(tx.time_s) for row in maker.of_transaction(tx))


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


def _pages(book: WalletDb, condition: str) -> Iterator[list[bytes]]:
    """Yield the ids of the payments that meet a condition, oldest first."""
    query = (
        f"SELECT number, id FROM payment_record p WHERE number > ? AND {condition} ORDER BY number LIMIT ?"  # noqa: S608
    )
    number = 0
    while page := book.rows(query, number, _PAGE):
        yield [payment_id for _, payment_id in page]
        number = page[-1][0]


def _paid_in_pruned_blocks(wallet: SyncedWallet, payment_ids: list[bytes]) -> Iterator[StoredTx]:
    """Yield the transactions that only the record log knows, because the database was rebuilt from a pruned backend."""
    for payment in filter(None, map(wallet.ledger.index.load, payment_ids)):
        settled = payment.settled
        if settled is not None and wallet.book.raw(settled.txid) is None:
            yield StoredTx(settled.txid, settled.height, payment.record.at_ms // 1000, None, 0, 1)


def _unpaid(
    wallet: SyncedWallet, maker: RowMaker, payment_ids: list[bytes], period: Period
) -> dict[bytes, list[Row]]:
    counted = "SELECT 1 FROM tx WHERE txid = ? AND (height IS NOT NULL OR txid NOT IN uncounted)"
    state = wallet.ledger.state_of(*payment_ids)
    rows = {}
    for payment in map(state.payments.__getitem__, payment_ids):
        is_listed = any(wallet.book.rows(counted, attempt.txid) for attempt in payment.paying)
        is_listed |= payment.channel is not None and payment.channel.is_unproven
        if not is_listed and not payment.members and period.has(payment.record.at_ms // 1000):
            rows[payment.id] = maker.of_unpaid(state, payment)
    return rows
