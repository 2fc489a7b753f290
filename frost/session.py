"""The signer's and the coordinator's state machines for one FROST signature.

A signer opens a session, which generates its nonce, then receives all public nonces and signs once. The
coordinator opens a session with all public nonces, collects partial signatures, and ends with either a verified
BIP 340 signature or the culprits. The cluster runs one session per input, and they share a `SignerSet`.

    SignerSession.open ── pubnonce ──▶ CoordinatorSession.open
           .sign       ◀── all pubnonces ──
                       ── psig ──────▶        .add … .aggregate ──▶ signature
"""

from collections.abc import Callable, Mapping, Sequence

from curve import Point, Scalar, Tweak, TweakContext, schnorr_verify, tweaked_key
from frost.errors import InvalidContributionError, ProtocolError, SessionStateError
from frost.keys import KeyShare, SignerSet
from frost.nonces import SecNonce, aggregate, nonce_gen, read_pubnonce
from frost.signing import add_up, derive_values, equation_holds, read_psig, sign_with_values


class SignerSession:
    """One signer's session for one signature. It holds a fresh nonce until `sign` or `wipe` is called."""

    __slots__ = ("_msg", "_secnonce", "_share", "_tweak_ctx", "pubnonce")

    def __init__(self, share: KeyShare, tweak_ctx: TweakContext, msg: bytes, secnonce: SecNonce) -> None:
        """Take exclusive ownership of `secnonce`. Use `open` instead of calling this directly."""
        self._share = share
        self._tweak_ctx = tweak_ctx
        self._msg = msg
        self._secnonce = secnonce
        self.pubnonce = secnonce.pubnonce

    @classmethod
    def open(
        cls,
        share: KeyShare,
        *,
        tweaks: Sequence[Tweak],
        msg: bytes,
        rand: bytes,
        extra_in: bytes | None = None,
    ) -> "SignerSession":
        """Open a session to sign `msg` with the tweaked key, and generate `pubnonce` (66 bytes) to send.

        Args:
            rand: 32 fresh, uniformly random bytes, never used before.
            extra_in: data likely to differ between sessions, such as a request id, to mix into the nonce.

        Raises:
            ValueError: a tweak is out of range, or `rand` is not 32 bytes.
        """
        tweak_ctx = tweaked_key(share.key.thresh_pk, tuple(tweaks))
        secnonce, _ = nonce_gen(
            rand,
            secshare=share.secshare,
            signer_id=share.signer_id,
            pubshare=share.pubshare.to_bytes(),
            thresh_pk_xonly=tweak_ctx.xonly(),
            msg=msg,
            extra_in=extra_in,
        )
        return cls(share, tweak_ctx, msg, secnonce)

    @property
    def is_spent(self) -> bool:
        """True once the nonce has been used or wiped, so that the session can no longer sign."""
        return self._secnonce.is_spent

    def sign(
        self,
        signers: SignerSet,
        pubnonces: Mapping[int, bytes],
        *,
        self_check: bool = True,
        read: Callable[[bytes, int], tuple[Point, Point]] = read_pubnonce,
    ) -> bytes:
        """Return this signer's partial signature (32 bytes). The nonce is consumed even if the call fails.

        Args:
            pubnonces: exactly one per signer, by id, including this signer's own. Blame is reliable only if the
            caller has authenticated each nonce.
            self_check: see `frost.sign`.
            read: see `CoordinatorSession.open`.

        Raises:
            SessionStateError: the nonce has been spent.
            ValueError: the signer set is for another key, excludes this signer, or does not match the nonces.
            InvalidContributionError: a pubnonce is invalid (names its signer).
            ProtocolError: this signer's own nonce was altered in transit (blames the coordinator).
        """
        if self.is_spent:
            raise SessionStateError("this session has already signed or was wiped")
        share, secnonce = self._share, self._secnonce
        try:
            self._check_signers(signers)
            _check_nonces(signers, pubnonces)
            if pubnonces[share.signer_id] != self.pubnonce:
                raise ProtocolError("this signer's own pubnonce was altered", coordinator=True)
            own = secnonce.points
            points = [own if i == share.signer_id else read(pubnonces[i], i) for i in signers.ids]
            values = derive_values(signers, self._tweak_ctx, aggregate(points), self._msg)
            check = values if self_check else None
            return sign_with_values(secnonce, share.secshare, share.signer_id, values, check=check)
        finally:
            secnonce.wipe()

    def wipe(self) -> None:
        """Abandon the session and destroy the nonce. Safe to call repeatedly."""
        self._secnonce.wipe()

    def _check_signers(self, signers: SignerSet) -> None:
        key, signer_id = self._share.key, self._share.signer_id
        if (signers.thresh_pk, signers.n, signers.t) != (key.thresh_pk, key.n, key.t):
            raise ValueError("the signer set belongs to another key")
        if signer_id not in signers.ids:
            raise ValueError("this signer is not in the signer set")
        if signers.pubshares is None:
            return
        if signers.pubshares != tuple([key.pubshares[i] for i in signers.ids]):
            raise ValueError("the signer set holds other public shares than the key")

    def __repr__(self) -> str:
        state = "spent" if self.is_spent else "committed"
        return f"SignerSession(signer {self._share.signer_id}, {state})"


class CoordinatorSession:
    """The coordinator's session for one signature. It holds no secrets and need not be trusted.

    Attributes:
        aggnonce: the aggregate of all public nonces (66 bytes).
    """

    __slots__ = ("_points", "_psigs", "_signature", "_values", "_msg", "aggnonce", "signers")

    def __init__(
        self,
        signers: SignerSet,
        tweak_ctx: TweakContext,
        msg: bytes,
        points: Mapping[int, tuple[Point, Point]],
    ) -> None:
        """Create a session from parsed nonces. Use `open` instead of calling this directly."""
        R1, R2 = aggregate(list(points.values()))
        self.signers = signers
        self.aggnonce = R1.to_bytes_with_infinity() + R2.to_bytes_with_infinity()
        self._msg = msg
        self._points = dict(points)
        self._values = derive_values(signers, tweak_ctx, (R1, R2), msg)
        self._psigs: dict[int, Scalar] = {}
        self._signature = b""

    @classmethod
    def open(
        cls,
        signers: SignerSet,
        *,
        tweaks: Sequence[Tweak],
        msg: bytes,
        pubnonces: Mapping[int, bytes],
        read: Callable[[bytes, int], tuple[Point, Point]] = read_pubnonce,
    ) -> "CoordinatorSession":
        """Open a session with the chosen signers and exactly one public nonce from each, by id.

        Args:
            read: a replacement for `read_pubnonce`, for callers that have already parsed the nonces.

        Raises:
            InvalidContributionError: a pubnonce is invalid (names its signer; choose another set without it).
            ValueError: the nonces do not match the set, or a tweak is out of range.
        """
        _check_nonces(signers, pubnonces)
        points = {i: read(pubnonces[i], i) for i in signers.ids}
        return cls(signers, tweaked_key(signers.thresh_pk, tuple(tweaks)), msg, points)

    @property
    def missing(self) -> tuple[int, ...]:
        """Ids of the signers whose partial signature has not come yet, in ascending order."""
        return tuple(sorted(set(self.signers.ids) - set(self._psigs)))

    def add(self, signer_id: int, psig: bytes) -> None:
        """Record a signer's partial signature. An identical repeat is ignored.

        Raises:
            ValueError: the signer is not in this session.
            InvalidContributionError: `psig` is not below the group order, or differs from an earlier one.
        """
        if signer_id not in self.signers.ids:
            raise ValueError(f"signer {signer_id} is not in the signer set")
        s = read_psig(psig, signer_id)
        if self._psigs.setdefault(signer_id, s) != s:
            raise InvalidContributionError("psig", culprits=(signer_id,))

    def verify(self, signer_id: int) -> bool:
        """Return True if this signer's partial signature is valid. False proves the signer faulty.

        Raises:
            SessionStateError: the signer has not sent one yet.
            ValueError: the signer is not in the set, or the set has no public shares.
        """
        if signer_id not in self._psigs:
            raise SessionStateError(f"no partial signature from signer {signer_id} yet")
        pubshare, pubnonce = self.signers.pubshare(signer_id), self._points[signer_id]
        return equation_holds(self._psigs[signer_id], pubnonce, pubshare, signer_id, self._values)

    def aggregate(self) -> bytes:
        """Return the BIP 340 signature (64 bytes), verified against the tweaked x-only key.

        The partial signatures are verified individually only if the aggregate is invalid.

        Raises:
            SessionStateError: partial signatures are missing.
            InvalidContributionError: some are invalid (names every signer who sent one).
            ValueError: the signature is invalid, and there are no public shares to assign blame with.
        """
        if self._signature:
            return self._signature
        if self.missing:
            raise SessionStateError(f"partial signatures are missing from signers {self.missing}")
        signature = add_up(self._psigs.values(), self._values)
        if not schnorr_verify(self._values.Q, self._msg, signature):
            culprits = tuple(i for i in self.signers.ids if not self.verify(i))
            if not culprits:
                raise RuntimeError("valid partial signatures gave an invalid signature: faulty hardware?")
            raise InvalidContributionError("psig", culprits=culprits)
        self._signature = signature
        return signature

    def __repr__(self) -> str:
        return f"CoordinatorSession(signers {self.signers.ids}, missing {self.missing})"


def _check_nonces(signers: SignerSet, pubnonces: Mapping[int, bytes]) -> None:
    if pubnonces.keys() != set(signers.ids):
        raise ValueError("there must be exactly one public nonce for each signer of the set")
