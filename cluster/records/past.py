"""How a machine finds records again that it does not keep in memory: by a mark of what they are about.

A mark is a letter for its kind and 16 bytes: of a request the start of its id, of anything else a hash.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

from cluster.messages.codec import BadMessage, header_of
from cluster.records.journal import (
    AnswerRecord,
    ClosedRecord,
    CosigningRecord,
    FinalRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
    read,
)
from cluster.records.log import Body, Head, Record
from cluster.records.swaps import SwapLocked, SwapRecord
from curve import tagged_hash

_BYTES = 16

Placed = tuple[Record, Head]
"""A record, and where the chain stands with it."""


class RecordLog(Protocol):
    """The records of a machine: what a start reads of them, and the way to all others."""

    def standing(self) -> Iterator[Placed]:
        """In order: what the newest snapshot says that a start reads, the snapshot itself, and all that follow."""

    def find(self, mark: bytes) -> Iterator[Record]:
        """What was marked so before the newest snapshot, the newest first."""

    def requests(self, start: bytes) -> Iterator[bytes]:
        """The marks of all requests before the newest snapshot whose ids begin with these bytes."""

    def signed(self, wallet_id: bytes) -> Iterator[Record]:
        """Everything that was signed away from a wallet, the newest first; a long walk where there is much."""

    def hash_at(self, height: int) -> bytes:
        """The hash that the chain had when it held so many records; empty when it never did."""


def request_mark(request_id: bytes) -> bytes:
    """Everything about a request."""
    return b"r" + request_id[:_BYTES]


def spend_mark(spend_id: bytes) -> bytes:
    """What was thought of a spend, no matter who asked for it."""
    return b"s" + spend_id[:_BYTES]


def coin_mark(wallet_id: bytes, txid: bytes, vout: int) -> bytes:
    """What was signed to spend a coin."""
    return _mark(b"c", wallet_id, txid + vout.to_bytes(4, "big"))


def payee_mark(wallet_id: bytes, script_pubkey: bytes) -> bytes:
    """What was signed to pay a script."""
    return _mark(b"p", wallet_id, script_pubkey)


def invoice_mark(payment_hash: bytes) -> bytes:
    """The swaps and lockups for a payment hash, of all wallets: one preimage opens each of them."""
    return _mark(b"i", b"", payment_hash)


def swaps_mark(wallet_id: bytes) -> bytes:
    """The terms of every swap of a wallet."""
    return _mark(b"w", wallet_id, b"")


def _mark(kind: bytes, wallet_id: bytes, about: bytes) -> bytes:
    return kind + tagged_hash("assent/past", kind, wallet_id, about)[:_BYTES]


def marks_of(record: Record) -> tuple[bytes, ...]:
    """Under which marks a record is found; none for one that is never looked for, or makes no sense."""
    try:
        return tuple(_marks(read(record), record.wallet_id))
    except (ValueError, BadMessage):
        return ()  # its reader says so, and where it stands


def _marks(entry: Body, wallet_id: bytes) -> Iterator[bytes]:
    match entry:
        case RequestRecord(request=request):
            yield request_mark(header_of(request.letter).request_id)
        case JudgedRecord():
            yield request_mark(entry.request_id)
            yield spend_mark(entry.spend_id)
        case AnswerRecord() | FinalRecord() | ClosedRecord() | CosigningRecord():
            yield request_mark(entry.request_id)
        case SignedRecord():
            yield request_mark(entry.request_id)
            yield from {coin_mark(wallet_id, txid, vout) for txid, vout in entry.outpoints}
            yield from {payee_mark(wallet_id, script) for script, _ in entry.payments}
        case SwapRecord():
            yield from (invoice_mark(entry.payment_hash), swaps_mark(wallet_id))
        case SwapLocked():
            yield invoice_mark(entry.payment_hash)
        case _:
            pass
