"""Logs what has changed in a wallet's payments and deposits, unless the state is only temporarily wrong.

Nothing that depends on the chain is reported while the tip is below the highest one seen, because a rescan, the
middle of a reorg and a lagging backend all look like lost confirmations. A new epoch of the log omits what is final,
because replaying every final deposit would flood receivers and risk crediting twice.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.database.address_keys import key_of_address
from assent._client.payment_state.database.channel_index import StoredInvoice
from assent._client.payment_state.database.queue import Stage
from assent._client.payment_state.events.event_log import (
    Change,
    EventDeposit,
    EventForward,
    EventInvoice,
    EventLog,
    EventLoopOut,
    EventType,
)
from assent._client.payment_state.events.payment_events import payment_updates, store_updates
from assent._client.payment_state.forwards import unreported_forwards
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import unreported_loops
from assent._client.payment_state.rules.graph import TxGraph
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import FINAL_DEPTH, Payment
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.channel_accounts import ForwardRecord
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from taproot import RECEIVE, Network, WalletPath

__all__ = ["Reporter", "record_events"]

_PAGE = 500

_DUE = """
SELECT txid FROM unreported_tx
UNION ALL SELECT txid FROM reported_deposit INDEXED BY deposit_not_final WHERE NOT is_final AND height <= ?1
"""

_CONFIRMED = """
SELECT txid, vout, place, sats, minted, height, height <= ?1 FROM tx CROSS JOIN coin USING (txid)
WHERE branch = 0 AND height IS NOT NULL
"""


def record_events(ledger: Ledger, state: PaymentState) -> None:
    """Log what changed since the last call of any process. Hold the client's lock, and load `state` under it."""
    ledger.record_facts()
    reporter = Reporter(ledger)
    if (
        state.payments is not ledger.last_reported
    ):  # the ledger loads them anew after any change of the database
        unsettled = (p for p in state.payments.values() if p.settled is None or not state.is_final(p))
        reporter.report(state, unsettled)
        ledger.last_reported = state.payments
    reporter.report_channels()
    reporter.report_closed(state)
    reporter.report_chain(state.graph)


class Reporter:
    """Writes a wallet's event log. Use one only while the client's lock is held."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger, self._book, self._log = ledger, ledger.book, EventLog(ledger.book)
        self._epoch = self._log.epoch

    def report(self, state: PaymentState, payments: Iterable[Payment]) -> None:
        """Log how these payments of `state` differ from their last report, in one transaction or with no write."""
        listed = list(payments)
        updates = list(payment_updates(self._book, state, listed, trusts_chain=self._trusts(state.graph)))
        if not updates:
            return
        with self._book.writing():
            started_ms = self._start(state.now_ms)
            if self._epoch.height is None:  # an import or a migration may have brought a long history
                old = {p.id for p in listed if p.is_imported or p.record.at_ms < started_ms}
                old -= {
                    p.id for p in listed if p.channel is not None
                }  # `is_reported` has left out the old ones
                # A program that has seen an event of a payment waits for the final one.
                old &= {u.id for u in updates if u.is_first_report}
                updates = [u._replace(changes=()) if u.is_final and u.id in old else u for u in updates]
            store_updates(self._book, updates)
            self._log.append([change for update in updates for change in update.changes], state.now_ms)

    def report_closed(self, state: PaymentState) -> None:
        """Report the queued payments, the members of batches, and payments that were closed unreported."""
        query = "SELECT id FROM unreported_payment LIMIT ?"
        while self._trusts(state.graph) and (ids := [row[0] for row in self._book.rows(query, _PAGE)]):
            closed, wanted = self._ledger.state_of(*ids), set(ids)
            if not self._trusts(closed.graph):
                return
            with self._book.writing() as db:
                self.report(closed, (payment for payment in closed.payments.values() if payment.id in wanted))
                db.executemany("DELETE FROM unreported_payment WHERE id = ?", zip(ids))

    def report_channels(self) -> None:
        """Report the payments through channels and the ended invoices. Neither depends on the chain."""
        index = self._ledger.index
        while ids := index.channels.unreported(_PAGE):
            state = self._ledger.state_of(*ids)
            with self._book.writing() as db:
                self.report(state, map(state.payments.__getitem__, ids))
                db.executemany("UPDATE channel_payment SET is_reported = 1 WHERE payment = ?", zip(ids))
                db.executemany("DELETE FROM unreported_payment WHERE id = ?", zip(ids))
        while invoices := index.invoices.unreported(_PAGE):
            with self._book.writing() as db:
                self._start(now_ms := self._ledger.now_ms())
                self._log.append([_invoice_ended(invoice) for invoice in invoices], now_ms)
                numbers = [(invoice.number,) for invoice in invoices]
                db.executemany("UPDATE own_invoice SET is_reported = 1 WHERE number = ?", numbers)
        while forwards := unreported_forwards(self._book, _PAGE):
            with self._book.writing() as db:
                self._start(now_ms := self._ledger.now_ms())
                self._log.append([_forward_ended(forward) for forward in forwards], now_ms)
                db.executemany(
                    "UPDATE forward SET is_reported = 1 WHERE id = ?", zip(it.id for it in forwards)
                )
        for loop in unreported_loops(self._book):
            with self._book.writing() as db:
                self._start(now_ms := self._ledger.now_ms())
                self._log.append([_loop_ended(loop, index.load(loop.payment))], now_ms)
                db.execute("UPDATE loop_out SET is_reported = 1 WHERE payment = ?", (loop.payment,))

    def report_chain(self, graph: TxGraph) -> None:
        """Report the deposits and recovery leaves, and store the tip. An epoch's first call skips final deposits."""
        tip = graph.height
        if not self._trusts(graph) or (
            tip == self._epoch.height and not has_deposit_changes(self._book, tip)
        ):
            return
        with self._book.writing() as db:
            if self._book.height != tip:  # another process has scanned or undone blocks meanwhile
                return
            now_ms = self._ledger.now_ms()
            self._start(now_ms)
            if self._epoch.height is None:
                skip_final_deposits(self._book, tip)
            self._log.append(take_deposit_changes(self._ledger, tip), now_ms)
            if self._book.wallet.leaves:
                from assent._client.payment_state.events.leaf_events import take_leaf_changes

                self._log.append(take_leaf_changes(self._ledger, self._epoch.id), now_ms)
            db.execute("UPDATE event_epoch SET height = ?", (tip,))
        self._epoch = self._log.epoch

    def _trusts(self, graph: TxGraph) -> bool:
        """Return False during a rescan or a reorg, and while the chain is shorter than it has been."""
        highest = self._epoch.height
        if highest is None or not graph.is_current:
            return graph.is_current or graph.height == highest
        is_new_chain = self._book.wallet.network is Network.REGTEST and graph.height <= highest - FINAL_DEPTH
        return graph.height >= highest or is_new_chain

    def _start(self, now_ms: int) -> int:
        """Start the epoch unless it has started, and return when that was. Call this inside `writing`."""
        if self._epoch.started_ms is not None:
            return self._epoch.started_ms
        assert self._ledger.party is not None  # only a client logs events
        wallets = wallets_of_client(self._ledger.party).wallets.items()
        names = (name for name, entry in wallets if entry.charter.wallet_id == self._ledger.wallet_id)
        self._book.rows("UPDATE event_epoch SET wallet_name = ?, started_ms = ?", next(names, ""), now_ms)
        waiting = "INSERT OR IGNORE INTO unreported_payment SELECT payment FROM payment_queue WHERE stage > ?"
        self._book.rows(waiting, Stage.UNSIGNED)
        self._epoch = self._log.epoch
        return now_ms


def _invoice_ended(invoice: StoredInvoice) -> Change:
    record, preimage = invoice.record, b"" if invoice.paid is None else invoice.paid.preimage
    facts = record.payment_hash.hex(), record.key or None, record.note, record.amount_msat, preimage.hex()
    ended = EventInvoice(*facts, record.route)
    if invoice.paid is None:
        return Change(EventType.INVOICE_CANCELLED, cancelled_invoice=ended)
    return Change(EventType.INVOICE_PAID, invoice=ended)


def _loop_ended(loop: LoopOutRecord, payment: Payment | None) -> Change:
    assert payment is not None
    assert payment.channel is not None  # they are stored together
    facts = loop.payment.hex(), payment.record.key or None, loop.offer.amount_sats
    if claim := loop.returned:
        return Change(
            EventType.LOOP_OUT_DONE, loop_out=EventLoopOut(*facts, claim.sats, claim.txid[::-1].hex())
        )
    has_paid = payment.channel.preimage or payment.channel.sent_msat
    kind = EventType.LOOP_OUT_LOST if has_paid else EventType.LOOP_OUT_FAILED
    return Change(kind, loop_out=EventLoopOut(*facts, 0, None))


def _forward_ended(forward: ForwardRecord) -> Change:
    ids = forward.id.hex(), forward.payment_hash.hex(), forward.incoming.hex(), forward.outgoing.hex()
    kind = EventType.FORWARD_SETTLED if forward.received_msat else EventType.FORWARD_LOST
    return Change(kind, forward=EventForward(*ids, forward.received_msat, forward.sent_msat))


# Finds the deposits that changed since they were last reported. The work does not grow with the history.


class _Deposit(NamedTuple):
    """A row of `reported_deposit`."""

    txid: bytes
    vout: int
    address_index: int
    sats: int
    is_coinbase: int
    height: int
    is_final: int


def skip_final_deposits(book: WalletDb, tip: int) -> None:
    """Start an epoch: mark the final deposits as reported, and the others as due. Call this inside `writing`."""
    book.rows(f"REPLACE INTO reported_deposit {_CONFIRMED} AND height <= ?1", _final_height(tip))
    book.rows("REPLACE INTO unreported_tx SELECT txid FROM tx WHERE height > ?", _final_height(tip))


def has_deposit_changes(book: WalletDb, tip: int) -> bool:
    """Return True if `take_deposit_changes` has anything to do."""
    return bool(book.rows(f"{_DUE} LIMIT 1", _final_height(tip)))


def take_deposit_changes(ledger: Ledger, tip: int) -> list[Change]:
    """Return what changed, reversals first, and mark it as reported. Call this in the transaction that logs it."""
    book, news = ledger.book, list[tuple[EventType, _Deposit]]()
    for txid in {txid for (txid,) in book.rows(_DUE, _final_height(tip))}:
        before = _by_vout(book, "SELECT * FROM reported_deposit WHERE txid = ?", txid)
        now = _by_vout(book, f"{_CONFIRMED} AND txid = ?2", _final_height(tip), txid)
        for vout in before.keys() | now.keys():
            news += _compare(before.get(vout), now.get(vout))
        book.rows("DELETE FROM reported_deposit WHERE txid = ?", txid)
        book.rows(f"INSERT INTO reported_deposit {_CONFIRMED} AND txid = ?2", _final_height(tip), txid)
    book.rows("DELETE FROM unreported_tx")
    news.sort(key=lambda new: (new[0] is not EventType.DEPOSIT_REVERTED, new[1].height, new[1][:2]))
    return [Change(kind, deposit=_facts(ledger, kind, deposit, tip)) for kind, deposit in news]


def _final_height(tip: int) -> int:
    return tip - FINAL_DEPTH + 1


def _by_vout(book: WalletDb, query: str, *values: object) -> dict[int, _Deposit]:
    return {row[1]: _Deposit(*row) for row in book.rows(query, *values)}


def _compare(before: _Deposit | None, now: _Deposit | None) -> list[tuple[EventType, _Deposit]]:
    """Return the events that lead from one state of a deposit to another. None means that no block has it."""
    if before is not None and now is not None and before.is_final and now.is_final:
        return []  # a rescan may correct a height that a pruned backend could only estimate
    has_stayed = before is not None and now is not None and before.height == now.height
    news = []
    if before is not None and not has_stayed:
        news.append((EventType.DEPOSIT_REVERTED, before))
    if now is not None and not has_stayed:
        news.append((EventType.DEPOSIT_CONFIRMED, now))
    if now is not None and now.is_final:
        news.append((EventType.DEPOSIT_FINAL, now))
    return news


def _facts(ledger: Ledger, kind: EventType, deposit: _Deposit, tip: int) -> EventDeposit:
    address = ledger.book.wallet.address(WalletPath(RECEIVE, deposit.address_index))
    return EventDeposit(
        txid=deposit.txid[::-1].hex(),
        vout=deposit.vout,
        address=address,
        address_index=deposit.address_index,
        key=key_of_address(ledger.book, deposit.address_index) or None,
        label=ledger.labels.get("addr", address),
        sats=deposit.sats,
        height=deposit.height,
        confirmations=0 if kind is EventType.DEPOSIT_REVERTED else max(1, tip - deposit.height + 1),
        coinbase=bool(deposit.is_coinbase),
    )
