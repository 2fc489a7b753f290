"""Index keys ("marks") for finding old records that are on disk but no longer in memory.

A key is a type byte plus 16 bytes. These are the start of a request id or spend id, or otherwise a hash.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from enum import Enum
from typing import Protocol

from cluster.protocol.inputs.likeness import address_looks, name_looks
from cluster.protocol.messages.codec import BadMessage, header_of, stored_message
from cluster.protocol.messages.kinds import Request, SignedMessage
from cluster.protocol.records.channel.channels import (
    ChannelHtlcsRecord,
    ChannelItemRecord,
    HostPaymentRecord,
    PaymentBooked,
    PaymentsEnded,
    PaymentsRolledUp,
)
from cluster.protocol.records.journal import (
    AnswerRecord,
    ClosedRecord,
    CosigningRecord,
    FinalRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.log import Body, Head, Record
from cluster.protocol.records.signer.payees_paid import PayeesPaid
from cluster.protocol.records.signer.precedents import ApprovalRecord
from cluster.protocol.records.signer.swaps import SwapLocked, SwapRecord
from cluster.protocol.records.table import read
from cluster.protocol.records.tags import TagsSigned
from curve import tagged_hash
from taproot import PsbtRefused
from taproot.framing import transfer_id_in

_BYTES = 16

Placed = tuple[Record, Head]
"""A record and the log head after it."""


class RecordLog(Protocol):
    """Read access to a machine's records: the replay at start-up, and lookups of older records."""

    def standing(self) -> Iterator[Placed]:
        """Yield the records needed to rebuild state: those the last snapshot lists, the snapshot, then the rest."""

    def find(self, mark: bytes) -> Iterator[Record]:
        """Yield the archived (pre-snapshot) records that are indexed under the key `mark`, newest first."""

    def requests(self, start: bytes) -> Iterator[bytes]:
        """Search the archived (pre-snapshot) requests by the id prefix `start`, and yield their keys for `find`."""

    def signed(self, wallet_id: bytes) -> Iterator[Record]:
        """Yield all `signed` records of a wallet, newest first. This is slow for a long history."""

    @property
    def height(self) -> int:
        """The number of records."""

    def between(
        self, first: int, end: int, kinds: Collection[str], wallet_id: bytes
    ) -> Iterator[tuple[int, Record]]:
        """Yield a wallet's records of some kinds, from number `first` to `end - 1`, each after its number."""

    def hash_at(self, height: int) -> bytes:
        """Return the log's hash after `height` records, or empty bytes if it never had that many."""


def request_mark(request_id: bytes) -> bytes:
    """Return the index key of the records about a request."""
    return b"r" + request_id[:_BYTES]


def ending_mark(wallet_id: bytes, request_id: bytes) -> bytes:
    """Return the index key of the host's proof that a payment through channels has ended."""
    return _mark(b"e", wallet_id, request_id)


def spend_mark(spend_id: bytes) -> bytes:
    """Return the key for looking up every policy decision on one transaction, whichever request contained it."""
    return b"s" + spend_id[:_BYTES]


def transfer_mark(wallet_id: bytes, transfer_id: bytes) -> bytes:
    """Return the index key of the requests for transactions with certain outpoints and outputs."""
    return _mark(b"t", wallet_id, transfer_id)


def transfer_of(request: SignedMessage) -> bytes:
    """Return the `transfer_id` of a stored request, or empty bytes if this release cannot read it."""
    try:
        body = stored_message(request).body
        return transfer_id_in(body.psbt) if isinstance(body, Request) else b""
    except (BadMessage, PsbtRefused):
        return b""


def coin_mark(wallet_id: bytes, txid: bytes, vout: int) -> bytes:
    """Return the index key of the `signed` records that spend a UTXO."""
    return _mark(b"c", wallet_id, txid + vout.to_bytes(4, "big"))


def htlcs_mark(wallet_id: bytes, channel_id: bytes, number: int) -> bytes:
    """Return the index key of the HTLC outputs of one commitment of a channel's peer."""
    return _mark(b"j", wallet_id, channel_id + number.to_bytes(8, "big"))


def payee_mark(wallet_id: bytes, script_pubkey: bytes) -> bytes:
    """Return the index key of the `signed` records that pay a script."""
    return _mark(b"p", wallet_id, script_pubkey)


def payment_mark(payee: bytes, sats: int) -> bytes:
    """Return the index key of the signed, booked or approved payments of an amount to a payee, from any wallet."""
    return _mark(b"a", b"", payee + sats.to_bytes(8, "big"))


def tag_mark(client: bytes, tag: bytes) -> bytes:
    """Return the index key of the spends that were signed for a client's payment, from any wallet."""
    return _mark(b"g", b"", client + tag)


def invoice_mark(payment_hash: bytes) -> bytes:
    """Return the key for looking up a Lightning invoice's swaps. It spans wallets, as one preimage claims them all."""
    return _mark(b"i", b"", payment_hash)


def swaps_mark(wallet_id: bytes) -> bytes:
    """Return the index key of the terms of all swaps of a wallet."""
    return _mark(b"w", wallet_id, b"")


def channel_item_mark(wallet_id: bytes, shelf: str, key: bytes) -> bytes:
    """Return the index key of a value that a channel wallet's host has stored."""
    return _mark(b"h", wallet_id, shelf.encode() + b"/" + key)


def hash_mark(payment_hash: bytes) -> bytes:
    """Return the index key of a member's records about the payments of a hash through channels, from any wallet."""
    return _mark(b"H", b"", payment_hash)


def intent_mark(intent: bytes) -> bytes:
    """Return the index key of the payments through channels that used an intent."""
    return _mark(b"I", b"", intent)


def paid_mark(wallet_id: bytes, payee: bytes) -> bytes:
    """Return the index key of the totals of a wallet's payments through channels that have a row for this payee."""
    return _mark(b"P", wallet_id, payee)


def rollups_mark(wallet_id: bytes) -> bytes:
    """Return the index key of all totals of a wallet's payments through channels."""
    return _mark(b"U", wallet_id, b"")


class Known(Enum):
    """What the records of the payments that make an address known are found by, from any wallet."""

    SPEND = b"S"
    PAYEE = b"K"
    NAME = b"N"
    LOOKS = b"L"


def known_mark(kind: Known, key: bytes) -> bytes:
    """Return the index key of the `payees-paid` records with a spend id, a payee, or a name's or address's looks."""
    return _mark(kind.value, b"", key)


def paid_coin_mark(txid: bytes, vout: int) -> bytes:
    """Return the index key of the `payees-paid` records that use a coin."""
    return _mark(b"C", b"", txid + vout.to_bytes(4, "big"))


def payee_marks(entry: PayeesPaid) -> set[bytes]:
    """Return all index keys of a `payees-paid` record."""
    marks = {known_mark(Known.SPEND, entry.spend_id), *(paid_coin_mark(*coin) for coin in entry.outpoints)}
    for row in entry.rows:
        marks.add(known_mark(Known.PAYEE, row.payee))
        marks.update(known_mark(Known.LOOKS, part.encode()) for part in address_looks(row.to))
        if row.name:
            marks.add(known_mark(Known.NAME, name_looks(row.name).encode()))
    return marks


def _mark(kind: bytes, wallet_id: bytes, about: bytes) -> bytes:
    return kind + tagged_hash("assent/past", kind, wallet_id, about)[:_BYTES]


def marks_of(record: Record) -> tuple[bytes, ...]:
    """Return the keys under which a record is indexed. There are none if it is malformed or never looked up."""
    try:
        return tuple(_marks(read(record), record.wallet_id))
    except (ValueError, BadMessage):
        return ()  # the code that replays the record reports the error with its height


def _marks(entry: Body, wallet_id: bytes) -> Iterator[bytes]:
    match entry:
        case RequestRecord(request=request):
            yield request_mark(header_of(request.letter).request_id)
            yield transfer_mark(wallet_id, transfer_of(request))
        case JudgedRecord():
            yield request_mark(entry.request_id)
            yield spend_mark(entry.spend_id)
        case AnswerRecord() | FinalRecord() | ClosedRecord() | CosigningRecord():
            yield request_mark(entry.request_id)
        case HostPaymentRecord(has_ended=True):
            yield from (ending_mark(wallet_id, request_id) for request_id in entry.request_ids)
        case SignedRecord():
            yield request_mark(entry.request_id)
            yield from {coin_mark(wallet_id, txid, vout) for txid, vout in entry.outpoints}
            yield from {payee_mark(wallet_id, script) for script, _ in entry.payments}
            yield from {payment_mark(*payment) for payment in entry.payments}
        case ApprovalRecord():
            yield from {payment_mark(*payment) for payment in entry.payments}
        case PayeesPaid():
            yield from payee_marks(entry)
        case SwapRecord():
            yield from (invoice_mark(entry.payment_hash), swaps_mark(wallet_id))
        case TagsSigned():
            yield from {tag_mark(entry.client, tag) for tag in entry.tags}
        case SwapLocked():
            yield invoice_mark(entry.payment_hash)
        case _:
            yield from _channel_marks(entry, wallet_id)


def _channel_marks(entry: Body, wallet_id: bytes) -> Iterator[bytes]:
    match entry:
        case ChannelItemRecord(is_open=False):
            yield from (channel_item_mark(wallet_id, entry.shelf, key) for key in entry.keys)
        case PaymentBooked():
            yield from (request_mark(entry.request_id), hash_mark(entry.payment_hash))
            yield payment_mark(entry.payee, entry.sats)
            yield from (intent_mark(entry.intent),) if entry.intent else ()
        case PaymentsEnded():
            yield from {hash_mark(payment_hash) for _, payment_hash, _ in entry.ends}
        case PaymentsRolledUp():
            yield from {rollups_mark(wallet_id), *(paid_mark(wallet_id, row[1]) for row in entry.rows)}
        case ChannelHtlcsRecord():
            yield htlcs_mark(wallet_id, entry.channel, entry.number)
        case _:
            pass
