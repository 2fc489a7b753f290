"""Stores the per-commitment secrets that the peer has revealed in at most 49 places, as BOLT 3 describes."""

from __future__ import annotations

from hashlib import sha256

Secrets = tuple[tuple[int, bytes], ...]
"""Pairs of commitment number and secret, oldest first. All other revealed secrets derive from them."""

_BITS = 48
_FIRST_INDEX = 2**_BITS - 1


def from_seed(seed: bytes, number: int) -> bytes:
    """Return the secret of commitment `number` in the shachain of `seed`."""
    return _descend(seed, _BITS, _FIRST_INDEX - number)


def count(secrets: Secrets) -> int:
    """Return how many secrets were revealed, which is the number of the next one."""
    return secrets[-1][0] + 1 if secrets else 0


def insert(secrets: Secrets, number: int, secret: bytes) -> Secrets:
    """Return `secrets` with the next one. Raise ValueError if it is out of turn or of another shachain."""
    if number != count(secrets) or number > _FIRST_INDEX:
        raise ValueError(f"the next secret is that of commitment {count(secrets)}, not {number}")
    kept = []
    for earlier, known in secrets:
        derived = _derive(number, secret, earlier)
        if derived is None:
            kept.append((earlier, known))
        elif derived != known:
            raise ValueError(f"the secret of commitment {number} is not of the same shachain as the others")
    return (*kept, (number, secret))


def secret(secrets: Secrets, number: int) -> bytes | None:
    """Return the secret of commitment `number`, or None if it was not revealed."""
    derived = (_derive(later, known, number) for later, known in secrets)
    return next((value for value in derived if value is not None), None)


def _derive(source: int, value: bytes, number: int) -> bytes | None:
    """Return the secret of commitment `number` from that of commitment `source`, or None if it does not follow."""
    source_index, index = _FIRST_INDEX - source, _FIRST_INDEX - number
    zeros = (source_index & -source_index).bit_length() - 1 if source_index else _BITS
    return _descend(value, zeros, index) if index >> zeros == source_index >> zeros else None


def _descend(value: bytes, bits: int, index: int) -> bytes:
    for bit in reversed(range(bits)):
        if index >> bit & 1:
            flipped = bytearray(value)
            flipped[bit // 8] ^= 1 << bit % 8
            value = sha256(flipped).digest()
    return value
