"""Gives a dashboard the rows of the books that have changed, in pages that each take little time."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from msgspec import DecodeError, msgpack

from assent._client.books import journal
from assent._client.books.change_log import Changes, Cursor, Item, add_open_payments, changes_after, start_log
from assent._client.books.channel_rows import ChannelRows, forward_row, pending_forward_rows
from assent._client.books.export import require_complete
from assent._client.books.groups import BooksPage, RowGroup, Section
from assent._client.books.rows import Row
from assent._client.books.signers import index_signers
from assent._client.books.transactions import RowMaker
from assent._client.books.unexplained import Amount
from assent._client.payees.knowing import KnownNames
from assent._client.payment_state.channel_history import Movement, numbered_movements
from assent._client.payment_state.events.event_log import EventLog
from assent._client.payment_state.forwards import numbered_forwards
from assent._client.payment_state.ledger import Ledger
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["BooksPages"]

_SIGNER_PAGES = 10


@dataclass(slots=True)
class _LightningAmounts:
    """The time and amount of each payment and paid invoice of a channel wallet, for the rows that depend on all."""

    cursor: Cursor | None = None
    by_number: dict[int, Amount] = field(default_factory=dict)

    def advance(self, ledger: Ledger) -> bool:
        """Read some changes, and return True if they were the last."""
        changes = changes_after(ledger.book, self.cursor, b"")
        if changes.is_first:
            self.by_number.clear()
        for at_ms, number, movement in _movements(ledger, changes):
            self.by_number[number] = at_ms, movement.entry.change_msat
        self.cursor = changes.cursor
        return not changes.has_more


@dataclass(slots=True)
class BooksPages:
    """Makes the pages of any wallet, for any number of readers. Only one thread at a time may use it."""

    _amounts: dict[bytes, _LightningAmounts] = field(default_factory=dict)

    def after(self, wallet: SyncedWallet, cursor: bytes) -> BooksPage:
        """Return the next page, or the first if `cursor` is unknown. Raise ChainError if the books are incomplete."""
        log = EventLog(wallet.book)
        require_complete(wallet, log)
        if not index_signers(wallet.ledger, _SIGNER_PAGES):
            return BooksPage(b"", is_first=True, has_more=True)
        start_log(wallet.book)
        payees = KnownNames(wallet)
        with wallet.book.reading():
            require_complete(wallet, log)
            return self._page(wallet, _decoded(cursor), payees)

    def _page(self, wallet: SyncedWallet, cursor: Cursor | None, payees: KnownNames) -> BooksPage:
        channels = ChannelRows(wallet.ledger) if is_channel_wallet(wallet.known.wallet.charter) else None
        transfers = {} if channels is None else channels.transfers
        maker = RowMaker(wallet, transfers, payees)
        context = hashlib.sha256(
            msgpack.encode((maker.names, payees.version, sorted(transfers.items())))
        ).digest()
        changes = changes_after(wallet.book, cursor, context)
        groups: list[RowGroup] = []
        if channels is not None:
            amounts = self._amounts.setdefault(wallet.ledger.wallet_id, _LightningAmounts())
            changes.has_more |= not amounts.advance(wallet.ledger)
            groups += _channel_groups(wallet, maker, changes)
            if not changes.has_more:
                groups += _channel_states(wallet, channels, amounts)
        if not changes.has_more:
            add_open_payments(wallet.book, changes)
            groups.append(_group(Section.UNCONFIRMED, 0, journal.unconfirmed_rows(wallet, maker)))
            groups.append(_group(Section.REVERTED, 0, journal.reverted_rows(wallet, maker)))
        groups += _chain_groups(wallet, maker, changes)
        return BooksPage(
            msgpack.encode(changes.cursor),
            changes.is_first,
            changes.has_more,
            tuple(groups),
            height=max(0, wallet.book.height),
            synced_s=wallet.ledger.synced_s or 0,
        )


def _decoded(cursor: bytes) -> Cursor | None:
    try:
        return msgpack.decode(cursor, type=Cursor)
    except (DecodeError, RecursionError):
        return None


def _chain_groups(wallet: SyncedWallet, maker: RowMaker, changes: Changes) -> Iterator[RowGroup]:
    for height in changes.items[Item.BLOCK]:
        yield _group(Section.BLOCK, height, journal.block_rows(wallet, maker, height))
    for number, pruned, unpaid in journal.payment_rows(wallet, maker, changes.items[Item.PAYMENT]):
        yield _group(Section.PRUNED, number, pruned)
        yield _group(Section.UNPAID, number, unpaid)


def _movements(ledger: Ledger, changes: Changes) -> Iterator[tuple[int, int, Movement]]:
    items = changes.items
    return numbered_movements(ledger, items[Item.PAYMENT], items[Item.INVOICE], items[Item.MOVEMENT])


def _channel_groups(wallet: SyncedWallet, maker: RowMaker, changes: Changes) -> Iterator[RowGroup]:
    for at_ms, number, moved in _movements(wallet.ledger, changes):
        yield _group(Section.LIGHTNING, number, maker.of_channels(moved), at_ms)
    for number, forward in numbered_forwards(wallet.book, changes.items[Item.FORWARD]):
        yield _group(Section.FORWARD, number, [forward_row(forward)])


def _channel_states(
    wallet: SyncedWallet, channels: ChannelRows, amounts: _LightningAmounts
) -> Iterator[RowGroup]:
    yield _group(Section.CHANNELS, 0, channels.pushes_and_closes())
    yield _group(Section.PENDING_FORWARDS, 0, pending_forward_rows(wallet.book))
    yield _group(Section.UNEXPLAINED, 0, channels.unexplained(amounts.by_number.values()))


def _group(section: Section, number: int, rows: Iterable[Row], at_ms: int = 0) -> RowGroup:
    return RowGroup(section, number, tuple(rows), at_ms)
