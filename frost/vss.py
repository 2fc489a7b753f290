"""Feldman's verifiable secret sharing: a secret polynomial, and the public commitment to it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec import Struct

from curve import Point, Scalar, SecretScalar, tagged_hash

BIP_TAG = "BIP DKG/"


def hash_to_scalar(tag: str, *parts: bytes) -> Scalar:
    """Return a tagged hash as a public scalar."""
    return Scalar.from_bytes_reduced(tagged_hash(tag, *parts))


def chunks(data: bytes, size: int) -> tuple[bytes, ...]:
    """Split `data`, whose length must be a multiple of `size`, into pieces of `size` bytes."""
    return tuple(data[i : i + size] for i in range(0, len(data), size))


def read_points(data: bytes) -> tuple[Point, ...]:
    """Parse concatenated 33-byte points, allowing infinity. Raise ValueError if one is not on the curve."""
    return tuple(Point.from_bytes_with_infinity(piece) for piece in chunks(data, 33))


def read_scalars(data: bytes) -> tuple[Scalar, ...]:
    """Parse concatenated 32-byte public scalars. Raise ValueError if one is not below the group order."""
    return tuple(Scalar.from_bytes(piece) for piece in chunks(data, 32))


def write_points(points: Sequence[Point]) -> bytes:
    """Serialise points as 33 bytes each, with infinity as 33 zero bytes."""
    return b"".join(point.to_bytes_with_infinity() for point in points)


def write_scalars(scalars: Sequence[Scalar]) -> bytes:
    """Serialise scalars as 32 bytes each."""
    return b"".join(scalar.to_bytes() for scalar in scalars)


def sum_scalars(scalars: Iterable[Scalar]) -> Scalar:
    """Return the sum of public scalars."""
    return sum(scalars, Scalar(0))


class VSS:
    """One participant's secret polynomial of degree t-1; all its coefficients are secret scalars."""

    __slots__ = ("_coeffs",)

    def __init__(self, coeffs: Sequence[SecretScalar]) -> None:
        """Take ownership of the coefficients, constant term (the secret) first."""
        self._coeffs = tuple(coeffs)

    @classmethod
    def generate(cls, seed: SecretScalar, t: int) -> VSS:
        """Derive the polynomial from a seed (`VSS.generate`)."""
        return cls([SecretScalar.derive(BIP_TAG + "vss coeffs", seed, i.to_bytes(4)) for i in range(t)])

    def secret(self) -> SecretScalar:
        """Return the shared secret f(0). This object still owns it and wipes it."""
        return self._coeffs[0]

    def secshare_for(self, participant_id: int) -> SecretScalar:
        """Return a participant's share f(participant_id + 1). The offset ensures that it is never the secret f(0)."""
        x = Scalar(participant_id + 1)
        steps = [self._coeffs[-1].mul(Scalar(1))]
        try:
            for coeff in reversed(self._coeffs[:-1]):
                steps.append(steps[-1].mul(x))
                steps.append(steps[-1].add(coeff))
            return steps.pop()
        finally:
            for step in steps:
                step.wipe()

    def commit(self) -> VSSCommitment:
        """Return the public commitment to the coefficients."""
        return VSSCommitment(tuple(coeff.point() for coeff in self._coeffs))

    def wipe(self) -> None:
        """Wipe the coefficients."""
        for coeff in self._coeffs:
            coeff.wipe()

    def __repr__(self) -> str:
        return "VSS(…)"


class VSSCommitment(Struct, frozen=True):
    """The public commitment to a secret polynomial: each of its t coefficients times G.

    A point may be infinity. Otherwise a participant could invalidate the sum by cancelling the others' points.
    """

    ges: tuple[Point, ...]

    def to_bytes(self) -> bytes:
        """Serialise the commitment as 33·t bytes."""
        return write_points(self.ges)

    def commitment_to_secret(self) -> Point:
        """Return f(0)·G, the commitment to the constant term."""
        return self.ges[0]

    def commitment_to_nonconst_terms(self) -> tuple[Point, ...]:
        """Return the commitments to the non-constant coefficients."""
        return self.ges[1:]

    def pubshare(self, participant_id: int) -> Point:
        """Return f(participant_id + 1)·G, by Horner's rule, whose small multipliers make it fast."""
        x = Scalar(participant_id + 1)
        value = self.ges[-1]
        for ge in reversed(self.ges[:-1]):
            value = x * value + ge
        return value

    def invalid_taproot_commit(self) -> tuple[VSSCommitment, Scalar]:
        """Return the commitment tweaked so that the threshold key has an unspendable script path, and the
        tweak.

        Otherwise the participant who commits last could hide its own Taproot script path in the threshold
        public key. The tweak commits to an empty message, which BIP 341 never accepts as a script path.

        Raises:
            ValueError: the commitment to the secret is infinity.
        """
        tweak = hash_to_scalar("TapTweak", self.commitment_to_secret().xonly())
        tweaked = self.commitment_to_secret().add_generator_times(tweak)
        return VSSCommitment((tweaked, *self.ges[1:])), tweak
