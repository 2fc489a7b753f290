"""Reads the money that came or went through channels. This needs neither keys nor the network."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from assent._client.payment_state.database.sources import source_name
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import all_loops, loop_of
from assent._client.payment_state.rules.model import Payment
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.channel_accounts import MovementRecord
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from cluster.protocol.records.client.payments import (
    ChannelOrderRecord,
    ChannelResultRecord,
    InvoicePaidRecord,
    InvoiceRecord,
)

__all__ = [
    "LightningEntry",
    "Movement",
    "lightning_history",
    "moved_amounts",
    "movements",
    "numbered_movements",
]

_SENT = "SELECT moved_ms, number, payment, NULL, NULL FROM channel_payment WHERE moved_ms IS NOT NULL"
_RECEIVED = (
    "SELECT moved_ms, (1 << 40) + number, NULL, body, paid FROM own_invoice WHERE moved_ms IS NOT NULL"
)
_LISTED = "SELECT moved_ms, (1 << 41) + number, NULL, body, NULL FROM movement WHERE true"

_PAGE = 2_000


class LightningEntry(Struct, frozen=True):
    """Money that came or went through channels. Their balance changed by `msat` + `overpaid_msat` - `fee_msat`.

    Attributes:
        fee_msat: None for money that came, and until the members have certified what was sent.
        payment: the id of an outgoing payment.
        preimage: the receipt; None only for HTLCs that were lost in a closed channel, and for another's payment.
        overpaid_msat: what a payer sent beyond the invoice's amount, by the host's account.
        source: the Lightning address, LNURL or offer that was paid, if any.
        is_note_unverified: True if the payee, a tip's payer or another member wrote `note`.
        is_loop_out: it paid for a loop out. `msat` is then 0, and `fee_msat` is all that does not come back.
        member: set if only the host's list has this entry: the name of whoever made the invoice or the payment, or "".
    """

    time: int
    msat: int
    fee_msat: int | None
    payment_hash: str
    payment: str | None
    key: str | None
    note: str
    preimage: str | None
    overpaid_msat: int = 0
    source: str | None = None
    is_note_unverified: bool = False
    is_loop_out: bool = False
    member: str | None = None

    @property
    def change_msat(self) -> int:
        """The entry's effect on what is ours in channels."""
        return self.msat + self.overpaid_msat - (self.fee_msat or 0)


class Movement(NamedTuple):
    """An entry of the history, with its payment if the money went out."""

    entry: LightningEntry
    payment: Payment | None


def lightning_history(ledger: Ledger) -> tuple[LightningEntry, ...]:
    """Return all money that came or went through the wallet's channels, oldest first."""
    return tuple(movement.entry for movement in movements(ledger))


def movements(ledger: Ledger) -> Iterator[Movement]:
    """Return the payments and the paid invoices, oldest first."""
    rows = ledger.book.rows(f"{_SENT} UNION ALL {_RECEIVED} UNION ALL {_LISTED} ORDER BY 1, 2")
    return (movement for _, _, movement in _loaded(ledger, rows))


def numbered_movements(
    ledger: Ledger, payments: Iterable[int], invoices: Iterable[int], listed: Iterable[int]
) -> Iterator[tuple[int, int, Movement]]:
    """Return the movements with these numbers in their tables, each after its Unix ms and own number."""
    for query, numbers in ((_SENT, payments), (_RECEIVED, invoices), (_LISTED, listed)):
        rows = (row for number in numbers for row in ledger.book.rows(f"{query} AND number = ?", number))
        yield from _loaded(ledger, rows)


def moved_amounts(ledger: Ledger) -> Iterator[tuple[int, int]]:
    """Yield the Unix ms and the `change_msat` of each movement, in no order. This is much faster than `movements`."""
    back_msat = {loop.payment: _back_msat(loop) for loop in all_loops(ledger.book)}
    for _, moved_ms, payment_id, order, result in _moved(ledger, "channel_payment", "payment, body, result"):
        sent_msat = decode(result, ChannelResultRecord).sent_msat
        sent_msat = decode(order, ChannelOrderRecord).amount_msat if sent_msat is None else sent_msat
        yield moved_ms, back_msat.get(payment_id, 0) - sent_msat
    for _, moved_ms, paid in _moved(ledger, "own_invoice", "paid"):
        yield moved_ms, decode(paid, InvoicePaidRecord).received_msat
    loops = _listed_loops(ledger)
    for _, moved_ms, key, msat in _moved(ledger, "movement", "id, msat"):
        yield moved_ms, msat + (_back_msat(loops[key]) if key in loops else 0)


def _listed_loops(ledger: Ledger) -> dict[bytes, LoopOutRecord]:
    """Return the loop outs whose payment only a former host's list has, by the id of its request."""
    query = """
    SELECT id, loop_out.body FROM loop_out CROSS JOIN channel_payment USING (payment)
    CROSS JOIN movement ON id = request_id
    """
    return {key: decode(body, LoopOutRecord) for key, body in ledger.book.rows(query)}


def _moved(ledger: Ledger, table: str, columns: str) -> Iterator[tuple[Any, ...]]:
    query = f"SELECT number, moved_ms, {columns} FROM {table} WHERE number > ? AND moved_ms IS NOT NULL"  # noqa: S608
    number = 0
    while page := ledger.book.rows(f"{query} ORDER BY number LIMIT ?", number, _PAGE):
        yield from page
        number = page[-1][0]


def _loaded(ledger: Ledger, rows: Iterable[tuple[Any, ...]]) -> Iterator[tuple[int, int, Movement]]:
    loops = _listed_loops(ledger)
    for moved_ms, number, payment_id, body, paid in rows:
        if payment_id is None and paid is None:
            record = decode(body, MovementRecord)
            entry = _for_loop_out(_listed(record), record.total_msat, loops.get(record.id))
            yield moved_ms, number, Movement(entry, None)
        elif payment_id is None:
            entry = _received(decode(body, InvoiceRecord), decode(paid, InvoicePaidRecord))
            yield moved_ms, number, Movement(entry, None)
        elif (payment := ledger.index.load(payment_id)) is not None:
            entry = _sent(payment, moved_ms, loop_of(ledger.book, payment_id))
            yield moved_ms, number, Movement(entry, payment)


def _received(invoice: InvoiceRecord, paid: InvoicePaidRecord) -> LightningEntry:
    facts = invoice.payment_hash.hex(), None, invoice.key or None, invoice.note, paid.preimage.hex()
    overpaid_msat = max(0, paid.received_msat - invoice.amount_msat)
    entry = LightningEntry(paid.moved_ms // 1000, invoice.amount_msat, None, *facts, overpaid_msat)
    return replace(entry, is_note_unverified=invoice.route not in (None, invoice.note))


def _listed(record: MovementRecord) -> LightningEntry:
    msat = min(record.msat, record.total_msat)
    excess_msat = record.total_msat - msat
    return LightningEntry(
        time=record.moved_ms // 1000,
        msat=msat if record.preimage else -msat,
        fee_msat=None if record.preimage else excess_msat,
        payment_hash=record.payment_hash.hex(),
        payment=None,
        key=None,
        note=record.note,
        preimage=record.preimage.hex() or None,
        overpaid_msat=excess_msat if record.preimage else 0,
        is_note_unverified=bool(record.note),
        member=record.member,
    )


def _back_msat(loop: LoopOutRecord) -> int:
    return 0 if loop.failure else 1000 * loop.offer.lockup_sats


def _sent(payment: Payment, moved_ms: int, loop: LoopOutRecord | None) -> LightningEntry:
    record, channel = payment.record, payment.channel
    assert channel is not None
    sent_msat = channel.order.amount_msat if channel.sent_msat is None else channel.sent_msat
    entry = LightningEntry(
        time=moved_ms // 1000,
        msat=(channel.fee_msat or 0) - sent_msat,
        fee_msat=channel.fee_msat,
        payment_hash=record.reference.hex(),
        payment=record.id.hex(),
        key=record.key or None,
        note=record.note or channel.order.description,
        preimage=channel.preimage.hex() or None,
        source=source_name(record),
        is_note_unverified=bool(channel.order.description) and record.note in ("", channel.order.description),
    )
    return _for_loop_out(entry, sent_msat, loop)


def _for_loop_out(entry: LightningEntry, sent_msat: int, loop: LoopOutRecord | None) -> LightningEntry:
    """Return a payment's entry without what its loop out brings back, if it has one."""
    if loop is None:
        return entry
    back_msat = _back_msat(loop)
    # A closed channel may have lost only a part of the payment, and the rest is then a gain.
    msat, fee_msat = max(0, back_msat - sent_msat), max(0, sent_msat - back_msat)
    return replace(entry, msat=msat, fee_msat=fee_msat, is_loop_out=True)
