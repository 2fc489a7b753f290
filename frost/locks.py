"""Locks: secret scalars that any t holders of a threshold key can recover, and fewer cannot.

A lock is signed ElGamal in 129 bytes: S = s·G, then s + H(label, S, s·X) modulo N, then a BIP 340 signature by s over
the label and both. Making one needs only the public key X. The label says what the lock is for, and whoever opens a
lock builds it from its own state. This construction has had no outside review.
"""

from collections.abc import Mapping
from contextlib import suppress
from hashlib import sha256
from itertools import combinations

from curve import Point, Scalar, SecretBytes, SecretScalar, schnorr_sign, schnorr_verify, tagged_hash
from frost.keys import KeyShare, derive_pubshare_at

LOCK_SIZE = 129
BODY_SIZE = 65
"""The size of a lock without its proof. Secret, key and label determine those bytes."""


def make_lock(secret: SecretScalar, key: Point, label: bytes, aux: bytes) -> bytes:
    """Return a lock of `secret` to the threshold key `key`. `aux` is BIP 340's 32 bytes of auxiliary randomness."""
    point = secret.point().to_bytes()
    pad = _pad(label, point, secret.ecdh(key))
    try:
        body = point + secret.add(pad).expose()
    finally:
        pad.wipe()
    return body + schnorr_sign(secret, _proof_message(label, body), aux)


def lock_point(lock: bytes) -> Point:
    """Return the public point of a lock's secret. Raise ValueError if the lock is malformed."""
    if len(lock) != LOCK_SIZE:
        raise ValueError(f"a lock must be {LOCK_SIZE} bytes, not {len(lock)}")
    return Point.from_bytes(lock[:33])


def check_lock(lock: bytes, label: bytes) -> None:
    """Raise ValueError unless the maker of the lock knew its secret, and made it for this label."""
    body, proof = lock[:BODY_SIZE], lock[BODY_SIZE:]
    if not schnorr_verify(lock_point(lock).xonly(), _proof_message(label, body), proof):
        raise ValueError("the lock was not made for this label")


def holds_secret(lock: bytes, secret: SecretScalar, key: Point, label: bytes) -> bool:
    """Return True if t openings will recover `secret` from the lock. Only its maker can tell without opening it."""
    try:
        check_lock(lock, label)
        recovered = _recover(lock, label, secret.ecdh(key))
    except ValueError:
        return False
    recovered.wipe()
    return lock_point(lock) == secret.point()


def opening(share: KeyShare, lock: bytes, label: bytes) -> bytes:
    """Return one holder's opening of a lock (33 bytes). Raise ValueError unless the lock was made for this label."""
    # An opening depends on the point alone. Without the proof, a copy under another label would open the original.
    check_lock(lock, label)
    return share.secshare.public_ecdh(lock_point(lock)).to_bytes()


def prove_opening(share: KeyShare, lock: bytes, label: bytes, aux: bytes) -> bytes:
    """Return 64 bytes which show that a holder's opening has the logarithm of its public share (Chaum-Pedersen)."""
    opened, point = opening(share, lock, label), lock_point(lock)
    nonce = SecretScalar.derive("assent/lock/opening/nonce", share.secshare, aux, point.to_bytes())
    try:
        challenge = _challenge(share.pubshare, point, opened, nonce.point(), nonce.public_ecdh(point))
        response = SecretScalar.weighted_sum((Scalar(1), nonce), (challenge, share.secshare))
    finally:
        nonce.wipe()
    return challenge.to_bytes() + response.expose()


def is_proven_opening(pubshare: Point, lock: bytes, opened: bytes, proof: bytes) -> bool:
    """Return True if `proof` shows that `opened` is the right opening by the holder of `pubshare`."""
    try:
        challenge, response = Scalar.from_bytes(proof[:32]), Scalar.from_bytes(proof[32:])
        point = lock_point(lock)
        first = response * Point.GENERATOR - challenge * pubshare
        second = response * point - challenge * Point.from_bytes(opened)
        return challenge == _challenge(pubshare, point, opened, first, second)
    except ValueError:
        return False


def unlock(t: int, openings: Mapping[int, bytes], lock: bytes, label: bytes) -> bytes | None:
    """Return the secret (32 bytes), or None if fewer than t of the openings, by signer id, are right.

    Openings are not verified, so this tries every subset of t. The caller bounds their number.
    """
    secret = unlock_secret(t, openings, lock, label)
    return None if secret is None else secret.expose()


def unlock_alone(key: SecretScalar, lock: bytes, label: bytes) -> SecretScalar:
    """Return the secret of a lock to the point of `key`. Raise ValueError if it was made for another key or label."""
    return _recover(lock, label, key.ecdh(lock_point(lock)))


def unlock_secret(t: int, openings: Mapping[int, bytes], lock: bytes, label: bytes) -> SecretScalar | None:
    """Do as `unlock` does, for a secret that must stay in its buffer."""
    points = {}
    for signer_id, data in sorted(openings.items()):
        with suppress(ValueError):
            points[signer_id] = Point.from_bytes(data)
    for ids in combinations(points, t):
        shared = derive_pubshare_at(ids, [points[i] for i in ids], -1)
        with suppress(ValueError):
            return _recover(lock, label, SecretBytes(sha256(shared.to_bytes()).digest()))
    return None


def _recover(lock: bytes, label: bytes, shared: SecretBytes) -> SecretScalar:
    """Remove the pad, and wipe `shared`. Raise ValueError unless the result is the secret of the lock's point."""
    pad = _pad(label, lock[:33], shared)
    negated = pad.negate()
    try:
        secret = negated.add(Scalar.from_bytes(lock[33:BODY_SIZE]))
    finally:
        pad.wipe()
        negated.wipe()
    if secret.point() != lock_point(lock):
        secret.wipe()
        raise ValueError("the result is not the secret of the lock's point")
    return secret


def _pad(label: bytes, point: bytes, shared: SecretBytes) -> SecretScalar:
    """Derive the pad from `shared`, the SHA-256 of the compressed point s·X, and wipe that."""
    try:
        return SecretScalar.derive("assent/lock/pad", label, point, shared)
    finally:
        shared.wipe()


def _challenge(pubshare: Point, point: Point, opened: bytes, first: Point, second: Point) -> Scalar:
    statement = pubshare.to_bytes(), point.to_bytes(), opened
    digest = tagged_hash("assent/lock/opening/challenge", *statement, first.to_bytes(), second.to_bytes())
    return Scalar.from_bytes_reduced(digest)


def _proof_message(label: bytes, body: bytes) -> bytes:
    return tagged_hash("assent/lock/proof", label, body)
