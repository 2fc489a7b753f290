"""Output descriptor checksums (BIP 380)."""

from __future__ import annotations

_INPUT = "0123456789()[],'/*abcdefgh@:$%{}IJKLMNOPQRSTUVWXYZ&+-.;<=>?!^_|~ijklmnopqrstuvwxyzABCDEFGH`#\"\\ "
_OUTPUT = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_GENERATOR = (0xF5DEE51989, 0xA9FDCA3312, 0x1BAB10E32D, 0x3706B1677A, 0x644D626FFD)


def with_checksum(text: str) -> str:
    """Return the descriptor with its checksum appended. Raise ValueError if it has an invalid character."""
    positions = [_INPUT.index(char) for char in text]
    symbols: list[int] = []
    for start in range(0, len(positions), 3):
        group = positions[start : start + 3]
        symbols += [position & 31 for position in group]
        high = 0
        for position in group:
            high = 3 * high + (position >> 5)
        symbols.append(high)
    checksum = 1
    for symbol in (*symbols, *bytes(8)):
        top = checksum >> 35
        checksum = (checksum & 0x7FFFFFFFF) << 5 ^ symbol
        for i, generator in enumerate(_GENERATOR):
            checksum ^= generator if top >> i & 1 else 0
    return f"{text}#{''.join(_OUTPUT[(checksum ^ 1) >> 5 * i & 31] for i in reversed(range(8)))}"
