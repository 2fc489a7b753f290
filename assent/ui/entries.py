"""The rows of the books as the dashboard shows and searches them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Literal

from msgspec import Struct

from assent._client.books.export import Period
from assent._client.books.rows import Row, RowKind
from cluster.errors import PeerError
from cluster.protocol.inputs.text import name_key
from cluster.protocol.messages.spending.payee_facts import PayeeStatus

__all__ = [
    "MAX_BOOKS_BYTES",
    "Direction",
    "Entry",
    "check_amounts",
    "entry_of",
    "malformed",
    "moved_sats",
    "search",
]

Direction = Literal["", "in", "out", "unpaid"]

MAX_BOOKS_BYTES = 128 * 1024 * 1024

_MOST_MOVED_SATS = 2**53
"""The largest sum that the page can show exactly."""

_TRANSFERS = frozenset({RowKind.CHANNEL_OPEN, RowKind.CHANNEL_CLOSE, RowKind.LOOP_OUT})
_NOT_PAYMENTS = _TRANSFERS | {
    RowKind.RECEIVED,
    RowKind.OVERPAID,
    RowKind.LOOP_OUT_FEE,
    RowKind.FORWARD_FEE,
    RowKind.FORWARD_LOSS,
}

_GROUPED = re.compile(r"[0-9]{1,3}([\s_,][0-9]{3})+")


class Entry(Struct, frozen=True):
    """One row of the books. `sats` is 0 and `unpaid_sats` is set if no money has moved.

    `stage` is that of a payment which has moved no money, and else empty. `channel_sats` is what came or went through
    channels, which is in neither `sats` nor the balance, and `channel_fee_sats` what that cost.
    """

    at_s: int
    txid: str
    status: str
    kind: str
    sats: int
    balance_sats: int
    fee_sats: int = 0
    unpaid_sats: int | None = None
    payment_id: str = ""
    name: str = ""
    address: str = ""
    note: str = ""
    approvers: tuple[str, ...] = ()
    stage: str = ""
    channel_sats: int | None = None
    channel_fee_sats: int = 0
    payee_status: PayeeStatus | None = None
    known_name: str = ""

    @property
    def direction(self) -> Direction:
        """Whether money came in, went out, or did not move; "" if it only moved between coins and channels."""
        if self.kind in _TRANSFERS:
            return ""
        return (
            "unpaid"
            if self.unpaid_sats is not None
            else "in"
            if (self.channel_sats or self.sats) > 0
            else "out"
        )


def entry_of(row: Row) -> Entry:
    """Return the entry of a row, without its balance."""
    msat = None if row.kind in _TRANSFERS else row.channel_msat
    return Entry(
        at_s=row.time_s or 0,
        txid=row.txid,
        status=row.status,
        kind=row.kind,
        sats=row.sats,
        balance_sats=0,
        fee_sats=row.fee_sats or 0,
        unpaid_sats=row.unpaid_sats,
        payment_id="" if ":" in row.id or row.kind in _NOT_PAYMENTS else row.id,
        name=row.name,
        address=row.address,
        note=row.note,
        approvers=row.approvers,
        stage=row.stage or "",
        channel_sats=None if msat is None else msat // 1000,
        channel_fee_sats=((row.channel_fee_msat or 0) + 500) // 1000,
        payee_status=row.payee_status,
        known_name=row.known_name,
    )


def moved_sats(entries: Iterable[Entry]) -> int:
    """Return an upper bound of every sum over these entries."""
    return sum(
        abs(entry.sats) + abs(entry.channel_sats or 0) + entry.fee_sats + entry.channel_fee_sats
        for entry in entries
    )


def check_amounts(total_sats: int) -> None:
    """Raise PeerError if the page cannot show a sum of this size."""
    if total_sats > _MOST_MOVED_SATS:
        raise malformed()


def search(entries: Iterable[Entry], query: str, direction: Direction, period: Period) -> list[Entry]:
    """Return the entries that have every word of `query` in a name, note, address, id or amount."""
    words = [re.sub("[^0-9]", "", query)] if _GROUPED.fullmatch(query) else name_key(query).split()
    return [
        entry
        for entry in entries
        if direction in ("", entry.direction) and period.has(entry.at_s) and _has_words(entry, words)
    ]


def _has_words(entry: Entry, words: Sequence[str]) -> bool:
    if not words:
        return True
    sats = abs(entry.unpaid_sats or entry.channel_sats or entry.sats)
    text = name_key(" ".join((entry.name, entry.known_name, entry.note, *entry.approvers)))
    ids = f"{entry.address.lower()} {entry.txid} {entry.payment_id}"
    amounts = (str(sats), f"{sats // 10**8}.{sats % 10**8:08d}".rstrip("0"))
    # A short word is part of many addresses and ids by chance.
    return all(
        word in text
        or (word.rstrip("0") if "." in word else word) in amounts
        or (len(word) > 5 and word in ids)
        for word in words
    )


def malformed() -> PeerError:
    """Return the error for books that cannot be shown."""
    return PeerError("the first device sent a malformed history", code="malformed-reply")
