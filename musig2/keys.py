"""A signer's own key, and aggregate keys (BIP 327) with their chain code for derivation (BIP 328)."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import NoReturn

from curve import KeyAggregate, Point, SecretScalar, Tweak, pubkey_sort
from musig2.errors import InvalidContributionError

BIP328_CHAIN_CODE = sha256(b"MuSig2MuSig2MuSig2").digest()
"""The chain code (32 bytes) of every aggregate key's synthetic extended key (BIP 328)."""

MAX_SIGNERS = 128
"""The maximum number of keys in an aggregate. This is our own limit, chosen to match FROST's."""

_TWEAK_CACHE_SIZE = 512


def key_sort(pubkeys: Iterable[bytes]) -> tuple[bytes, ...]:
    """Return the public keys (33 bytes each) in canonical order (*KeySort*).

    Raises:
        InvalidContributionError: a key is not a valid point ("pubkey"; names its index in `pubkeys`).
    """
    return tuple(point.to_bytes() for point in pubkey_sort(_parse_pubkeys(tuple(pubkeys))))


class AggregateKey:
    """The immutable aggregate of public keys in a fixed order (*KeyAgg*).

    Attributes:
        pubkeys: the keys (33 bytes each) in aggregation order. Duplicates are allowed.
        point: the untweaked aggregate key.
    """

    __slots__ = ("_aggregate", "_tweaked", "point", "points", "pubkeys")

    def __init__(self, points: tuple[Point, ...]) -> None:
        """Aggregate parsed points. Use `of` instead of calling this directly."""
        self.points = points
        self.pubkeys = tuple(point.to_bytes() for point in points)
        self._aggregate = KeyAggregate.of(points)
        self.point = self._aggregate.point
        self._tweaked: OrderedDict[tuple[Tweak, ...], KeyAggregate] = OrderedDict()

    @classmethod
    def of(cls, pubkeys: Sequence[bytes]) -> AggregateKey:
        """Aggregate keys (33 bytes each) in the given order. For BIP 390's order, call `key_sort` first.

        Raises:
            InvalidContributionError: a key is not a valid point ("pubkey"; names its index).
            ValueError: there are no keys or too many, or the aggregate is infinity (only for crafted keys).
        """
        if not 1 <= len(pubkeys) <= MAX_SIGNERS:
            raise ValueError(f"an aggregate key must have 1 to {MAX_SIGNERS} keys")
        return cls(_parse_pubkeys(pubkeys))

    def to_bytes(self) -> bytes:
        """Return the untweaked aggregate key, 33 bytes compressed."""
        return self.point.to_bytes()

    def tweaked(self, tweaks: Sequence[Tweak]) -> KeyAggregate:
        """Return the key with `tweaks` applied in order (*ApplyTweak*). Raise ValueError if one is out of range."""
        wanted = tuple(tweaks)
        known = self._tweaked.get(wanted)
        if known is None:
            if len(self._tweaked) >= _TWEAK_CACHE_SIZE:
                self._tweaked.popitem(last=False)
            known = self._tweaked[wanted] = self._aggregate.tweaked(wanted)
        return known

    def __eq__(self, other: object) -> bool:
        return isinstance(other, AggregateKey) and self.pubkeys == other.pubkeys

    def __hash__(self) -> int:
        return hash(self.pubkeys)

    def __repr__(self) -> str:
        return f"AggregateKey({self.to_bytes().hex()} of {len(self.pubkeys)})"


class KeyShare:
    """One signer's private signing key. Its repr omits the secret, and it cannot be copied or pickled.

    Attributes:
        point: the public key.
        pubkey: the public key as 33 compressed bytes.
    """

    __slots__ = ("point", "pubkey", "secret")

    def __init__(self, secret: SecretScalar) -> None:
        self.secret = secret
        self.point = secret.point()
        self.pubkey = self.point.to_bytes()

    def __reduce__(self) -> NoReturn:
        raise TypeError("secrets are not pickled or copied")

    def __repr__(self) -> str:
        return f"KeyShare({self.pubkey.hex()})"


def _parse_pubkeys(pubkeys: Sequence[bytes]) -> tuple[Point, ...]:
    points = []
    for index, pubkey in enumerate(pubkeys):
        try:
            points.append(Point.from_bytes(pubkey))
        except ValueError:
            raise InvalidContributionError("pubkey", culprits=(index,)) from None
    return tuple(points)
