"""Damage to bytes that may be random. Overwriting a byte with a constant does nothing once in 256 runs."""


def altered(data: bytes, position: int, mask: int = 1) -> bytes:
    """Return the bytes with one of them changed. A negative position counts from the end."""
    changed = bytearray(data)
    changed[position] ^= mask
    return bytes(changed)
