"""BIP 32 public derivation, expressed as a plain tweak of the parent key."""

import hmac

from curve.hash import tagged_hash
from curve.point import Point
from curve.scalar import Scalar
from curve.tweak import Tweak

_HARDENED = 1 << 31


def bip32_tweak(point: Point, chain_code: bytes, index: int) -> tuple[Tweak, Point, bytes]:
    """Derive the unhardened child `index` of a public key.

    Returns:
        The plain tweak from parent to child, the child's point, and its 32-byte chain code.

    Raises:
        ValueError: the index is hardened or negative, the chain code is not 32 bytes, or the child is invalid
        under BIP 32 (probability 2^-127).
    """
    if len(chain_code) != 32:
        raise ValueError("a chain code must be 32 bytes")
    if not 0 <= index < _HARDENED:
        raise ValueError("only unhardened children can be derived from a public key")
    digest = hmac.digest(chain_code, point.to_bytes() + index.to_bytes(4), "sha512")
    tweak = Tweak(tweak=digest[:32], is_xonly=False)
    child = point.add_generator_times(Scalar.from_bytes(tweak.tweak))
    if child.is_infinity:
        raise ValueError("the child key is invalid under BIP 32")
    return tweak, child, digest[32:]


def lone_child(point: Point, index: int) -> tuple[Scalar, Point]:
    """Derive the unhardened child `index` of a bare public key, using a hash of the key as its chain code.

    Returns:
        The scalar to add to the parent's secret key, and the child's point.

    Raises:
        ValueError: the index is hardened or negative, or the child is invalid under BIP 32.
    """
    chain_code = tagged_hash("assent/lone-chain-code", point.to_bytes())
    tweak, child, _ = bip32_tweak(point, chain_code, index)
    return Scalar.from_bytes(tweak.tweak), child
