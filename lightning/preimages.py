"""Locks the preimages of our invoices, so that t members must agree before a payer can get one."""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256

from curve import Point, SecretScalar, tagged_hash
from frost.locks import check_lock, holds_secret, make_lock, unlock
from lightning.values import Bytes32, Bytes33, LockBytes, Msat, Refusal, Value

PURPOSE = 2
"""The purpose in the label of a preimage. Those of a book's locks are 0 and 1."""

PAID_TAG = "policy-preimage-paid"


class InvoiceLock(Value, frozen=True):
    """The locked preimage of one of our invoices. The lock's label has the hash and the amount."""

    payment_hash: Bytes32
    msat: Msat
    lock: LockBytes


class Opened(Value, frozen=True):
    """A member's statement that `point` is its opening of an invoice's lock."""

    invoice: InvoiceLock
    point: Bytes33


def hash_of(preimage: bytes) -> bytes:
    """Return the payment hash of a preimage."""
    return sha256(preimage).digest()


def invoice_label(key: bytes, payment_hash: bytes, msat: int) -> bytes:
    """Return the label of a preimage's lock to the wallet's threshold key `key`. Every field has a fixed length."""
    if len(key) != 33 or len(payment_hash) != 32:
        raise ValueError("a label needs a key of 33 bytes and a payment hash of 32")
    return key + bytes([PURPOSE]) + payment_hash + msat.to_bytes(8)


def make_invoice_lock(key: bytes, msat: int, entropy: bytes) -> InvoiceLock:
    """Make a preimage from 32 fresh random bytes, and return only its hash and its lock. Forget `entropy` too."""
    if len(entropy) != 32 or msat < 1:
        raise ValueError("an invoice needs 32 random bytes, and an amount of at least 1 msat")
    point, secret = Point.from_bytes(key), SecretScalar.derive("assent/channel/preimage", entropy, key)
    try:
        payment_hash = hash_of(secret.expose())
        label = invoice_label(key, payment_hash, msat)
        lock = make_lock(secret, point, label, tagged_hash("assent/channel/preimage/aux", entropy))
        # Members never fail the HTLCs of an invoice, so a lock that does not open would close their channels.
        if not holds_secret(lock, secret, point, label):
            raise ValueError("the lock of a new preimage does not open; this machine computes wrongly")
    finally:
        secret.wipe()
    return InvoiceLock(payment_hash, msat, lock)


def check_invoice_lock(key: bytes, invoice: InvoiceLock) -> None:
    """Raise Refusal unless whoever knew the lock's secret made it for this wallet, hash and amount."""
    try:
        check_lock(invoice.lock, invoice_label(key, invoice.payment_hash, invoice.msat))
    except ValueError:
        reason = "the invoice's lock was not made for this wallet, payment hash and amount"
        raise Refusal(PAID_TAG, reason) from None


def unlock_preimage(t: int, key: bytes, invoice: InvoiceLock, openings: Mapping[int, bytes]) -> bytes | None:
    """Return the preimage, or None if fewer than t openings, by member, are right, or the lock holds another secret."""
    secret = unlock(t, openings, invoice.lock, invoice_label(key, invoice.payment_hash, invoice.msat))
    return secret if secret is not None and hash_of(secret) == invoice.payment_hash else None
