"""Looks up payments through channels and our own invoices. No query reads the ones that have ended."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from assent._client.payment_state.database.doubts import NOT_DOUBTED
from assent._client.payment_state.database.unrecorded import note_answers, verdicts_column, verdicts_in
from assent._client.payment_state.rules.by_channel import ByChannel
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import (
    ChannelOrderRecord,
    ChannelRequestRecord,
    ChannelResultRecord,
    InvoiceCancelledRecord,
    InvoicePaidRecord,
    InvoiceRecord,
)
from cluster.protocol.requests.service.payment_results import NodeVerdict

__all__ = ["ChannelIndex", "InvoiceIndex", "Requested", "StoredInvoice"]

_PAYMENT = "SELECT body, request, result, requests, progress, trouble, verdicts FROM channel_payment WHERE payment = ?"

_REQUESTED = """
SELECT c.payment, c.request_id, c.token, c.progress, p.stop IS NOT NULL, c.result IS NOT NULL, c.verdicts IS NOT NULL
FROM channel_payment c CROSS JOIN payment_record p USING (number) WHERE c.stage > 0 AND c.stage = 1
"""

_WAITING = f"FROM channel_payment WHERE stage > 0 AND stage = 2 AND {NOT_DOUBTED}"


class Requested(NamedTuple):
    """A payment whose request has not ended."""

    payment: bytes
    request_id: bytes
    token: bytes
    progress: str
    is_stopped: bool
    is_paid: bool
    has_verdicts: bool = False


class ChannelIndex:
    """The payments through channels of one wallet database."""

    def __init__(self, book: WalletDb) -> None:
        self._book = book

    def load(self, payment_id: bytes) -> ByChannel | None:
        """Return what is known of a payment, or None if it does not go through channels."""
        for order, request, result, requests, progress, trouble, said in self._book.rows(
            _PAYMENT, payment_id
        ):
            return ByChannel(
                decode(order, ChannelOrderRecord),
                request and decode(request, ChannelRequestRecord),
                result and decode(result, ChannelResultRecord),
                requests,
                progress,
                trouble,
                verdicts_in(said),
            )
        return None

    def requested(self) -> list[Requested]:
        """Return the payments whose request has not ended."""
        return [Requested(*row) for row in self._book.rows(_REQUESTED)]

    def waiting_tokens(self) -> Iterator[bytes]:
        """Yield the id of each token that has a payment without a request. That of no token is empty."""
        [(token,)] = self._book.rows(f"SELECT min(token) {_WAITING}")
        while token is not None:
            yield token
            [(token,)] = self._book.rows(f"SELECT min(token) {_WAITING} AND token > ?", token)

    def waiting(self, token: bytes, most: int) -> list[bytes]:
        """Return the ids of a token's oldest `most` payments that have no request."""
        query = f"SELECT payment {_WAITING} AND token = ? ORDER BY number LIMIT ?"
        return self._ids(query, token, max(0, most))

    def count_waiting(self, token: bytes) -> int:
        """Return how many payments of a token have no request."""
        return self._book.scalar(f"SELECT count(*) {_WAITING} AND token = ?", token)

    def overdue(self, now_ms: int) -> list[bytes]:
        """Return the ids of the payments without a request whose deadline has passed."""
        query = f"SELECT payment FROM channel_payment WHERE stage = 2 AND deadline_ms <= ? AND {NOT_DOUBTED}"  # noqa: S608
        return self._ids(query, now_ms)

    def unreported(self, most: int) -> list[bytes]:
        """Return the ids of up to `most` payments that may have changed since their last event."""
        return self._ids(
            "SELECT payment FROM channel_payment WHERE NOT is_reported ORDER BY number LIMIT ?", most
        )

    def store_accounts(self, accounts: Iterable[tuple[str, str, bytes]]) -> None:
        """Store the host's progress and trouble for each payment id."""
        if rows := list(accounts):
            with self._book.writing() as db:
                db.executemany(
                    "UPDATE channel_payment SET progress = ?, trouble = ?, is_reported = 0 WHERE payment = ?",
                    rows,
                )

    def store_trouble(self, payment_ids: Iterable[bytes], text: str) -> None:
        """Store why the host does not go on with these payments."""
        with self._book.writing() as db:
            db.executemany(
                "UPDATE channel_payment SET trouble = ? WHERE payment = ?",
                ((text, id_) for id_ in payment_ids),
            )

    def store_obstacle(self, text: str) -> None:
        """Store why no request can be made now."""
        with self._book.writing() as db:
            db.execute(
                "UPDATE channel_payment SET trouble = ?1 WHERE stage > 0 AND stage = 2 AND trouble <> ?1",
                (text,),
            )

    def store_verdicts(self, payment_id: bytes, verdicts: Sequence[NodeVerdict]) -> None:
        """Store the latest verdicts on a payment's request."""
        with self._book.writing() as db:
            note_answers(db, payment_id, verdicts, is_delayed=False)
            db.execute(
                "UPDATE channel_payment SET verdicts = ?, is_reported = 0 WHERE payment = ?",
                (verdicts_column(verdicts), payment_id),
            )

    def _ids(self, query: str, *values: object) -> list[bytes]:
        return [payment_id for (payment_id,) in self._book.rows(query, *values)]


class StoredInvoice(NamedTuple):
    """One of our invoices. `number` is its position among them."""

    number: int
    record: InvoiceRecord
    paid: InvoicePaidRecord | None
    cancelled: InvoiceCancelledRecord | None

    @property
    def has_ended(self) -> bool:
        """True if it is paid or cancelled. If it is both, it counts as paid."""
        return self.paid is not None or self.cancelled is not None


class InvoiceIndex:
    """The invoices that this client has made for one wallet."""

    def __init__(self, book: WalletDb) -> None:
        self._book = book

    def with_hash(self, payment_hash: bytes) -> StoredInvoice | None:
        """Return the invoice with this payment hash, or None."""
        return next(iter(self._select("hash = ?", payment_hash)), None)

    def with_key(self, key: str) -> StoredInvoice | None:
        """Return the invoice that was made with this key, or None."""
        return next(iter(self._select("key = ? AND key <> ''", key)), None)

    def starting_with(self, digits: str) -> list[StoredInvoice]:
        """Return up to two invoices whose payment hash starts with these hex digits."""
        return self._select(
            "hash BETWEEN ? AND ? LIMIT 2", *(bytes.fromhex(digits.ljust(64, d)) for d in "0f")
        )

    def newest(self, most: int, below: int = 2**62) -> list[StoredInvoice]:
        """Return up to `most` invoices whose number is less than `below`, newest first."""
        return self._select("number < ? ORDER BY number DESC LIMIT ?", below, max(0, most))

    def unreported(self, most: int) -> list[StoredInvoice]:
        """Return up to `most` paid or cancelled invoices that have no event yet."""
        return self._select("NOT is_reported ORDER BY number LIMIT ?", most)

    def watched(self, after: int, most: int) -> list[tuple[int, bytes]]:
        """Return the number and the hash of the next `most` invoices that may still turn out to be paid."""
        query = "SELECT number, hash FROM own_invoice WHERE is_watched AND number > ? ORDER BY number LIMIT ?"
        return self._book.rows(query, after, most)

    def unwatch(self, hashes: Sequence[bytes]) -> None:
        """Store that the host need not be asked about these invoices any more."""
        if hashes:
            with self._book.writing() as db:
                db.executemany("UPDATE own_invoice SET is_watched = 0 WHERE hash = ?", zip(hashes))

    def _select(self, condition: str, *values: object) -> list[StoredInvoice]:
        tables = "own_invoice LEFT JOIN cancelled_invoice USING (hash)"
        query = f"SELECT number, body, paid, cancelled FROM {tables} WHERE {condition}"  # noqa: S608
        return [_invoice(row) for row in self._book.rows(query, *values)]


def _invoice(row: Sequence[Any]) -> StoredInvoice:
    number, body, paid, cancelled = row
    return StoredInvoice(
        number,
        decode(body, InvoiceRecord),
        paid and decode(paid, InvoicePaidRecord),
        cancelled and decode(cancelled, InvoiceCancelledRecord),
    )
