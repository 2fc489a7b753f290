"""Encrypts the reason of a failed HTLC for the payer, and finds out which hop wrote one."""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from typing import NamedTuple

from lightning.onion.codes import Code as Code  # noqa: PLC0414
from lightning.onion.packet import MAC_BYTES, mac_of, masked
from lightning.wire.codec import Reader, WireError

_PADDED_BYTES = 256
_LEAST_BYTES = MAC_BYTES + 4 + _PADDED_BYTES

_MALFORMED = Code.INVALID_ONION_VERSION, Code.INVALID_ONION_HMAC, Code.INVALID_ONION_BLINDING

_BEFORE_UPDATE: dict[int, int] = {
    Code.TEMPORARY_CHANNEL_FAILURE: 0,
    Code.AMOUNT_BELOW_MINIMUM: 8,
    Code.FEE_INSUFFICIENT: 8,
    Code.INCORRECT_CLTV_EXPIRY: 4,
    Code.EXPIRY_TOO_SOON: 0,
    Code.CHANNEL_DISABLED: 2,
}
"""The bytes of data before the `channel_update`, for the codes that have one."""


class Failure(NamedTuple):
    """What a hop says. `hop` is 0 for our peer. `code` is 0 if the hop's message is malformed."""

    hop: int
    code: int
    data: bytes = b""

    @property
    def update(self) -> bytes:
        """The unverified `channel_update`, with or without its type number, or no bytes."""
        reader = Reader(self.data)
        try:
            reader.take(_BEFORE_UPDATE[self.code])
            return reader.take(reader.number(2))
        except (KeyError, WireError):
            return b""

    @property
    def height(self) -> int:
        """The unverified height at which a payee refused the payment's details, or 0."""
        is_given = self.code == Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS and len(self.data) >= 12
        return int.from_bytes(self.data[8:12]) if is_given else 0


def seal_failure(shared_secret: bytes, code: int, data: bytes = b"") -> bytes:
    """Return the `reason` of an `update_fail_htlc`, which only the payer can read."""
    message = code.to_bytes(2) + data
    padding = max(_PADDED_BYTES - len(message), 0)
    text = len(message).to_bytes(2) + message + padding.to_bytes(2) + bytes(padding)
    return masked(b"ammag", shared_secret, mac_of(b"um", shared_secret, text) + text)


def passed_back(shared_secret: bytes, reason: bytes, code: int, onion_hash: bytes) -> bytes | None:
    """Return our reason for the next hop's `reason`, or for its `code` if it calls our onion malformed.

    Return None for a reason that is too short to be one. A payer would blame us for that, or for an unknown code.
    """
    if code:
        return seal_failure(shared_secret, code if code in _MALFORMED else Code.INVALID_ONION_KEY, onion_hash)
    return masked(b"ammag", shared_secret, reason) if len(reason) >= _LEAST_BYTES else None


def unknown_payment(shared_secret: bytes, htlc_msat: int, height: int) -> bytes:
    """Return the one reason for a wrong hash, secret, amount or expiry, so that probing reveals no invoice."""
    data = htlc_msat.to_bytes(8) + height.to_bytes(4)
    return seal_failure(shared_secret, Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS, data)


def open_failure(secrets: Sequence[bytes], reason: bytes) -> Failure | None:
    """Decrypt a reason with the secrets of our onion. Return None if no hop wrote it, or one has altered it."""
    for hop, secret in enumerate(secrets):
        reason = masked(b"ammag", secret, reason)
        if hmac.compare_digest(reason[:MAC_BYTES], mac_of(b"um", secret, reason[MAC_BYTES:])):
            return _parse(hop, Reader(reason[MAC_BYTES:]))
    return None


def _parse(hop: int, reader: Reader) -> Failure:
    try:
        message = Reader(reader.take(reader.number(2)))
        return Failure(hop, message.number(2), message.take(message.left))
    except WireError:
        return Failure(hop, 0)
