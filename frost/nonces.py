"""The first signing round: single-use nonces and their aggregation."""

from collections.abc import Sequence
from typing import NoReturn

from curve import Point, SecretBytes, SecretScalar, tagged_hash
from frost.errors import InvalidContributionError, SessionStateError
from frost.keys import MAX_PARTICIPANTS

PUBNONCE_SIZE = 66


class SecNonce:
    """A signer's secret nonce for one signature.

    `take` removes both scalars, so the nonce cannot be used twice. It cannot be serialised, compared or
    pickled, and its repr hides the value.

    Attributes:
        pubnonce: the public nonce, 66 bytes. It remains available after use.
        points: the public nonce as two parsed points.
    """

    __slots__ = ("_halves", "points", "pubnonce")

    def __init__(self, k1: SecretScalar, k2: SecretScalar) -> None:
        """Take exclusive ownership of two secret scalars."""
        self.points = (k1.point(), k2.point())
        self.pubnonce = self.points[0].to_bytes() + self.points[1].to_bytes()
        # list.pop is atomic, so only one of two racing threads gets the nonce.
        self._halves = [(k1, k2)]

    @classmethod
    def from_bytes(cls, data: bytes) -> "SecNonce":
        """Parse the spec's 64-byte encoding. Only test vectors use it, since a secret nonce is never
        serialised.

        Raises:
            ValueError: the data is not 64 bytes, or a half is zero (as after a wipe) or not below the group
            order.
        """
        if len(data) != 64:
            raise ValueError("a secnonce must be 64 bytes")
        return cls(SecretScalar.from_bytes(data[:32]), SecretScalar.from_bytes(data[32:]))

    @property
    def is_spent(self) -> bool:
        """True once the nonce has been used or wiped."""
        return not self._halves

    def take(self) -> tuple[SecretScalar, SecretScalar]:
        """Remove and return the two secret scalars. The caller must wipe them.

        Raises:
            SessionStateError: the nonce has been used or wiped.
        """
        try:
            return self._halves.pop()
        except IndexError:
            raise SessionStateError(
                "this nonce has been used or wiped, and must never be used twice"
            ) from None

    def wipe(self) -> None:
        """Destroy the nonce without using it. Safe to call repeatedly."""
        while self._halves:
            for half in self._halves.pop():
                half.wipe()

    def __reduce__(self) -> NoReturn:
        raise TypeError("nonces are not pickled or copied")

    def __repr__(self) -> str:
        return "SecNonce(spent)" if self.is_spent else "SecNonce(…)"


def nonce_gen(
    rand: bytes,
    *,
    secshare: SecretScalar | None = None,
    signer_id: int | None = None,
    pubshare: bytes | None = None,
    thresh_pk_xonly: bytes | None = None,
    msg: bytes | None = None,
    extra_in: bytes | None = None,
) -> tuple[SecNonce, bytes]:
    """Generate a nonce for one signature and return (secnonce, pubnonce) (*NonceGen*).

    Args:
        rand: 32 fresh, uniformly random bytes. Reusing a value can leak the key, and the other arguments only
        reduce that risk. Nonces must **not** be derived deterministically from the session parameters.
        thresh_pk_xonly: the threshold key, ideally with all tweaks applied.

    Raises:
        ValueError: an argument has the wrong length.
    """
    _check_nonce_gen(rand, signer_id, pubshare, thresh_pk_xonly, extra_in)
    masked = SecretBytes(rand) if secshare is None else secshare.masked(tagged_hash("BIP0445/aux", rand))
    public = b"".join(
        (
            b"\x00" if signer_id is None else b"\x04" + signer_id.to_bytes(4),
            b"\x00" if pubshare is None else b"\x21" + pubshare,
            b"\x00" if thresh_pk_xonly is None else b"\x20" + thresh_pk_xonly,
            b"\x00" if msg is None else b"\x01" + len(msg).to_bytes(8) + msg,
            len(extra_in or b"").to_bytes(4),
            extra_in or b"",
        )
    )
    secnonce = SecNonce(*SecretScalar.derive_pair("BIP0445/nonce", masked, public))
    masked.wipe()
    return secnonce, secnonce.pubnonce


def nonce_agg(pubnonces: Sequence[bytes], ids: Sequence[int] | None = None) -> bytes:
    """Aggregate the signers' public nonces into 66 bytes (*NonceAgg*).

    Args:
        ids: the signer id of each nonce, used to report a culprit. Defaults to the list indexes.

    Raises:
        InvalidContributionError: a pubnonce is invalid ("pubnonce"; names the first such signer).
        ValueError: there are no nonces, or the lists differ in length.
    """
    signer_ids = range(len(pubnonces)) if ids is None else ids
    if len(signer_ids) != len(pubnonces) or not pubnonces:
        raise ValueError("there must be one public nonce for each signer, and at least one")
    R1, R2 = aggregate([read_pubnonce(data, i) for i, data in zip(signer_ids, pubnonces, strict=True)])
    return R1.to_bytes_with_infinity() + R2.to_bytes_with_infinity()


def aggregate(pubnonces: Sequence[tuple[Point, Point]]) -> tuple[Point, Point]:
    """Return the sums of the first and second halves of parsed public nonces. Either may be infinity."""
    first, second = zip(*pubnonces, strict=True)
    return Point.sum(first), Point.sum(second)


def read_pubnonce(data: bytes, signer_id: int) -> tuple[Point, Point]:
    """Parse a public nonce. Raise InvalidContributionError, blaming `signer_id`, if it is invalid."""
    try:
        if len(data) != PUBNONCE_SIZE:
            raise ValueError
        return Point.from_bytes(data[:33]), Point.from_bytes(data[33:])
    except ValueError:
        raise InvalidContributionError("pubnonce", culprits=(signer_id,)) from None


def read_aggnonce(data: bytes) -> tuple[Point, Point]:
    """Parse an aggregate nonce, whose halves may be infinity.

    Raises:
        InvalidContributionError: invalid ("aggnonce"; blames the coordinator).
    """
    try:
        if len(data) != PUBNONCE_SIZE:
            raise ValueError
        return Point.from_bytes_with_infinity(data[:33]), Point.from_bytes_with_infinity(data[33:])
    except ValueError:
        raise InvalidContributionError("aggnonce", coordinator=True) from None


def _check_nonce_gen(
    rand: bytes,
    signer_id: int | None,
    pubshare: bytes | None,
    thresh_pk_xonly: bytes | None,
    extra_in: bytes | None,
) -> None:
    if len(rand) != 32:
        raise ValueError("rand must be 32 bytes")
    if signer_id is not None and not 0 <= signer_id < MAX_PARTICIPANTS:
        raise ValueError("signer_id is out of range")
    if pubshare is not None and len(pubshare) != 33:
        raise ValueError("pubshare must be 33 bytes")
    if thresh_pk_xonly is not None and len(thresh_pk_xonly) != 32:
        raise ValueError("thresh_pk_xonly must be 32 bytes")
    if extra_in is not None and len(extra_in) >= 1 << 32:
        raise ValueError("extra_in is too long")
