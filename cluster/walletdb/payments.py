"""Tracks outgoing payments. Each is stored before it is sent for signing, so a retry cannot pay the payee twice."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from sqlite3 import Connection

from cluster.errors import StateError
from cluster.messages.offline import ROUND_TRIP_MS
from cluster.walletdb.database import WalletDb
from cluster.walletdb.payment_key import PaymentKey, Purpose
from cluster.walletdb.states import OnChain
from taproot import Invoice, OutPoint, Payment

_TABLES = """
CREATE TABLE IF NOT EXISTS payment
    (number INTEGER PRIMARY KEY, intention TEXT, made_s INTEGER, psbt BLOB, txid BLOB, replaces BLOB,
    state TEXT, why TEXT) STRICT;
CREATE TABLE IF NOT EXISTS promised (txid BLOB, vout INTEGER, number INTEGER, PRIMARY KEY (txid, vout, number)) STRICT;
CREATE TABLE IF NOT EXISTS typed (number INTEGER PRIMARY KEY, device TEXT, sats INTEGER, at_s INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS offline (number INTEGER PRIMARY KEY) STRICT;
CREATE TABLE IF NOT EXISTS followed (number INTEGER PRIMARY KEY) STRICT;
"""


class State(StrEnum):
    """The state of a payment. The values appear in output that scripts parse."""

    ASKED = "asked"
    SIGNED = "signed"
    SENT = "sent"
    CONFIRMED = "confirmed"
    REPLACED = "replaced"
    FAILED = "failed"


NEVER_SENT = "no backend has been given it"
"""The `why` of a signed payment that never left this machine. Any other `why` means that it may have been broadcast."""

ASKED_FOR_S = 24 * 3600
"""How long the nodes have to answer a request, and so how long its coins stay reserved."""

ROUND_TRIP_S = ROUND_TRIP_MS // 1000
"""How long coins stay reserved for a request that an air-gapped signer must sign."""


def onchain_key(paid: Iterable[Payment], *, everything: bool = False, leaf: str = "") -> str:
    """Return the text that identifies an on-chain payment by its outputs, so that a repeat can be detected."""
    return str(PaymentKey.to_pay(paid, everything=everything, leaf=leaf))


def invoice_key(invoice: Invoice) -> str:
    """Return the text that identifies a Lightning invoice payment by its hash, so that a repeat can be detected."""
    return str(PaymentKey.to_pay_invoice(invoice))


def leaf_of(payment_key: str) -> str:
    """Return the name of the recovery leaf that a stored payment spends through, or "" for an ordinary payment."""
    return PaymentKey.parse(payment_key).leaf


@dataclass(frozen=True, slots=True)
class PendingPayment:
    """An outgoing payment as stored in the wallet database, with its PSBT, txid and state.

    `payment_key` encodes its payees and amounts for lookups; read them through `meant`. `replaces` is the txid
    that this payment replaces by RBF, or empty.
    """

    number: int
    payment_key: str
    made_s: int
    psbt: bytes
    txid: bytes
    replaces: bytes
    state: State
    why: str

    @property
    def meant(self) -> PaymentKey:
        """The parsed `payment_key`: the payment's kind, payees and amounts."""
        return PaymentKey.parse(self.payment_key)

    @property
    def leaf(self) -> str:
        """The recovery leaf that the payment spends by, or "" for the main spend path."""
        return self.meant.leaf


@dataclass(frozen=True, slots=True)
class RemotePayment:
    """A payment that was entered on another device, such as a phone, so no local command is waiting for it."""

    begun: PendingPayment
    device: str
    sats: int
    at_s: int


class Payments:
    """The payments of one wallet, stored in its database."""

    def __init__(self, book: WalletDb) -> None:
        self._database, self._looked_at = book, 0
        book.lay_out(_TABLES)

    def begin(
        self, payment_key: str, psbt: bytes, txid: bytes, coins: Iterable[OutPoint], *, replaces: bytes = b""
    ) -> PendingPayment:
        """Store a new payment. Raise StateError if another process added one since our last `open` or `replacing`."""
        with self._database.writing() as db:
            if self._newest() != self._looked_at:
                raise StateError(
                    "another payment started at the same time; run this command again",
                    code="concurrent-payment",
                )
            return self._write(
                db,
                PendingPayment(0, payment_key, int(time.time()), psbt, txid, replaces, State.ASKED, ""),
                coins,
            )

    def store(self, earlier: Iterable[tuple[str, bytes, bytes, Iterable[OutPoint]]]) -> None:
        """Refill an empty database with past payment attempts, marked as failed. Do nothing if it has payments."""
        with self._database.writing() as db:
            for payment_key, psbt, txid, coins in earlier if self.is_empty else ():
                self._write(
                    db,
                    PendingPayment(0, payment_key, 0, psbt, txid, b"", State.FAILED, "not known here"),
                    coins,
                )

    @property
    def is_empty(self) -> bool:
        """True if no payment is stored, because none was started here or the database was lost."""
        return self._newest() == 0

    @staticmethod
    def _write(db: Connection, payment: PendingPayment, coins: Iterable[OutPoint]) -> PendingPayment:
        row = (
            payment.payment_key,
            payment.made_s,
            payment.psbt,
            payment.txid,
            payment.replaces,
            payment.state.value,
            payment.why,
        )
        number = int(db.execute("INSERT INTO payment VALUES (NULL, ?, ?, ?, ?, ?, ?, ?)", row).lastrowid or 0)
        db.executemany("INSERT INTO promised VALUES (?, ?, ?)", [(c.txid, c.vout, number) for c in coins])
        return replace(payment, number=number)

    def move(self, number: int, state: State, why: str = "") -> None:
        """Set the state of payment `number`, with `why` as the explanation, and set its timestamp to now."""
        with self._database.writing() as db:
            db.execute(
                "UPDATE payment SET state = ?, why = ?, made_s = ? WHERE number = ?",
                (state.value, why, int(time.time()), number),
            )

    def open(self, payment_key: str) -> PendingPayment | None:
        """Return an unfinished earlier attempt at the payment `payment_key`, for the caller to resume, or None.

        A transaction's state on the chain takes priority over its stored state, because even a transaction that
        was reported as rejected or replaced can still confirm.
        """
        self._looked_at = self._newest()
        return next(filter(self._is_alive, self._unconfirmed(payment_key)), None)

    def _is_alive(self, payment: PendingPayment) -> bool:
        """Return True if `payment` can still succeed, or has confirmed and its command has yet to report that."""
        chain_state = self._database.state(payment.txid)
        if chain_state is OnChain.CONFIRMED:  # stays open until its command has reported the confirmation
            return self.has_command(payment)
        if chain_state is not OnChain.UNKNOWN:
            return chain_state is not OnChain.REPLACED
        conflicts = self._database.spenders(self._coins(payment))
        return payment.state is State.ASKED and conflicts in ({}, {payment.replaces: False})

    def shared(self, payment_key: str, coins: Iterable[OutPoint]) -> list[set[OutPoint]]:
        """Return sets of `coins` such that spending one coin from each set prevents paying the payee twice.

        There is one set for each earlier attempt at the payment `payment_key` that could still confirm.
        Spending any coin in that set conflicts with that attempt.
        """
        conflict_sets, held = [], set(coins)
        for attempt in self._unconfirmed(payment_key):
            spent = self._coins(attempt)
            conflicts = self._database.spenders(spent)
            if not any(conflicts.values()):
                descendants = set[bytes]().union(*map(self._database.with_descendants, conflicts))
                conflict_sets.append({coin for coin in held if coin in spent or coin.txid in descendants})
        return conflict_sets

    def note_offline(self, payment: PendingPayment) -> None:
        """Record that an air-gapped signer must sign the payment, which may take days."""
        with self._database.writing() as db:
            db.execute("INSERT OR IGNORE INTO offline VALUES (?)", (payment.number,))

    def is_offline(self, payment: PendingPayment) -> bool:
        """Return True if the payment is recorded as needing an air-gapped signer."""
        return bool(self._database.rows("SELECT 1 FROM offline WHERE number = ?", payment.number))

    def note_remote(self, payment: PendingPayment, device: str, sats: int) -> None:
        """Record that the payment was entered on `device`, such as a phone, rather than by a local command."""
        with self._database.writing() as db:
            db.execute(
                "REPLACE INTO typed VALUES (?, ?, ?, ?)", (payment.number, device, sats, int(time.time()))
            )

    def note_resumed(self, payment: PendingPayment) -> None:
        """Record that a command on this machine took over a payment begun on another device, so a rerun finds it."""
        with self._database.writing() as db:
            db.execute("REPLACE INTO followed VALUES (?)", (payment.number,))

    def has_command(self, payment: PendingPayment) -> bool:
        """Return True if a local command started or resumed the payment."""
        query = "SELECT 1 FROM typed WHERE number = ? AND number NOT IN followed"
        return not self._database.rows(query, payment.number)

    def typed(self) -> list[RemotePayment]:
        """Return the payments entered on other devices that are not known to be confirmed, newest first."""
        query = "SELECT t.* FROM typed t JOIN payment USING (number) WHERE state <> ? ORDER BY number DESC"
        return [
            RemotePayment(next(self._select("SELECT * FROM payment WHERE number = ?", number)), *rest)
            for number, *rest in self._database.rows(query, State.CONFIRMED.value)
        ]

    def last_paid_s(self, payment_key: str) -> int:
        """Return the Unix time of the latest confirmed payment with the same payees and amounts, or 0 if none."""
        query = "SELECT max(t.at_s) FROM payment JOIN tx t USING (txid) WHERE intention = ? AND height IS NOT NULL"
        return int(self._database.rows(query, payment_key)[0][0] or 0)

    @property
    def looked_at(self) -> int:
        """The number of the newest payment when `open` or `replacing` last ran. `begin` fails if a newer one exists."""
        return self._looked_at

    def unfinished(self) -> list[PendingPayment]:
        """Return the payments that are not yet broadcast and can be resumed, oldest first.

        Payments that the user began to cancel are omitted, so that they are never broadcast automatically.
        """
        query = (
            "SELECT * FROM payment WHERE state = ? OR (state = ? AND made_s > iif(number IN offline, ?, ?))"
        )
        candidates = self._select(query + " ORDER BY number", State.SIGNED.value, *_live_request_params())
        replacements = self._database.rows("SELECT replaces, intention FROM payment WHERE replaces <> x''")
        cancelled = {txid for txid, text in replacements if PaymentKey.parse(text).purpose is Purpose.CANCEL}
        wanted = (payment for payment in candidates if payment.txid not in cancelled)
        return [
            payment
            for payment in wanted
            if self._is_alive(payment) and self._database.state(payment.txid) is not OnChain.CONFIRMED
        ]

    def of(self, txid: bytes) -> PendingPayment | None:
        """Return the stored payment with this txid, or None."""
        return next(self._select("SELECT * FROM payment WHERE txid = ? ORDER BY number DESC", txid), None)

    def replacing(self, txid: bytes, *, cancels: bool) -> PendingPayment | None:
        """Return the RBF replacement of `txid` that is waiting to be signed or broadcast, or None.

        `cancels` selects a cancellation instead of a fee bump. For a signed replacement, pass its own txid.
        """
        self._looked_at = self._newest()
        candidates = self._select(
            "SELECT * FROM payment WHERE (replaces = ? AND state = ?) OR (txid = ? AND state = ? AND replaces <> x'')"
            " ORDER BY number DESC",
            *(txid, State.ASKED.value, txid, State.SIGNED.value),
        )
        return next(
            (payment for payment in candidates if (payment.meant.purpose is Purpose.CANCEL) == cancels), None
        )

    def _newest(self) -> int:
        return int(self._database.rows("SELECT coalesce(max(number), 0) FROM payment")[0][0])

    def _unconfirmed(self, payment_key: str) -> Iterator[PendingPayment]:
        """Return the stored attempts at the payment `payment_key` that are not marked confirmed, newest first."""
        query = "SELECT * FROM payment WHERE intention = ? AND state <> ? ORDER BY number DESC"
        return self._select(query, payment_key, State.CONFIRMED.value)

    def _select(self, query: str, *values: object) -> Iterator[PendingPayment]:
        for number, payment_key, made_s, psbt, txid, replaces, state, why in self._database.rows(
            query, *values
        ):
            yield PendingPayment(number, payment_key, made_s, psbt, txid, replaces, State(state), why)

    def _coins(self, payment: PendingPayment) -> set[OutPoint]:
        rows = self._database.rows("SELECT txid, vout FROM promised WHERE number = ?", payment.number)
        return {OutPoint(txid, vout) for txid, vout in rows}

    def promised(self) -> set[OutPoint]:
        """Return the coins reserved by payments that await signatures. No other payment may spend them."""
        rows = self._database.rows(
            "SELECT p.txid, p.vout FROM promised p JOIN payment USING (number)"
            " WHERE state = ? AND made_s > iif(number IN offline, ?, ?)",
            *_live_request_params(),
        )
        return {OutPoint(txid, vout) for txid, vout in rows}

    def unsent(self) -> set[bytes]:
        """Return the txids of signed payments that are neither known to be broadcast nor confirmed.

        Their outputs must not be spent.
        """
        query = "SELECT txid FROM payment JOIN tx USING (txid) WHERE state = ? AND height IS NULL"
        return {txid for (txid,) in self._database.rows(query, State.SIGNED.value)}


def _live_request_params() -> tuple[str, int, int]:
    """Return SQL parameters for unexpired signing requests: (state, cutoff time if air-gapped, normal cutoff time)."""
    return State.ASKED.value, int(time.time()) - ROUND_TRIP_S, int(time.time()) - ASKED_FOR_S
