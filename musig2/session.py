"""The signer's and the coordinator's state machines for one MuSig2 signature, mirroring `frost.session`.

A signer opens a session, which generates its nonce, then receives all public nonces and signs once. The
coordinator opens a session with all public nonces, collects partial signatures, and ends with either a verified
BIP 340 signature or the culprits. A signer is identified by its index in the aggregate key (`place`).

    SignerSession.open ── pubnonce ──▶ CoordinatorSession.open
           .sign       ◀── all pubnonces ──
                       ── psig ──────▶        .add … .aggregate ──▶ signature
"""

from __future__ import annotations

from collections.abc import Sequence

from curve import (
    MusigSession,
    PubNonce,
    SecretNonce,
    Tweak,
    is_partial_signature,
    musig_nonce_agg,
    schnorr_verify,
)
from musig2.errors import InvalidContributionError, ProtocolError, SessionStateError
from musig2.keys import AggregateKey, KeyShare


class SignerSession:
    """One signer's session for one signature. It holds a fresh nonce until `sign` or `wipe` is called.

    The key and message may be omitted until signing, because in a quorum tree they depend on who signs, which
    is known only after the nonce round. If either is given to `open`, the nonce can sign nothing else.
    """

    __slots__ = ("_bound", "_secnonce", "_share", "pubnonce")

    def __init__(self, share: KeyShare, secnonce: SecretNonce, bound: _Bound) -> None:
        """Take exclusive ownership of `secnonce`. Use `open` instead of calling this directly."""
        self._share = share
        self._secnonce = secnonce
        self._bound = bound
        self.pubnonce = secnonce.pubnonce

    @classmethod
    def open(
        cls,
        share: KeyShare,
        *,
        rand: bytes,
        extra_in: bytes | None = None,
        key: AggregateKey | None = None,
        tweaks: Sequence[Tweak] = (),
        msg: bytes | None = None,
    ) -> SignerSession:
        """Open a session and generate `pubnonce` (66 bytes) to send (*NonceGen*).

        Args:
            rand: 32 fresh, uniformly random bytes, never used before.
            extra_in: 32 bytes likely to differ between sessions, mixed into the nonce.
            key: the aggregate key to sign for after applying `tweaks`, if already known.
            msg: the message to sign (32 bytes), if already known.

        Raises:
            ValueError: a length is wrong, or a tweak is out of range.
        """
        bound = None if key is None else (key, tuple(tweaks))
        secnonce = SecretNonce.generate(
            rand,
            share.secret,
            share.point,
            key=None if key is None else key.tweaked(tweaks),
            msg=msg,
            extra_in=extra_in,
        )
        return cls(share, secnonce, _Bound(bound, msg))

    @property
    def is_spent(self) -> bool:
        """True once the nonce has been used or wiped, so that the session can no longer sign."""
        return self._secnonce.is_spent

    def sign(
        self,
        key: AggregateKey,
        pubnonces: Sequence[bytes],
        *,
        tweaks: Sequence[Tweak],
        msg: bytes,
        self_check: bool = True,
    ) -> bytes:
        """Return this signer's partial signature (32 bytes). The nonce is consumed even if the call fails.

        Args:
            pubnonces: one per signer, in the order of the keys in `key`.
            self_check: verify the partial signature before returning it, against fault attacks.

        Raises:
            SessionStateError: the nonce has been spent.
            ValueError: this signer is not in the key exactly once, the nonces do not match the key, a length or
            tweak is wrong, or the nonce was bound to another key or message.
            InvalidContributionError: a pubnonce is invalid (names its signer).
            ProtocolError: this signer's own nonce was altered in transit (blames the coordinator).
        """
        if self.is_spent:
            raise SessionStateError("this session has already signed or was wiped")
        try:
            self._bound.check(key, tuple(tweaks), msg)
            _check_count(key, pubnonces)
            index = self._own_index(key)
            if pubnonces[index] != self.pubnonce:
                raise ProtocolError("this signer's own pubnonce was altered", coordinator=True)
            parsed = _read_all(pubnonces)
            session = MusigSession(key.tweaked(tweaks), musig_nonce_agg(parsed), msg)
            psig = session.sign(self._secnonce, self._share.secret)
            if self_check and not session.verify(psig, parsed[index], self._share.point):
                raise RuntimeError("this signer's own partial signature is wrong: faulty hardware?")
            return psig
        finally:
            self._secnonce.wipe()

    def _own_index(self, key: AggregateKey) -> int:
        if key.pubkeys.count(self._share.pubkey) != 1:
            raise ValueError("this signer must appear in the aggregate key exactly once")
        return key.pubkeys.index(self._share.pubkey)

    def wipe(self) -> None:
        """Abandon the session and destroy the nonce. Safe to call repeatedly."""
        self._secnonce.wipe()

    def __repr__(self) -> str:
        return f"SignerSession({self._share.pubkey.hex()}, {'spent' if self.is_spent else 'committed'})"


class _Bound:
    """The key and message that a nonce was generated for, each None if it was not yet known."""

    __slots__ = ("_key", "_msg")

    def __init__(self, key: tuple[AggregateKey, tuple[Tweak, ...]] | None, msg: bytes | None) -> None:
        self._key = key
        self._msg = msg

    def check(self, key: AggregateKey, tweaks: tuple[Tweak, ...], msg: bytes) -> None:
        """Raise ValueError if the key or message differs from the one that the nonce is bound to."""
        if self._key is not None and self._key != (key, tweaks):
            raise ValueError("the nonce was made for another key")
        if self._msg is not None and self._msg != msg:
            raise ValueError("the nonce was made for another message")


class CoordinatorSession:
    """The coordinator's session for one signature. It holds no secrets and need not be trusted.

    Attributes:
        key: the untweaked aggregate key.
        aggnonce: the aggregate of all public nonces (66 bytes).
    """

    __slots__ = ("_msg", "_pubnonces", "_psigs", "_session", "_signature", "_xonly", "aggnonce", "key")

    def __init__(
        self, key: AggregateKey, pubnonces: tuple[PubNonce, ...], tweaks: Sequence[Tweak], msg: bytes
    ) -> None:
        """Create a session from parsed nonces. Use `open` instead of calling this directly."""
        tweaked = key.tweaked(tweaks)
        self.key = key
        self.aggnonce = musig_nonce_agg(pubnonces)
        self._session = MusigSession(tweaked, self.aggnonce, msg)
        self._xonly = tweaked.point.xonly()
        self._msg = msg
        self._pubnonces = pubnonces
        self._psigs: dict[int, bytes] = {}
        self._signature = b""

    @classmethod
    def open(
        cls, key: AggregateKey, *, tweaks: Sequence[Tweak], msg: bytes, pubnonces: Sequence[bytes]
    ) -> CoordinatorSession:
        """Start with exactly one public nonce from each signer, in the order of the key.

        Raises:
            InvalidContributionError: a pubnonce is invalid (names its signer).
            ValueError: the nonces do not match the key, or a length or tweak is wrong.
        """
        _check_count(key, pubnonces)
        return cls(key, _read_all(pubnonces), tweaks, msg)

    @property
    def missing(self) -> tuple[int, ...]:
        """The indexes of the signers whose partial signature has not arrived, in ascending order."""
        return tuple(index for index in range(len(self.key.pubkeys)) if index not in self._psigs)

    def add(self, place: int, psig: bytes) -> None:
        """Record the partial signature of the signer at index `place`. An identical repeat is ignored.

        Raises:
            ValueError: there is no such signer.
            InvalidContributionError: `psig` is not below the group order, or differs from an earlier one.
        """
        if not 0 <= place < len(self.key.pubkeys):
            raise ValueError(f"the key has no signer {place}")
        if not is_partial_signature(psig) or self._psigs.setdefault(place, psig) != psig:
            raise InvalidContributionError("psig", culprits=(place,))

    def verify(self, place: int) -> bool:
        """Return True if the partial signature of the signer at index `place` is valid. False proves it faulty.

        Raises:
            SessionStateError: the signer has not sent one yet.
        """
        if place not in self._psigs:
            raise SessionStateError(f"no partial signature from signer {place} yet")
        return self._session.verify(self._psigs[place], self._pubnonces[place], self.key.points[place])

    def aggregate(self) -> bytes:
        """Return the BIP 340 signature (64 bytes), verified against the tweaked x-only key.

        The partial signatures are verified individually only if the aggregate is invalid.

        Raises:
            SessionStateError: partial signatures are missing.
            InvalidContributionError: some are invalid (names every signer who sent one).
        """
        if self._signature:
            return self._signature
        if self.missing:
            raise SessionStateError(f"partial signatures are missing from signers {self.missing}")
        signature = self._session.aggregate([self._psigs[index] for index in sorted(self._psigs)])
        if not schnorr_verify(self._xonly, self._msg, signature):
            culprits = tuple(index for index in self._psigs if not self.verify(index))
            if not culprits:
                raise RuntimeError("valid partial signatures gave an invalid signature: faulty hardware?")
            raise InvalidContributionError("psig", culprits=culprits)
        self._signature = signature
        return signature

    def __repr__(self) -> str:
        return f"CoordinatorSession({self.key!r}, missing {self.missing})"


def read_pubnonce(data: bytes, place: int = 0) -> PubNonce:
    """Parse a public nonce. Raise InvalidContributionError, blaming the signer at index `place`, if it is invalid."""
    try:
        return PubNonce(data)
    except ValueError:
        raise InvalidContributionError("pubnonce", culprits=(place,)) from None


def nonce_agg(pubnonces: Sequence[bytes]) -> bytes:
    """Aggregate the signers' public nonces into 66 bytes (*NonceAgg*).

    Raises:
        InvalidContributionError: a pubnonce is invalid (names the first such signer).
        ValueError: there are none.
    """
    return musig_nonce_agg(_read_all(pubnonces))


def _read_all(pubnonces: Sequence[bytes]) -> tuple[PubNonce, ...]:
    return tuple(read_pubnonce(data, index) for index, data in enumerate(pubnonces))


def _check_count(key: AggregateKey, pubnonces: Sequence[bytes]) -> None:
    if len(pubnonces) != len(key.pubkeys):
        raise ValueError("there must be exactly one public nonce for each signer of the key")
