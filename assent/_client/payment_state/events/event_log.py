"""A wallet's events, in its database, from which a reader resumes with a cursor (docs/reference/events.md).

`payment_events`, `deposit_events` and `leaf_events` decide what is logged.

An event's number follows the clock, with a random gap. With consecutive numbers, a restored copy of the database
would give a lost event's cursor, and so its `webhook-id`, to another event.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Sequence
from enum import StrEnum

from msgspec import Struct, msgpack

from assent._client.payment_state.events.event_tables import Epoch, lay_out_events, read_epoch
from assent._client.payment_state.rules.model import Status
from cluster.errors import StateError, UsageError
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import StopReason
from cluster.protocol.wallets.leaf_warnings import LeafWarning

__all__ = [
    "Change",
    "EventApproval",
    "EventDeposit",
    "EventForward",
    "EventInvoice",
    "EventLog",
    "EventLoopOut",
    "EventPayment",
    "EventType",
    "WalletEvent",
]

_CURSOR = re.compile(r"([0-9a-f]{16})-(0|[1-9][0-9]{0,17})")


class EventType(StrEnum):
    """What happened. The values appear in output that scripts parse."""

    PAYMENT_QUEUED = "payment.queued"
    PAYMENT_AWAITING_APPROVAL = "payment.awaiting_approval"
    PAYMENT_SIGNED = "payment.signed"
    PAYMENT_BROADCAST = "payment.broadcast"
    PAYMENT_CONFIRMED = "payment.confirmed"
    PAYMENT_CANCELLING = "payment.cancelling"
    PAYMENT_CANCELLED = "payment.cancelled"
    PAYMENT_WITHDRAWN = "payment.withdrawn"
    PAYMENT_FAILED = "payment.failed"
    PAYMENT_APPROVAL = "payment.approval"
    PAYMENT_FINAL = "payment.final"
    PAYMENT_PAID_AFTER_STOP = "payment.paid_after_stop"
    DEPOSIT_CONFIRMED = "deposit.confirmed"
    DEPOSIT_REVERTED = "deposit.reverted"
    DEPOSIT_FINAL = "deposit.final"
    INVOICE_PAID = "invoice.paid"
    INVOICE_CANCELLED = "invoice.cancelled"
    LOOP_OUT_DONE = "loop_out.done"
    LOOP_OUT_FAILED = "loop_out.failed"
    LOOP_OUT_LOST = "loop_out.lost"
    FORWARD_SETTLED = "forward.settled"
    FORWARD_LOST = "forward.lost"
    LEAF_OPENING = "leaf.opening"
    LEAF_OPEN = "leaf.open"


class EventApproval(Struct, frozen=True):
    """The answers to a payment's newest signing request, by name.

    Attributes:
        approved: the nodes and the people who have approved.
        refused: the nodes and the people who have refused.
        asked: the nodes that still wait for their owner or for approvers.
        delaying: the nodes whose policy makes the request wait for some time.
    """

    approved: tuple[str, ...]
    refused: tuple[str, ...]
    asked: tuple[str, ...]
    delaying: tuple[str, ...]


class EventPayment(Struct, frozen=True):
    """A payment as it was at the time of an event.

    Attributes:
        reason: why the payment was stopped, if it was and is not in a block.
        final: the result can no longer change.
        txid: the transaction that paid, or else the one most likely to.
        sats: what the payees get, without the fee.
        batch: the id of the batch that carries this payment, if any. A batch's `payment.approval` is about the
            whole batch, and `id` is then the same.
        request_id: the open signing request, if any.
        approval: set only in `payment.approval`.
        preimage, fee_msat: the receipt and the routing fee of a payment through channels, once they are known.
        source: the Lightning address, LNURL or offer that was asked for the invoice, if any.
        perhaps_paid: the nodes refused it because its invoice may have been paid elsewhere, or an equal
            transaction from elsewhere was mined in its place.
    """

    id: str
    key: str | None
    status: Status
    reason: StopReason | None
    final: bool
    txid: str | None
    sats: int
    batch: str | None
    request_id: str | None
    approval: EventApproval | None = None
    preimage: str | None = None
    fee_msat: int | None = None
    source: str | None = None
    perhaps_paid: bool = False


class EventDeposit(Struct, frozen=True):
    """An output that pays a receive address of the wallet. `txid` and `vout` identify it.

    Attributes:
        key: the key with which the address was requested, if any.
        label: the address's label.
        height: the height of its block; in `deposit.reverted`, that of the block that it has left.
        coinbase: it was mined, and cannot be spent before it has 100 confirmations.
    """

    txid: str
    vout: int
    address: str
    address_index: int
    key: str | None
    label: str
    sats: int
    height: int
    confirmations: int
    coinbase: bool


class EventInvoice(Struct, frozen=True):
    """An invoice of the wallet that was paid with at least `amount_msat`, or cancelled and so has no `preimage`."""

    payment_hash: str
    key: str | None
    note: str
    amount_msat: int
    preimage: str
    route: str | None = None


class EventLoopOut(Struct, frozen=True):
    """A loop out that has ended. The claim `txid` has brought `received_sats`, or else there is none."""

    id: str
    key: str | None
    amount_sats: int
    received_sats: int
    txid: str | None


class EventForward(Struct, frozen=True):
    """A forward that has ended, by the host's account. It earned `received_msat` less `sent_msat`, or lost that."""

    id: str
    payment_hash: str
    incoming_channel: str
    outgoing_channel: str
    received_msat: int
    sent_msat: int


class WalletEvent(Struct, frozen=True):
    """Something that happened to a `payment`, a `deposit` or an `invoice`. `time_ms` is when this client noticed it."""

    cursor: str
    type: EventType
    time_ms: int
    wallet: str
    payment: EventPayment | None = None
    deposit: EventDeposit | None = None
    invoice: EventInvoice | None = None
    cancelled_invoice: EventInvoice | None = None
    """Apart from `invoice`, since a program may credit every event that has that field."""
    loop_out: EventLoopOut | None = None
    forward: EventForward | None = None
    leaf: LeafWarning | None = None


class Change(Struct, frozen=True, omit_defaults=True):
    """An event without its place in the log."""

    type: EventType
    payment: EventPayment | None = None
    deposit: EventDeposit | None = None
    invoice: EventInvoice | None = None
    cancelled_invoice: EventInvoice | None = None
    loop_out: EventLoopOut | None = None
    forward: EventForward | None = None
    leaf: LeafWarning | None = None


_CHANGE = msgpack.Decoder(Change)


class EventLog:
    """The events of one wallet. Reading needs no lock and no network.

    A cursor is `EPOCH-NUMBER`. Numbers rise with the clock and have gaps, so that a database that is restored from an
    older copy does not give a lost event's cursor to another event.
    """

    def __init__(self, book: WalletDb) -> None:
        self._book = book
        lay_out_events(book)

    @property
    def epoch(self) -> Epoch:
        """The current epoch."""
        return read_epoch(self._book)

    def after(self, cursor: str | None, limit: int) -> list[WalletEvent]:
        """Return up to `limit` events after `cursor`, oldest first. None starts at the beginning of the epoch.

        Raises:
            UsageError: `invalid-cursor`, the text is no cursor.
            StateError: `cursor-expired`, this log does not have that event.
        """
        query = "SELECT number, time_ms, body FROM wallet_event WHERE position > ? ORDER BY position LIMIT ?"
        with self._book.reading():
            epoch = self.epoch
            rows = self._book.rows(query, self._position(epoch, cursor), max(0, limit))
        return [_event(epoch, *row) for row in rows]

    def latest(self) -> str:
        """Return the cursor after which only future events come."""
        with self._book.reading():
            return f"{self.epoch.id}-{self._last()[1]}"

    def before(self, time_ms: int) -> str:
        """Return the cursor after which the events from this time on come."""
        query = "SELECT number FROM wallet_event WHERE time_ms < ? ORDER BY position DESC LIMIT 1"
        with self._book.reading():
            return f"{self.epoch.id}-{next((number for (number,) in self._book.rows(query, time_ms)), 0)}"

    def count_after(self, cursor: str | None) -> int:
        """Return the number of events after `cursor`, in constant time. Raise as `after` does."""
        with self._book.reading():
            return self._last()[0] - self._position(self.epoch, cursor)

    def append(self, changes: Sequence[Change], now_ms: int) -> None:
        """Log changes. Call this in the transaction that marks them as reported."""
        with self._book.writing() as db:
            position, number = self._last()
            number = max(number, now_ms * 1000) + secrets.randbelow(1000)
            db.executemany(
                "INSERT INTO wallet_event VALUES (?, ?, ?, ?)",
                (
                    (position + step, number + step, now_ms, msgpack.encode(change))
                    for step, change in enumerate(changes, 1)
                ),
            )

    def _last(self) -> tuple[int, int]:
        rows = self._book.rows("SELECT position, number FROM wallet_event ORDER BY position DESC LIMIT 1")
        return (rows[0][0], rows[0][1]) if rows else (0, 0)

    def _position(self, epoch: Epoch, cursor: str | None) -> int:
        if cursor is None or cursor == f"{epoch.id}-0":
            return 0
        if (match := _CURSOR.fullmatch(cursor)) is None:
            raise UsageError(
                "this is not a cursor; pass the `cursor` of an event unchanged", code="invalid-cursor"
            )
        rows = self._book.rows("SELECT position FROM wallet_event WHERE number = ?", int(match[2]))
        if match[1] != epoch.id or not rows:
            raise StateError(
                f"the event log has no event {cursor}: the wallet database was rebuilt or restored, or the cursor is "
                "another wallet's; catch up from the export, and read on without a cursor",
                code="cursor-expired",
            )
        return int(rows[0][0])


def _event(epoch: Epoch, number: int, time_ms: int, body: bytes) -> WalletEvent:
    change = _CHANGE.decode(body)
    return WalletEvent(
        f"{epoch.id}-{number}",
        change.type,
        time_ms,
        epoch.wallet_name,
        change.payment,
        change.deposit,
        change.invoice,
        change.cancelled_invoice,
        change.loop_out,
        change.forward,
        change.leaf,
    )
