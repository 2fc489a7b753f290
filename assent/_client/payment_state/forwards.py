"""Reads the booked forwards. This needs neither keys nor the network."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec import msgpack

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.channel_accounts import ForwardRecord

__all__ = [
    "ForwardTotals",
    "all_forwards",
    "forward_totals",
    "numbered_forwards",
    "pending_forwards",
    "unreported_forwards",
]

_RECORD = msgpack.Decoder(ForwardRecord)


class ForwardTotals(NamedTuple):
    """How many forwards were settled and lost, and what they have earned and cost."""

    settled: int
    lost: int
    earned_msat: int
    lost_msat: int


def all_forwards(book: WalletDb) -> Iterator[ForwardRecord]:
    """Yield the forwards in the order in which they were booked."""
    return (_RECORD.decode(body) for (body,) in book.rows("SELECT body FROM forward ORDER BY number"))


def numbered_forwards(book: WalletDb, numbers: Iterable[int]) -> Iterator[tuple[int, ForwardRecord]]:
    """Yield the forwards with these numbers."""
    for number in numbers:
        for (body,) in book.rows("SELECT body FROM forward WHERE number = ?", number):
            yield number, _RECORD.decode(body)


def unreported_forwards(book: WalletDb, most: int) -> list[ForwardRecord]:
    """Return the oldest forwards that have no event yet."""
    rows = book.rows("SELECT body FROM forward WHERE NOT is_reported ORDER BY number LIMIT ?", most)
    return [_RECORD.decode(body) for (body,) in rows]


def pending_forwards(book: WalletDb) -> tuple[int, int]:
    """Return the msat that the channels' accounts include for forwards that are not booked, and the Unix time."""
    query = "SELECT s.msat - coalesce(l.msat, 0), at_ms FROM forward_status s LEFT JOIN forward_list l USING (host)"
    return next(((msat, at_ms // 1000) for msat, at_ms in book.rows(query)), (0, 0))


def forward_totals(book: WalletDb) -> ForwardTotals:
    """Return the sums over all booked forwards."""
    [row] = book.rows(
        "SELECT total(msat >= 0), total(msat < 0), total(max(msat, 0)), total(max(-msat, 0)) FROM forward"
    )
    return ForwardTotals(*map(int, row))
