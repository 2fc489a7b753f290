"""The TLV payloads that tell a hop what to forward, and the payee what it is paid."""

from __future__ import annotations

from lightning.wire.codec import WireError, write_records
from taproot.lightning.blinded_paths import BlindedPath

AMOUNT, EXPIRY, NEXT_CHANNEL, PAYMENT_DATA, METADATA = 2, 4, 6, 8, 16
PATH_DATA, PATH_KEY, TOTAL = 10, 12, 18


def forward_payload(msat: int, expiry: int, scid: int) -> bytes:
    """Return the payload that asks a hop for this HTLC in the channel `scid`."""
    return write_records(
        [(AMOUNT, _truncated(msat)), (EXPIRY, _truncated(expiry)), (NEXT_CHANNEL, scid.to_bytes(8))]
    )


def final_payload(
    msat: int, expiry: int, secret: bytes, total_msat: int, metadata: bytes | None = None
) -> bytes:
    """Return the payload for the payee of one part of `total_msat`."""
    records = [
        (AMOUNT, _truncated(msat)),
        (EXPIRY, _truncated(expiry)),
        (PAYMENT_DATA, secret + _truncated(total_msat)),
    ]
    return write_records(records if metadata is None else [*records, (METADATA, metadata)])


def blinded_payloads(path: BlindedPath, msat: int, expiry: int, total_msat: int) -> list[bytes]:
    """Return the payload for each hop of a blinded path. Only the last is told the amounts and the expiry."""
    hops = [[(PATH_DATA, data)] for _, data in path.hops]
    hops[0].append((PATH_KEY, path.key))
    hops[-1] += (AMOUNT, _truncated(msat)), (EXPIRY, _truncated(expiry)), (TOTAL, _truncated(total_msat))
    return [write_records(sorted(records)) for records in hops]


def read_truncated(data: bytes, size: int) -> int:
    """Parse a number of at most `size` bytes without leading zeros. Raise WireError for any other."""
    if len(data) > size or data[:1] == b"\x00":
        raise WireError("a truncated number is too long")
    return int.from_bytes(data)


def _truncated(number: int) -> bytes:
    return number.to_bytes(-(-number.bit_length() // 8))
