"""A program that knows a wallet only from its events and its books, and the check that it then knows the truth."""

from __future__ import annotations

import csv
from collections.abc import Iterable

from payments.bitcoin import Bitcoin
from payments.oracle import FINAL, Oracle

from assent._client.books.export import csv_lines
from assent._client.payment_state.events.event_log import EventLog, WalletEvent
from assent._client.payment_state.events.reporting import record_events
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.syncing.state import SyncedWallet
from cluster.errors import StateError
from taproot import RECEIVE


def read_books(lines: Iterable[str]) -> list[dict[str, str]]:
    """Parse the books, and check that each balance follows from the one before."""
    header, *others = lines
    rows, balance_sats = list(csv.DictReader([header.removeprefix("\ufeff"), *others], strict=True)), 0
    for row in rows:
        balance_sats += int(row["sats"]) - int(row["fee"] or 0)
        assert int(row["balance"]) == balance_sats, "books: a balance does not follow from the one before"
    return rows


def check_books(wallet: SyncedWallet, oracle: Oracle, total_sats: int) -> None:
    """Check that the books add up to the chain, and name each payment with its true status."""
    rows = read_books(csv_lines(wallet, with_unpaid=True))
    assert int(rows[-1]["balance"]) == total_sats, "books: the last balance is not the chain's"
    assert all(row["kind"] not in ("pruned", "shared") for row in rows), "books: an amount is unexplained"
    state = wallet.ledger.state(*oracle.payments)
    for payment_id, noted in oracle.payments.items():
        if noted.members:
            continue  # the books and the events name a batch's members instead
        own = [row for row in rows if row["id"].lstrip("'") == payment_id.hex()]
        assert {row["status"] for row in own} == {state.status(state.payments[payment_id])}, "books: a status"
        is_paid = bool(oracle.depth(noted) and noted.record.outputs)
        assert any(int(row["sats"]) for row in own) == is_paid, "books: a payee's row"


class Follower:
    """Replays one client's events. It catches up from the books at its start, and when its cursor has expired."""

    def __init__(self, bitcoin: Bitcoin) -> None:
        self._bitcoin, self._cursor = bitcoin, None
        self._payments: dict[str, tuple[str, bool, str | None]] = {}
        self._deposits: dict[str, str] = {}
        self._known: set[str] = set()

    def check(self, wallet: SyncedWallet, state: PaymentState) -> None:
        """Have a command's last changes logged, and `compare`."""
        record_events(wallet.ledger, state)  # a broadcast's evidence is logged by the next refresh
        self.compare(wallet, state)

    def compare(self, wallet: SyncedWallet, state: PaymentState) -> None:
        """Read the new events of a client that has just synced, and compare the result with the facts."""
        for event in self._news(wallet):
            self._replay(event)
        for payment in (payment for payment in state.payments.values() if not payment.members):
            told = self._payments.get(payment.id.hex())
            now = (
                state.status(payment),
                state.is_final(payment),
                state.paying_txid(payment)[::-1].hex() or None,
            )
            is_old = told is None and state.is_final(payment) and payment.id.hex() in self._known
            assert is_old or told == now, f"events: the last one says {told}, but the payment is {now}"
        mined = {
            f"{txid[::-1].hex()}:{vout}": "final" if self._bitcoin.depth(txid) >= FINAL else "confirmed"
            for txid, vout in wallet.book.rows("SELECT txid, vout FROM coin WHERE branch = ?", RECEIVE)
            if self._bitcoin.depth(txid)
        }
        told_mined = {coin: told for coin, told in self._deposits.items() if told != "reverted"}
        assert told_mined == mined, "events: the deposits differ from the chain's"

    def _news(self, wallet: SyncedWallet) -> list[WalletEvent]:
        log = EventLog(wallet.book)
        try:
            if self._cursor is not None:
                return log.after(self._cursor, 10_000)
        except StateError as error:
            assert error.code == "cursor-expired"
        rows = read_books(csv_lines(wallet, with_unpaid=True))
        events, self._cursor = log.after(None, 10_000), log.latest()
        self._payments, self._known = {}, {row["id"].lstrip("'") for row in rows}
        final = {row["id"] for row in rows if row["kind"] == "deposit" and int(row["confirmations"]) >= FINAL}
        logged = {f"{event.deposit.txid}:{event.deposit.vout}" for event in events if event.deposit}
        self._deposits = dict.fromkeys(final - logged, "final")
        return events

    def _replay(self, event: WalletEvent) -> None:
        self._cursor, what = event.cursor, event.type.partition(".")[2]
        if (deposit := event.deposit) is not None:
            coin = f"{deposit.txid}:{deposit.vout}"
            before = "reverted" if what == "confirmed" else "confirmed"
            assert self._deposits.get(coin, "reverted") == before, f"events: {event.type} is out of turn"
            self._deposits[coin] = what
            return
        payment = event.payment
        if payment.id == payment.batch:
            assert what == "approval", f"events: {event.type} is about a whole batch"
            return
        status, is_final, _ = self._payments.get(payment.id, (None, False, None))
        assert not is_final, f"events: {event.type} came after the final result"
        assert what == payment.status or status == payment.status, "events: a status was not announced"
        self._payments[payment.id] = payment.status, what == "final", payment.txid
