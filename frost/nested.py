"""A threshold key as one of the two signers of a MuSig2 key (BIP 327), for a channel's funding output.

The signers are named before they make nonces. From the sums R1 and R2 of their nonces and a hash c, the peer gets the
nonce (R1 + c·A, c·R2), and later an ordinary partial signature. A is infinity unless the session has an exit lock.
Then the signers' parts add up to a pre-signature, which only that lock's secret completes.

This is nested MuSig2 (ePrint 2026/223), which is proven for n-of-n only. Our use of it has had no outside review.

Signer i gives ±(k1 + b·c·k2) + e·a·g·λi·xi, with BIP 327's b, e, a and g. Our argument for t-of-n: beside t - 1 hostile
shares, an honest λi·xi is a multiple of x plus a known number, and the signer set fixes that multiple. So one nested
signer of x can play every honest member. This does not cover key generation, A, or BIP 445 under the same key.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache

from curve import Point, Scalar, SecretScalar, Tweak, pubkey_sort, schnorr_verify, tagged_hash, tweaked_key
from curve.hash import hash_to_scalar
from frost.keys import KeyShare, SignerSet
from frost.nonces import PUBNONCE_SIZE, aggregate, nonce_gen

_ONE = Scalar(1)
_Nonce = tuple[Point, Point]


class FundingKey:
    """The MuSig2 key of our funding key and the peer's, sorted, with BIP 86's tweak.

    Attributes:
        output_key: the x-only key of the funding output (32 bytes). Its secret is `our_weight` times our secret key,
            plus `their_weight` times the peer's, plus `offset`.
    """

    __slots__ = ("ours", "theirs", "output_key", "our_weight", "their_weight", "offset")

    def __init__(self, ours: Point, theirs: Point) -> None:
        """Aggregate the keys. Raise ValueError if one is infinity, or the peer's is ours or its negation."""
        if ours.xonly() == theirs.xonly():
            raise ValueError("the peer's funding key is our own")
        first, second = pubkey_sort([ours, theirs])
        listed = tagged_hash("KeyAgg list", first.to_bytes(), second.to_bytes())
        coefficient = hash_to_scalar("KeyAgg coefficient", listed, first.to_bytes())
        inner = coefficient * first + second
        tweaked = tweaked_key(inner, (Tweak(tagged_hash("TapTweak", inner.xonly()), is_xonly=True),))
        sign = -_ONE if tweaked.negates_secret() else _ONE
        self.ours, self.theirs = ours, theirs
        self.output_key, self.offset = tweaked.xonly(), tweaked.secret_offset()
        self.our_weight = sign * coefficient if ours == first else sign
        self.their_weight = sign if ours == first else sign * coefficient


def sum_nonces(pubnonces: Iterable[bytes]) -> bytes:
    """Return the sums R1 and R2 of the signers' nonces (66 bytes). Raise ValueError for a bad nonce, or infinity."""
    return _write_nonce(aggregate([_read_nonce(pubnonce) for pubnonce in pubnonces]))


def ahead_nonce(our_key: Point, signers: Sequence[int], sums: bytes, exit_point: Point | None) -> bytes:
    """Return the nonce that the peer gets before the message is known. Raise ValueError if an input is invalid."""
    c = _coefficient(our_key, _sorted_ids(signers), sums, exit_point, b"")
    return _write_nonce(_outer_nonce(_read_nonce(sums), c, exit_point))


class NestedSession:
    """The public values of one signature by a funding key.

    Attributes:
        our_nonce: our public nonce as the peer sees it (66 bytes).
        id: a hash of all inputs.
    """

    def __init__(
        self,
        key: FundingKey,
        signers: Sequence[int],
        sums: bytes,
        peer_nonce: bytes,
        msg: bytes,
        *,
        exit_point: Point | None = None,
        ahead: bool,
    ) -> None:
        """Derive the session. `ahead` is True if the peer got our nonce from `ahead_nonce`.

        Raises:
            ValueError: the ids are not ascending, a nonce is invalid or cancels another, or `msg` is not 32 bytes.
        """
        if len(msg) != 32:
            raise ValueError("a message must be 32 bytes")
        if exit_point is not None and not ahead:
            raise ValueError("a nonce with an exit lock is always sent ahead")
        self.key, self.signers, self.sums = key, _sorted_ids(signers), sums
        self.peer_nonce, self.msg, self.exit_point, self.ahead = peer_nonce, msg, exit_point, ahead
        self._sums, self._theirs = _read_nonce(sums), _read_nonce(peer_nonce)
        known = b"" if ahead else key.theirs.to_bytes() + peer_nonce + msg
        self.c = _coefficient(key.ours, self.signers, sums, exit_point, known)
        ours = _outer_nonce(self._sums, self.c, exit_point)
        self.our_nonce = _write_nonce(ours)
        R1, R2 = total = aggregate([ours, self._theirs])
        self.b = hash_to_scalar("MuSig/noncecoef", _write_nonce(total), key.output_key, msg)
        self.R = R1 + self.b * R2
        self.e = hash_to_scalar("BIP0340/challenge", self.R.xonly(), key.output_key, msg)
        self.nonce_sign = _ONE if self.R.has_even_y() else -_ONE
        self.id = tagged_hash("assent/channel/session", self.c.to_bytes(), key.output_key, peer_nonce, msg)
        self._verified: set[bytes] = set()

    def verify_peer(self, psig: bytes) -> bool:
        """Return True if `psig` is the peer's valid partial signature."""
        # A signer asks when it validates the commitment, and again just before it signs.
        if psig not in self._verified:
            if not self._holds(psig, self._theirs, self.b, self.key.their_weight, self.key.theirs):
                return False
            self._verified.add(psig)
        return True

    def verify_ours(self, psig: bytes) -> bool:
        """Return True if `psig` is our valid partial signature or, with an exit lock, our valid pre-signature."""
        return self._holds(psig, self._sums, self.b * self.c, self.key.our_weight, self.key.ours)

    def verify_part(self, signers: SignerSet, signer_id: int, pubnonce: bytes, part: bytes) -> bool:
        """Return True if one signer's part is valid. Raise ValueError if the set or the nonce cannot be used."""
        if signers.ids != self.signers:
            raise ValueError("the signer set is not that of this session")
        weight = self.key.our_weight * signers.interpolating_value(signer_id)
        return self._holds(part, _read_nonce(pubnonce), self.b * self.c, weight, signers.pubshare(signer_id))

    def culprits(
        self, signers: SignerSet, pubnonces: Sequence[bytes], parts: Sequence[bytes]
    ) -> tuple[int, ...]:
        """Return the ids of the signers whose parts are invalid. Nonces and parts are in the order of the ids."""
        sent = zip(self.signers, pubnonces, parts, strict=True)
        return tuple(i for i, pubnonce, part in sent if not self.verify_part(signers, i, pubnonce, part))

    def combine(self, parts: Iterable[bytes], tweaks: Sequence[Tweak]) -> bytes:
        """Add up the signers' parts to our partial signature or pre-signature (32 bytes), and verify it.

        `tweaks` are the plain tweaks from the threshold key to our funding key. Signers leave their term out.

        Raises:
            ValueError: the sum is invalid. `culprits` then says whose fault that is.
        """
        total = sum(map(Scalar.from_bytes, parts), start=self.e * self.key.our_weight * _offset(tweaks))
        if not self.verify_ours(total.to_bytes()):
            raise ValueError("the signers' parts do not add up to a valid partial signature")
        return total.to_bytes()

    def complete(self, presignature: bytes, exit_secret: bytes) -> bytes:
        """Return our partial signature from a pre-signature. Raise ValueError for another lock's secret."""
        secret = SecretScalar.from_bytes(exit_secret)
        if secret.point() != self.exit_point:
            raise ValueError("this is not the secret of the session's exit lock")
        return secret.mul(self.nonce_sign * self.c).add(Scalar.from_bytes(presignature)).expose()

    def signature(self, our_psig: bytes, peer_psig: bytes) -> bytes:
        """Return the BIP 340 signature (64 bytes) by the output key. Raise ValueError if it is invalid."""
        s = Scalar.from_bytes(our_psig) + Scalar.from_bytes(peer_psig) + self.e * self.key.offset
        signature = self.R.xonly() + s.to_bytes()
        if not schnorr_verify(self.key.output_key, self.msg, signature):
            raise ValueError("the partial signatures do not add up to a valid signature")
        return signature

    def _holds(self, psig: bytes, nonce: _Nonce, b: Scalar, weight: Scalar, key: Point) -> bool:
        try:
            s = Scalar.from_bytes(psig)
        except ValueError:
            return False
        effective = nonce[0] + b * nonce[1]
        signed = effective if self.R.has_even_y() else -effective
        return s * Point.GENERATOR == signed + (self.e * weight) * key


class NestedNonce:
    """One signer's secret nonce. It is made for one funding key, signer set and exit lock, and signs once.

    Attributes:
        pubnonce: the public nonce (66 bytes).
    """

    __slots__ = ("_share", "_our_key", "_signers", "_exit_point", "_ahead", "_secnonce", "pubnonce")

    def __init__(
        self,
        share: KeyShare,
        tweaks: Sequence[Tweak],
        signers: Sequence[int],
        rand: bytes,
        *,
        exit_point: Point | None = None,
        ahead: bool,
        extra_in: bytes = b"",
    ) -> None:
        """Generate a nonce from 32 fresh random bytes, for the funding key that the plain `tweaks` lead to.

        Raises:
            ValueError: the ids are not an ascending signer set of the key that includes this signer.
        """
        self._signers = share.key.signers(_sorted_ids(signers))
        if share.signer_id not in self._signers.ids:
            raise ValueError("this signer is not in the signer set")
        self._share, self._exit_point, self._ahead = share, exit_point, ahead
        self._our_key = share.key.thresh_pk.add_generator_times(_offset(tweaks))
        bound = b"assent/channel/nonce" + self._signers.serialized + _write_exit(exit_point) + bytes([ahead])
        self._secnonce, self.pubnonce = nonce_gen(
            rand,
            secshare=share.secshare,
            signer_id=share.signer_id,
            thresh_pk_xonly=self._our_key.xonly(),
            extra_in=bound + extra_in,
        )

    @property
    def is_spent(self) -> bool:
        """True once the nonce has been used or wiped."""
        return self._secnonce.is_spent

    def sign(
        self, session: NestedSession, pubnonces: Sequence[bytes], peer_psig: bytes | None = None
    ) -> bytes:
        """Return this signer's part (32 bytes). The nonce is consumed even if the call fails.

        Args:
            pubnonces: the nonces of all signers, in the order of their ids.
            peer_psig: the peer's partial signature. A nonce that was sent ahead signs only after the peer.

        Raises:
            SessionStateError: the nonce has been spent.
            ValueError: the nonce was not made for this session or is not among its nonces, or `peer_psig` is invalid.
        """
        k1, k2 = self._secnonce.take()
        share, sign = self._share, session.nonce_sign
        try:
            self._check_session(session)
            self._check_nonces(session, pubnonces)
            # Only the peer's signature proves that its nonce does not cancel the exit lock's point.
            if self._ahead and not session.verify_peer(peer_psig or b""):
                raise ValueError("the peer's partial signature is missing or invalid")
            weight = session.e * session.key.our_weight * self._signers.interpolating_value(share.signer_id)
            terms = (sign, k1), (sign * session.b * session.c, k2), (weight, share.secshare)
            part = SecretScalar.weighted_sum(*terms).expose()
        finally:
            k1.wipe()
            k2.wipe()
        if not session.verify_part(self._signers, share.signer_id, self.pubnonce, part):
            raise RuntimeError(
                "the partial signature failed its own check and was destroyed: faulty hardware?"
            )
        return part

    def wipe(self) -> None:
        """Destroy the nonce without using it. Safe to call repeatedly."""
        self._secnonce.wipe()

    def _check_session(self, session: NestedSession) -> None:
        if (session.key.ours, session.signers) != (self._our_key, self._signers.ids):
            raise ValueError("the nonce was made for another funding key or other signers")
        if (session.exit_point, session.ahead) != (self._exit_point, self._ahead):
            raise ValueError("the nonce was made for another exit lock or another use")

    def _check_nonces(self, session: NestedSession, pubnonces: Sequence[bytes]) -> None:
        by_id = dict(zip(session.signers, pubnonces, strict=True))
        if by_id[self._share.signer_id] != self.pubnonce or sum_nonces(pubnonces) != session.sums:
            raise ValueError("this signer's nonce is not among those of the session")

    def __repr__(self) -> str:
        return "NestedNonce(spent)" if self.is_spent else "NestedNonce(…)"


def _coefficient(
    our_key: Point, signers: tuple[int, ...], sums: bytes, exit_point: Point | None, known: bytes
) -> Scalar:
    """Return c. `known` is what the session adds if our nonce travels with our signature."""
    ids = bytes([len(signers), *signers])
    return hash_to_scalar(
        "assent/channel/noncecoef", our_key.to_bytes(), sums, _write_exit(exit_point), ids, known
    )


def _outer_nonce(sums: _Nonce, c: Scalar, exit_point: Point | None) -> _Nonce:
    # c hashes R1, so a signer cannot choose a nonce that cancels c·A.
    return sums[0] if exit_point is None else sums[0] + c * exit_point, c * sums[1]


def _offset(tweaks: Sequence[Tweak]) -> Scalar:
    if any(tweak.is_xonly for tweak in tweaks):
        raise ValueError("a funding key has only plain tweaks")
    return sum((Scalar.from_bytes(tweak.tweak) for tweak in tweaks), start=Scalar(0))


def _sorted_ids(signers: Sequence[int]) -> tuple[int, ...]:
    if not signers or list(signers) != sorted(set(signers)):
        raise ValueError("the signers' ids must be distinct and ascending")
    return tuple(signers)


# A session reads each public nonce several times, and each point costs a square root.
@lru_cache(maxsize=64)
def _read_nonce(data: bytes) -> _Nonce:
    if len(data) != PUBNONCE_SIZE:
        raise ValueError(f"a public nonce must be {PUBNONCE_SIZE} bytes")
    return Point.from_bytes(data[:33]), Point.from_bytes(data[33:])


def _write_nonce(nonce: _Nonce) -> bytes:
    if nonce[0].is_infinity or nonce[1].is_infinity:
        raise ValueError("the nonces add up to infinity")
    return nonce[0].to_bytes() + nonce[1].to_bytes()


def _write_exit(exit_point: Point | None) -> bytes:
    """Encode the exit lock's point. Infinity raises ValueError, since it would lock nothing."""
    return bytes(33) if exit_point is None else exit_point.to_bytes()
