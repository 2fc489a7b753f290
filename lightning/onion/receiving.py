"""Reads the onion of an incoming HTLC, as its payee or as a hop. We take no part in blinded paths."""

from __future__ import annotations

from hashlib import sha256

from msgspec import Struct

from lightning.node_key import NodeKey
from lightning.onion.codes import Code
from lightning.onion.failures import seal_failure
from lightning.onion.packet import BadOnion, Peeled, peel
from lightning.onion.payloads import (
    AMOUNT,
    EXPIRY,
    METADATA,
    NEXT_CHANNEL,
    PATH_DATA,
    PATH_KEY,
    PAYMENT_DATA,
    read_truncated,
)
from lightning.wire.codec import Reader, WireError, bigsize
from lightning.wire.messages import UpdateAddHtlc, UpdateFailHtlc, UpdateFailMalformedHtlc


class Arrived(Struct, frozen=True):
    """What the payer says about one part of `total_msat`. The HTLC has at least `msat` and `expiry`.

    The receiver must still compare `payment_secret` and `total_msat` with its invoice, and the expiry with the chain.
    The secret is empty if the payer sent none, and then fits no invoice.
    """

    shared_secret: bytes
    msat: int
    expiry: int
    payment_secret: bytes
    total_msat: int
    metadata: bytes = b""


class Onward(Struct, frozen=True):
    """The HTLC that the payer asks us to add in the channel `scid`. A blinded path that begins with us names none."""

    shared_secret: bytes
    onion: bytes
    msat: int = 0
    expiry: int = 0
    scid: int = 0
    is_blinded: bool = False


class _Unacceptable(Exception):
    def __init__(self, code: Code, data: bytes = b"") -> None:
        super().__init__(code.name.lower())
        self.code, self.data = code, data


def peel_add(
    key: NodeKey, add: UpdateAddHtlc, *, forwards: bool = False
) -> Arrived | Onward | UpdateFailHtlc | UpdateFailMalformedHtlc:
    """Return what the payer says, or the message that fails the HTLC. A repeat gives the same result."""
    try:
        if add.path_key is not None:
            raise BadOnion(Code.INVALID_ONION_BLINDING)
        peeled = peel(key, add.onion, add.payment_hash)
    except BadOnion as fault:
        return UpdateFailMalformedHtlc(add.channel_id, add.id, sha256(add.onion).digest(), int(fault.code))
    try:
        if forwards and peeled.inner is not None:
            return _onward(peeled, peeled.inner)
        return _checked(_read(peeled), add)
    except _Unacceptable as fault:
        return UpdateFailHtlc(
            add.channel_id, add.id, seal_failure(peeled.shared_secret, fault.code, fault.data)
        )


def _read(peeled: Peeled) -> Arrived:
    if peeled.inner is not None:
        raise _Unacceptable(Code.UNKNOWN_NEXT_PEER)
    records = _records(peeled)
    msat, expiry = _number(records, AMOUNT, 8), _number(records, EXPIRY, 4)
    if PAYMENT_DATA not in records:
        # A probe or keysend. After `invalid_onion_payload` lnd would avoid our node for its real payments too.
        return Arrived(peeled.shared_secret, msat, expiry, b"", msat)
    for number in records:
        if number % 2 == 0 and number not in {AMOUNT, EXPIRY, PAYMENT_DATA, METADATA}:
            raise _invalid(number)
    total_msat, metadata = _number(records, PAYMENT_DATA, 8, start=32), records.get(METADATA, b"")
    return Arrived(peeled.shared_secret, msat, expiry, records[PAYMENT_DATA][:32], total_msat, metadata)


def _onward(peeled: Peeled, inner: bytes) -> Onward:
    records = _records(peeled)
    if PATH_DATA in records and PATH_KEY in records:
        return Onward(peeled.shared_secret, inner, is_blinded=True)
    for number in records:
        if number % 2 == 0 and number not in {AMOUNT, EXPIRY, NEXT_CHANNEL}:
            raise _invalid(number)
    msat, expiry = _number(records, AMOUNT, 8), _number(records, EXPIRY, 4)
    if len(scid := records.get(NEXT_CHANNEL, b"")) != 8:
        raise _invalid(NEXT_CHANNEL)
    return Onward(peeled.shared_secret, inner, msat, expiry, int.from_bytes(scid))


def _records(peeled: Peeled) -> dict[int, bytes]:
    try:
        return dict(Reader(peeled.payload or b"").records())
    except WireError:
        raise _invalid(0) from None


def _number(records: dict[int, bytes], number: int, size: int, start: int = 0) -> int:
    if number not in records or len(records[number]) < start:
        raise _invalid(number)
    try:
        return read_truncated(records[number][start:], size)
    except WireError:
        raise _invalid(number) from None


def _invalid(number: int) -> _Unacceptable:
    return _Unacceptable(Code.INVALID_ONION_PAYLOAD, bigsize(number) + bytes(2))


def _checked(arrived: Arrived, add: UpdateAddHtlc) -> Arrived:
    if add.expiry < arrived.expiry:
        raise _Unacceptable(Code.FINAL_INCORRECT_CLTV_EXPIRY, add.expiry.to_bytes(4))
    if add.msat < arrived.msat:
        raise _Unacceptable(Code.FINAL_INCORRECT_HTLC_AMOUNT, add.msat.to_bytes(8))
    return arrived
