"""Payments that were begun: on the disk before a node sees them, so that none is made twice."""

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
    """How far a payment is, in the words that people and scripts read."""

    ASKED = "asked"
    SIGNED = "signed"
    SENT = "sent"
    CONFIRMED = "confirmed"
    REPLACED = "replaced"
    FAILED = "failed"


NEVER_SENT = "no backend has been given it"
"""The `why` of a signed payment that has certainly not left this machine. Any other may be on the network."""

ASKED_FOR_S = 24 * 3600
"""So long the nodes may answer a request, and no other payment takes its coins."""

ROUND_TRIP_S = ROUND_TRIP_MS // 1000
"""The same where an offline device is to sign."""


def paying(paid: Iterable[Payment], *, everything: bool = False, leaf: str = "") -> str:
    """Return the stored intention of a payment on the chain."""
    return str(PaymentKey.to_pay(paid, everything=everything, leaf=leaf))


def meant_by(invoice: Invoice) -> str:
    """Return the stored intention of the payment of an invoice."""
    return str(PaymentKey.to_pay_invoice(invoice))


def leaf_of(meant: str) -> str:
    """Return the recovery leaf of a stored intention; empty for the ordinary way."""
    return PaymentKey.parse(meant).leaf


@dataclass(frozen=True, slots=True)
class PendingPayment:
    """One payment: what was meant, the PSBT that the nodes are asked to sign, and its transaction's id.

    `replaces` is the transaction whose place it takes; empty for a first one. `intention` is the stored text, to be
    used as a key only; `meant` is what it says.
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
        """Its intention, parsed."""
        return PaymentKey.parse(self.payment_key)

    @property
    def leaf(self) -> str:
        """The recovery leaf by which it spends; empty for the ordinary way."""
        return self.meant.leaf


@dataclass(frozen=True, slots=True)
class Typed:
    """A payment that was typed on another device, so that no command here waits for it."""

    begun: PendingPayment
    device: str
    sats: int
    at_s: int


class Payments:
    """The payments of one wallet, in its book's file."""

    def __init__(self, book: WalletDb) -> None:
        self._book, self._looked_at = book, 0
        book.lay_out(_TABLES)

    def begin(
        self, payment_key: str, psbt: bytes, txid: bytes, coins: Iterable[OutPoint], *, replaces: bytes = b""
    ) -> PendingPayment:
        """Write one down before anybody is asked; StateError when another command did since this one looked."""
        with self._book.writing() as db:
            if self._newest() != self._looked_at:
                raise StateError("another command began a payment at the same time: give this one again")
            return self._write(
                db,
                PendingPayment(0, payment_key, int(time.time()), psbt, txid, replaces, State.ASKED, ""),
                coins,
            )

    def store(self, earlier: Iterable[tuple[str, bytes, bytes, Iterable[OutPoint]]]) -> None:
        """Earlier tries (intention, PSBT, txid, coins) of which this file knows nothing; it has no payment yet."""
        with self._book.writing() as db:
            for payment_key, psbt, txid, coins in earlier if self.is_empty else ():
                self._write(
                    db,
                    PendingPayment(0, payment_key, 0, psbt, txid, b"", State.FAILED, "not known here"),
                    coins,
                )

    @property
    def is_empty(self) -> bool:
        """Whether no payment was ever begun here, or the file was lost since."""
        return self._newest() == 0

    @staticmethod
    def _write(db: Connection, one: PendingPayment, coins: Iterable[OutPoint]) -> PendingPayment:
        row = (one.payment_key, one.made_s, one.psbt, one.txid, one.replaces, one.state.value, one.why)
        number = int(db.execute("INSERT INTO payment VALUES (NULL, ?, ?, ?, ?, ?, ?, ?)", row).lastrowid or 0)
        db.executemany("INSERT INTO promised VALUES (?, ?, ?)", [(c.txid, c.vout, number) for c in coins])
        return replace(one, number=number)

    def move(self, number: int, state: State, why: str = "") -> None:
        """How far it has come, and since when."""
        with self._book.writing() as db:
            db.execute(
                "UPDATE payment SET state = ?, why = ?, made_s = ? WHERE number = ?",
                (state.value, why, int(time.time()), number),
            )

    def open(self, payment_key: str) -> PendingPayment | None:
        """The payment of this intention that has not ended, if there is one.

        The chain has the last word: a node may refuse a transaction and pass it on, and a miner may take the one that
        was replaced.
        """
        self._looked_at = self._newest()
        return next(filter(self._is_alive, self._unended(payment_key)), None)

    def _is_alive(self, one: PendingPayment) -> bool:
        """Whether it stands on the chain, or may still be asked for: nothing else has taken its coins."""
        stands = self._book.state(one.txid)
        if stands is OnChain.CONFIRMED:  # until its command has said so
            return self.has_command(one)
        if stands is not OnChain.UNKNOWN:
            return stands is not OnChain.REPLACED
        taken = self._book.spenders(self._coins(one))
        return one.state is State.ASKED and taken in ({}, {one.replaces: False})

    def shared(self, payment_key: str, coins: Iterable[OutPoint]) -> list[set[OutPoint]]:
        """For each try of this intention that ended and may yet be mined: those of the coins that it would take away.

        A payment that spends one of them pays once, whichever transaction is mined.
        """
        found, held = [], set(coins)
        for one in self._unended(payment_key):
            spent = self._coins(one)
            rivals = self._book.spenders(spent)
            if not any(rivals.values()):
                after = set[bytes]().union(*map(self._book.hanging_on, rivals))
                found.append({coin for coin in held if coin in spent or coin.txid in after})
        return found

    def note_offline(self, begun: PendingPayment) -> None:
        """An offline device is to sign it, which may take days."""
        with self._book.writing() as db:
            db.execute("INSERT OR IGNORE INTO offline VALUES (?)", (begun.number,))

    def is_offline(self, begun: PendingPayment) -> bool:
        """Whether that was noted."""
        return bool(self._book.rows("SELECT 1 FROM offline WHERE number = ?", begun.number))

    def note_typed(self, begun: PendingPayment, device: str, sats: int) -> None:
        """This device wants the payment made."""
        with self._book.writing() as db:
            db.execute(
                "REPLACE INTO typed VALUES (?, ?, ?, ?)", (begun.number, device, sats, int(time.time()))
            )

    def note_followed(self, begun: PendingPayment) -> None:
        """A command goes on with this payment. It may be given again, and must then find the same one."""
        with self._book.writing() as db:
            db.execute("REPLACE INTO followed VALUES (?)", (begun.number,))

    def has_command(self, begun: PendingPayment) -> bool:
        """Whether a command here began it or went on with it."""
        query = "SELECT 1 FROM typed WHERE number = ? AND number NOT IN followed"
        return not self._book.rows(query, begun.number)

    def typed(self) -> list[Typed]:
        """What other devices asked for and is not known to be in a block, the newest first."""
        query = "SELECT t.* FROM typed t JOIN payment USING (number) WHERE state <> ? ORDER BY number DESC"
        return [
            Typed(next(self._those("SELECT * FROM payment WHERE number = ?", number)), *rest)
            for number, *rest in self._book.rows(query, State.CONFIRMED.value)
        ]

    def last_paid_s(self, payment_key: str) -> int:
        """When a payment of this intention was last made that is in a block; 0 if none was."""
        query = "SELECT max(t.at_s) FROM payment JOIN tx t USING (txid) WHERE intention = ? AND height IS NOT NULL"
        return int(self._book.rows(query, payment_key)[0][0] or 0)

    @property
    def looked_at(self) -> int:
        """The number of the newest payment when `open` was last asked: what was decided then rests on it."""
        return self._looked_at

    def unfinished(self) -> list[PendingPayment]:
        """Those that the network has not got yet, and that can still be made; the oldest first.

        One that its owner began to cancel is left out: only its own command may still send it.
        """
        query = (
            "SELECT * FROM payment WHERE state = ? OR (state = ? AND made_s > iif(number IN offline, ?, ?))"
        )
        found = self._those(query + " ORDER BY number", State.SIGNED.value, *_being_asked())
        replacements = self._book.rows("SELECT replaces, intention FROM payment WHERE replaces <> x''")
        cancelled = {txid for txid, text in replacements if PaymentKey.parse(text).purpose is Purpose.CANCEL}
        wanted = (one for one in found if one.txid not in cancelled)
        return [
            one
            for one in wanted
            if self._is_alive(one) and self._book.state(one.txid) is not OnChain.CONFIRMED
        ]

    def of(self, txid: bytes) -> PendingPayment | None:
        """The payment that this transaction makes, if it was begun here."""
        return next(self._those("SELECT * FROM payment WHERE txid = ? ORDER BY number DESC", txid), None)

    def replacing(self, txid: bytes, *, cancels: bool) -> PendingPayment | None:
        """What was begun to bump or cancel a transaction, or is that transaction, and was not sent yet."""
        self._looked_at = self._newest()
        found = self._those(
            "SELECT * FROM payment WHERE (replaces = ? AND state = ?) OR (txid = ? AND state = ? AND replaces <> x'')"
            " ORDER BY number DESC",
            *(txid, State.ASKED.value, txid, State.SIGNED.value),
        )
        return next((one for one in found if (one.meant.purpose is Purpose.CANCEL) == cancels), None)

    def _newest(self) -> int:
        return int(self._book.rows("SELECT coalesce(max(number), 0) FROM payment")[0][0])

    def _unended(self, payment_key: str) -> Iterator[PendingPayment]:
        """The newest first."""
        query = "SELECT * FROM payment WHERE intention = ? AND state <> ? ORDER BY number DESC"
        return self._those(query, payment_key, State.CONFIRMED.value)

    def _those(self, query: str, *values: object) -> Iterator[PendingPayment]:
        for number, payment_key, made_s, psbt, txid, replaces, state, why in self._book.rows(query, *values):
            yield PendingPayment(number, payment_key, made_s, psbt, txid, replaces, State(state), why)

    def _coins(self, one: PendingPayment) -> set[OutPoint]:
        rows = self._book.rows("SELECT txid, vout FROM promised WHERE number = ?", one.number)
        return {OutPoint(txid, vout) for txid, vout in rows}

    def promised(self) -> set[OutPoint]:
        """Coins of payments that are being asked for: no other payment takes them."""
        rows = self._book.rows(
            "SELECT p.txid, p.vout FROM promised p JOIN payment USING (number)"
            " WHERE state = ? AND made_s > iif(number IN offline, ?, ?)",
            *_being_asked(),
        )
        return {OutPoint(txid, vout) for txid, vout in rows}

    def unsent(self) -> set[bytes]:
        """Return the signed transactions that are not known to be on the network: nothing may hang on them.

        A block is evidence too, whether or not a command saw it.
        """
        query = "SELECT txid FROM payment JOIN tx USING (txid) WHERE state = ? AND height IS NULL"
        return {txid for (txid,) in self._book.rows(query, State.SIGNED.value)}


def _being_asked() -> tuple[str, int, int]:
    """The state of a request that lives, and since when it may have it: for an offline device, and otherwise."""
    return State.ASKED.value, int(time.time()) - ROUND_TRIP_S, int(time.time()) - ASKED_FOR_S
