"""Loads the state machine's input from the wallet database. The work does not grow with the number of old payments."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from enum import Enum, auto

from assent._client.payment_state.database.index import PaymentIndex
from assent._client.payment_state.rules.graph import Tx, TxGraph
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import FINAL_DEPTH, Payment
from assent._client.payment_state.swaps import load_lockups
from chain.source import ChainTx
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.swaps import Swaps
from cluster.protocol.records.client.payments import PaymentKind
from taproot import OutPoint

__all__ = ["Extent", "load_state"]


class Extent(Enum):
    """Which payments a state has, besides those that are asked for and all that decide their status.

    A program can have thousands of payments that are broadcast but not final. Only the chain, or a record about another
    payment, changes those, so the wallet service leaves them out between blocks.
    """

    NONE = auto()
    ACTIVE = auto()
    """Those of `PaymentIndex.active`. This is enough to request and to broadcast, and to select confirmed coins."""
    UNCONFIRMED = auto()
    """Also those with an unconfirmed transaction. This is enough to select coins where no conflict rule applies."""
    ALL = auto()
    """All whose result is not final."""


def load_state(
    book: WalletDb,
    index: PaymentIndex,
    swaps: Swaps,
    tip: int | None,
    now_ms: int,
    also: Iterable[bytes],
    extent: Extent,
) -> PaymentState:
    """Return the state of the payments of `extent`, and of those with the ids `also`.

    `tip` is the height that the chain backend last reported, or None if it cannot be reached.
    """
    with book.reading():
        loader = _Loader(book, index, swaps, tip)
        if extent is Extent.ALL:
            loader.add_recent()
        if extent in (Extent.UNCONFIRMED, Extent.ALL):
            loader.add_unconfirmed()
        listed = index.unclosed() if extent is Extent.ALL else () if extent is Extent.NONE else index.active()
        loader.add_payments([*listed, *also])
    return loader.state(now_ms)


class _Loader:
    """Collects payments, and follows their attempts to parents, conflicting transactions and other payments."""

    def __init__(self, book: WalletDb, index: PaymentIndex, swaps: Swaps, tip: int | None) -> None:
        self._book, self._index, self._swaps, self._height = book, index, swaps, book.height
        self.is_current = tip is not None and self._height >= tip
        self._batches_of: dict[bytes, list[bytes]] = {}
        self.payments: dict[bytes, Payment] = {}
        self.txs: dict[bytes, Tx] = {}
        self._queued_payments: list[bytes] = []
        self._queued_txs: list[bytes] = []
        self._followed: set[bytes] = set()
        self._unknown: set[OutPoint] = set()
        self._given: set[OutPoint] = set()
        self._reverted = book.reverted()

    def state(self, now_ms: int) -> PaymentState:
        """Return the state of the payments that were added."""
        for member_id, batch_ids in self._batches_of.items():
            batches = [self.payments[batch_id] for batch_id in batch_ids if batch_id in self.payments]
            self.payments[member_id] = _as_member(self.payments[member_id], batches)
        payments = {payment.id: payment for payment in sorted(self.payments.values(), key=lambda p: p.number)}
        missing = frozenset(self._unknown - self._given)
        return PaymentState(payments, TxGraph(self._height, self.is_current, self.txs, missing), now_ms)

    def add_recent(self) -> None:
        """Add the transactions of the blocks that are not final yet."""
        for (txid,) in self._book.rows("SELECT txid FROM tx WHERE height > ?", self._height - FINAL_DEPTH):
            self._add_stored(txid)

    def add_unconfirmed(self) -> None:
        """Add the unconfirmed transactions, unless a rescan may be under way."""
        if self.is_current:
            self._queued_txs += (
                txid for (txid,) in self._book.rows("SELECT txid FROM tx WHERE height IS NULL")
            )

    def add_payments(self, payment_ids: Iterable[bytes]) -> None:
        """Add these payments with everything that decides their status."""
        self._queued_payments += payment_ids
        while self._queued_payments or self._queued_txs:
            if self._queued_payments:
                self._add_payment(self._queued_payments.pop())
            else:
                self._follow(self._queued_txs.pop())

    def _add_payment(self, payment_id: bytes) -> None:
        payment = None if payment_id in self.payments else self._index.load(payment_id)
        if payment is None:
            return
        if payment.channel is None and (lockups := load_lockups(self._swaps, payment)):
            payment = replace(payment, lockups=lockups)
        self.payments[payment_id] = payment
        if payment.record.replaces:
            self._queued_payments.append(payment.record.replaces)
        if payment.batch_id:
            self._batches_of[payment_id] = self._index.queue.batches(payment_id)
            self._queued_payments += self._batches_of[payment_id]
        for attempt in payment.attempts:
            self.txs[attempt.txid] = Tx(attempt.inputs, self._height_of(payment, attempt.txid))
            self._queued_txs.append(attempt.txid)
            if payment.has_given_inputs:
                self._given |= attempt.inputs
        if payment.record.kind is PaymentKind.REFUND:
            self._add_swap(payment.record.reference)

    def _height_of(self, payment: Payment, txid: bytes) -> int | None:
        rows = self._book.rows("SELECT height FROM tx WHERE txid = ?", txid)
        if rows and (rows[0][0] is not None or self.is_current):
            return None if rows[0][0] is None else int(rows[0][0])
        settled = payment.settled
        return settled.height if settled is not None and settled.txid == txid else None

    def _add_swap(self, script: bytes) -> None:
        """Add the confirmed transactions of a swap, since a provider's claim touches no coin of the wallet."""
        for raw, height in self._book.rows(
            "SELECT raw, height FROM swap_tx WHERE script = ? AND raw <> x''", script
        ):
            tx = ChainTx.read(raw)
            if self._index.owner(tx.txid) is None:
                self.txs[tx.txid] = Tx(frozenset(tx.spends), height)
            else:
                self._queued_txs.append(tx.txid)

    def _add_stored(self, txid: bytes) -> None:
        if txid not in self.txs:
            for (height,) in self._book.rows("SELECT height FROM tx WHERE txid = ?", txid):
                inputs = self._book.rows("SELECT txid, vout FROM spend WHERE by = ?", txid)
                self.txs[txid] = Tx(frozenset(OutPoint(*outpoint) for outpoint in inputs), height)

    def _follow(self, txid: bytes) -> None:
        """Add a transaction's payment and, if it is unconfirmed, its parents and its confirmed rivals."""
        owner = self._index.owner(txid)
        if owner is not None and owner not in self.payments:
            self._add_payment(owner)
        self._add_stored(txid)
        if txid in self._followed or txid not in self.txs or self.txs[txid].height is not None:
            return
        self._followed.add(txid)
        for outpoint in self.txs[txid].inputs:
            self._follow_input(outpoint)

    def _follow_input(self, outpoint: OutPoint) -> None:
        query = "SELECT s.by FROM spend s JOIN tx t ON t.txid = s.by WHERE s.txid = ? AND s.vout = ? AND t.height >= 0"
        self._queued_txs += (rival for (rival,) in self._book.rows(query, outpoint.txid, outpoint.vout))
        self._add_stored(outpoint.txid)
        parent = self.txs.get(outpoint.txid)
        is_confirmed = parent is not None and parent.height is not None
        if not is_confirmed:
            self._queued_txs.append(outpoint.txid)
        if not is_confirmed and self._index.owner(outpoint.txid) is not None:
            return  # the change of an attempt exists or not according to its payment's status
        listed = "SELECT 1 FROM coin WHERE txid = ? AND vout = ? AND NOT unlisted"
        if outpoint.txid in self._reverted or not self._book.rows(listed, outpoint.txid, outpoint.vout):
            self._unknown.add(outpoint)


def _as_member(member: Payment, batches: Sequence[Payment]) -> Payment:
    """Give a member the attempts and the final result of its batches. Only those of the latest are still intended."""
    if not batches:
        return member
    earlier = (replace(a, stop=a.stop or batch.stop) for batch in batches[:-1] for a in batch.paying)
    results = [batch.settled for batch in batches]
    paid = next((result for result in results if result is not None and result.txid), None)
    settled = paid or (results[-1] if all(results) else None)
    return replace(member, attempts=(*earlier, *batches[-1].attempts), settled=settled)
