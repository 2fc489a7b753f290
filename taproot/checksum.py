"""The checksum at the end of an output descriptor (BIP 380)."""

from __future__ import annotations

_INPUT = "0123456789()[],'/*abcdefgh@:$%{}IJKLMNOPQRSTUVWXYZ&+-.;<=>?!^_|~ijklmnopqrstuvwxyzABCDEFGH`#\"\\ "
_OUTPUT = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_GENERATOR = (0xF5DEE51989, 0xA9FDCA3312, 0x1BAB10E32D, 0x3706B1677A, 0x644D626FFD)


def with_checksum(text: str) -> str:
    """A descriptor with its checksum. Raises ValueError for a character that none has."""
    places = [_INPUT.index(letter) for letter in text]
    symbols: list[int] = []
    for start in range(0, len(places), 3):
        group = places[start : start + 3]
        symbols += [place & 31 for place in group]
        high = 0
        for place in group:
            high = 3 * high + (place >> 5)
        symbols.append(high)
    checksum = 1
    for symbol in (*symbols, *bytes(8)):
        top = checksum >> 35
        checksum = (checksum & 0x7FFFFFFFF) << 5 ^ symbol
        for i, generator in enumerate(_GENERATOR):
            checksum ^= generator if top >> i & 1 else 0
    return f"{text}#{''.join(_OUTPUT[(checksum ^ 1) >> 5 * i & 31] for i in reversed(range(8)))}"
