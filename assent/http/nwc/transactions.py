"""Reads a connection's own payments and invoices as NIP-47's transactions."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta, Struct, field, json

from assent._client.payment_state.events.event_log import EventType, WalletEvent
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.refusals import is_perhaps_paid
from assent._client.payment_state.rules.invoices import is_channel_final
from assent._client.payments.wording import PERHAPS_PAID

__all__ = ["Listing", "Transaction", "concerned", "own_invoice", "own_payment", "page"]

_MOST_LISTED, _MOST_BYTES = 100, 65_000  # NIP-44 carries 65,535 bytes
_YEAR_S = 365 * 86_400
_Number = Annotated[int, Meta(ge=0, le=2**53)]

_PAGE = """
SELECT hash, is_sent FROM app_transaction WHERE token = ? AND 2 * is_sent + is_paid IN (?, ?, ?, ?)
    AND at_ms BETWEEN ? AND ? ORDER BY at_ms DESC, rowid DESC LIMIT ? OFFSET ?
"""
_PAYMENT = """
SELECT payment, moved_ms FROM app_transaction a CROSS JOIN channel_payment USING (payment)
WHERE hash = ? AND is_sent = 1 AND a.token = ?
"""


class Transaction(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A payment or an invoice, in msat and Unix seconds. What is unknown is left out, since apps fail on null."""

    type: Literal["incoming", "outgoing"]
    state: Literal["pending", "settled", "failed", "expired"]
    invoice: str
    description: str
    payment_hash: str
    amount: int
    created_at: int
    expires_at: int
    fees_paid: int | None = None
    description_hash: str = ""
    preimage: str = ""
    settled_at: int | None = None
    failure_reason: str = ""
    failure_code: str = ""


class Listing(Struct, frozen=True):
    """The parameters of `list_transactions`. Apps send 0 for "no limit"."""

    since: _Number = field(default=0, name="from")
    until: _Number = 0
    limit: _Number = 0
    offset: Annotated[int, Meta(ge=0, le=10_000)] = 0
    unpaid: bool = False
    type: Literal["incoming", "outgoing"] | None = None
    unpaid_incoming: bool = False
    unpaid_outgoing: bool = False


def own_payment(ledger: Ledger, token_id: bytes, payment_hash: bytes) -> Transaction | None:
    """Return the connection's newest payment of a hash, or None. Any older one has provably failed."""
    for payment_id, moved_ms in ledger.book.rows(_PAYMENT, payment_hash, token_id):
        payment = ledger.index.load(payment_id)
        assert payment is not None
        channel, created_s = payment.channel, payment.record.at_ms // 1000
        assert channel is not None
        has_failed = not channel.preimage and is_channel_final(channel, payment.stop)
        stop = payment.stop if has_failed else None
        reason = "" if stop is None else stop.detail or stop.reason.value
        has_failed = has_failed and not is_perhaps_paid(payment)  # an app would pay the bill again
        return Transaction(
            type="outgoing",
            state="settled" if channel.preimage else "failed" if has_failed else "pending",
            invoice=channel.order.invoice,
            description=channel.order.description,
            payment_hash=payment_hash.hex(),
            amount=channel.order.amount_msat,
            created_at=created_s,
            # Apps take a payment as failed once this has passed, and some never read `state`.
            expires_at=created_s if has_failed else ledger.now_ms() // 1000 + _YEAR_S,
            fees_paid=channel.fee_msat if channel.preimage else 0,
            preimage=channel.preimage.hex(),
            settled_at=moved_ms // 1000 if channel.preimage else None,
            failure_reason=f"{PERHAPS_PAID}; {reason}" if stop and not has_failed else reason,
            failure_code=channel.result.code if has_failed and channel.result else "",
        )
    return None


def own_invoice(ledger: Ledger, token_id: bytes, payment_hash: bytes) -> Transaction | None:
    """Return the connection's invoice with this hash, or None."""
    stored = ledger.index.invoices.with_hash(payment_hash)
    if stored is None or (record := stored.record).token != token_id:
        return None
    paid, end_ms = stored.paid, record.at_ms if stored.cancelled else record.expires_ms
    # Its expiry alone proves nothing: it may have been paid while we could not ask the host.
    is_watched = ledger.book.scalar("SELECT is_watched FROM own_invoice WHERE hash = ?", payment_hash)
    return Transaction(
        type="incoming",
        state="settled" if paid else "pending" if is_watched and not stored.cancelled else "expired",
        invoice=record.invoice,
        description=record.note,
        payment_hash=payment_hash.hex(),
        amount=record.amount_msat,
        created_at=record.at_ms // 1000,
        expires_at=end_ms // 1000,
        fees_paid=0,
        description_hash=(record.description_hash or b"").hex(),
        preimage=paid.preimage.hex() if paid else "",
        settled_at=paid.moved_ms // 1000 if paid else None,
    )


def page(ledger: Ledger, token_id: bytes, asked: Listing) -> list[Transaction]:
    """Return as many of the connection's transactions as one event holds, newest first."""
    directions = asked.type == "outgoing", asked.type != "incoming"
    with_unpaid = {False: asked.unpaid or asked.unpaid_incoming, True: asked.unpaid or asked.unpaid_outgoing}
    kinds = [2 * is_sent + is_paid for is_sent in directions for is_paid in (True, not with_unpaid[is_sent])]
    times = 1000 * asked.since, 1000 * (asked.until or 2**53) + 999
    listed, size, most = list[Transaction](), 0, min(asked.limit or _MOST_LISTED, _MOST_LISTED)
    for payment_hash, is_sent in ledger.book.rows(_PAGE, token_id, *kinds, *times, most, asked.offset):
        shown = (own_payment if is_sent else own_invoice)(ledger, token_id, payment_hash)
        assert shown is not None
        if (size := size + len(json.encode(shown)) + 1) > _MOST_BYTES:
            break
        listed.append(shown)
    return listed


def concerned(ledger: Ledger, event: WalletEvent) -> tuple[bytes, Transaction] | None:
    """Return the id of the connection whose transaction an event pays or ends, and that transaction; or None."""
    if event.invoice is not None:
        read, where, name = own_invoice, "hash = ? AND is_sent = 0", event.invoice.payment_hash
    elif event.payment is not None and event.type in (EventType.PAYMENT_CONFIRMED, EventType.PAYMENT_FINAL):
        read, where, name = own_payment, "payment = ?", event.payment.id
    else:
        return None
    rows = ledger.book.rows(f"SELECT token, hash FROM app_transaction WHERE {where}", bytes.fromhex(name))  # noqa: S608
    return (rows[0][0], shown) if rows and (shown := read(ledger, *rows[0])) else None
