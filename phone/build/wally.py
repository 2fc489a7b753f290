"""Takes a megabyte that the phone never reads out of the download of libwally.

Its libsecp256k1 has two tables for verifying signatures and tweaking public keys, which do not compress. The phone does
both with its own library, and has libwally only parse, hash and encode (`phone/standins/wallycore.py`). Of those calls,
only the parser of Liquid's PSETs reads the tables, and `taproot/framing.py` lets no PSET reach it.
"""

from __future__ import annotations

from coincurve import PublicKey

from phone.build.inputs import BuildError

_POINTS = 8_192
_POINT_BYTES = 64


def without_tables(wasm: bytes) -> bytes:
    """Return the module with zeros in place of the odd multiples of G, and of 2^128 G."""
    for base in (1, 2**128):
        start = wasm.find(_stored(base))
        end = start + _POINTS * _POINT_BYTES
        if start < 0 or wasm[end - _POINT_BYTES : end] != _stored(base * (2 * _POINTS - 1)):
            raise BuildError("libwally's tables have changed; adapt phone/build/wally.py")
        wasm = wasm[:start] + bytes(end - start) + wasm[end:]
    return wasm


def _stored(multiple: int) -> bytes:
    coordinates = PublicKey.from_secret(multiple.to_bytes(32)).point()
    return b"".join(coordinate.to_bytes(32, "little") for coordinate in coordinates)
