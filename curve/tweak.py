"""Applies a sequence of tweaks to a public key while tracking their effect on the secret key.

This is the Tweak Context of BIP 445, which matches the KeyAgg Context of BIP 327, so both schemes share it.
"""

from collections.abc import Iterable
from functools import lru_cache

from msgspec import Struct

from curve.point import Point
from curve.scalar import Scalar
from curve.secret import SecretScalar

_ONE = Scalar(1)
_ZERO = Scalar(0)
_CACHE_SIZE = 2048


class Tweak(Struct, frozen=True):
    """A 32-byte tweak to add to a key, in x-only mode (Taproot, BIP 341) or plain mode (BIP 32)."""

    tweak: bytes
    is_xonly: bool


class TweakContext(Struct, frozen=True):
    """A public key after some tweaks: `Q`, the accumulated sign `gacc` and the accumulated tweak `tacc`."""

    Q: Point
    gacc: Scalar
    tacc: Scalar

    @classmethod
    def start(cls, point: Point) -> "TweakContext":
        """Return the context of an untweaked key (`TweakCtxInit`). Raise ValueError for infinity."""
        if point.is_infinity:
            raise ValueError("infinity is not a public key")
        return cls(Q=point, gacc=_ONE, tacc=_ZERO)

    def apply(self, tweak: Tweak) -> "TweakContext":
        """Apply one tweak (`ApplyTweak`).

        Raises:
            ValueError: the tweak is not 32 bytes below N, or the result is infinity.
        """
        return self.apply_all((tweak,))

    def apply_all(self, tweaks: Iterable[Tweak]) -> "TweakContext":
        """Apply `tweaks` in order. Raise ValueError if one is invalid or gives infinity."""
        Q, gacc, tacc = self.Q, self.gacc, self.tacc
        for tweak in tweaks:
            t = Scalar.from_bytes(tweak.tweak)
            if tweak.is_xonly and not Q.has_even_y():
                Q, gacc, tacc = -Q, -gacc, -tacc
            Q, tacc = Q.add_generator_times(t), t + tacc
            if Q.is_infinity:
                raise ValueError("tweaking gives the point at infinity")
        return TweakContext(Q, gacc, tacc)

    def negates_secret(self) -> bool:
        """Return True if secret keys and shares must be negated to sign for the x-only key (g · gacc = -1)."""
        return self.Q.has_even_y() == (self.gacc != _ONE)

    def secret_offset(self) -> Scalar:
        """Return the tweaks' total contribution (g · tacc) to the secret key that signs for the tweaked x-only key."""
        return self.tacc if self.Q.has_even_y() else -self.tacc

    def xonly(self) -> bytes:
        """Return the tweaked x-only public key (`GetXonlyPubkey`, 32 bytes)."""
        return self.Q.xonly()

    def plain(self) -> bytes:
        """Return the tweaked compressed public key (`GetPlainPubkey`, 33 bytes)."""
        return self.Q.to_bytes()


@lru_cache(maxsize=_CACHE_SIZE)
def tweaked_key(point: Point, tweaks: tuple[Tweak, ...]) -> TweakContext:
    """Apply `tweaks` to the public key `point`, and return the tweaked key with its accumulated sign and tweak.

    Cached, because address validation, nonce generation and signing all need the same result. The first tweak
    is cached separately, since all addresses of a branch share it.

    Raises:
        ValueError: `point` is infinity, or a tweak is invalid or gives infinity.
    """
    if len(tweaks) < 2:
        return TweakContext.start(point).apply_all(tweaks)
    return tweaked_key(point, tweaks[:1]).apply_all(tweaks[1:])


def tweaked_secret(secret: SecretScalar, tweaks: Iterable[Tweak]) -> SecretScalar:
    """Return the secret key for the tweaked public key, computed in C. The caller must wipe it.

    Raises:
        ValueError: a tweak is invalid or gives infinity, or the secret has been wiped.
    """
    tweaked = TweakContext.start(secret.point()).apply_all(tweaks)
    signed = secret.negate() if tweaked.gacc != _ONE else secret
    result = signed.add(tweaked.tacc)
    if signed is not secret:
        signed.wipe()
    return result
