"""Any t holders of a key open a lock, and nobody else does."""

from hashlib import sha256

import pytest
from worlds.nested import SHAPES, fresh, number, quorums, scalar, share_key

from curve import N, Point, Scalar, schnorr_sign, tagged_hash
from frost.locks import (
    LOCK_SIZE,
    check_lock,
    holds_secret,
    is_proven_opening,
    lock_point,
    make_lock,
    opening,
    prove_opening,
    unlock,
)

LABEL = b"exit 7"


def locked(t=2, n=3):
    shares, secret = share_key(t, n), scalar(number())
    return shares, secret, make_lock(secret, shares[0].key.thresh_pk, LABEL, fresh())


@pytest.mark.parametrize(("t", "n"), SHAPES)
def test_every_quorum_opens_a_lock_and_no_smaller_set(t, n):
    shares, secret, lock = locked(t, n)
    assert lock_point(lock) == secret.point()
    openings = [opening(share, lock, LABEL) for share in shares]
    for ids in quorums(t, n, larger=True):
        assert unlock(t, {i: openings[i] for i in ids}, lock, LABEL) == secret.expose()
    for ids in quorums(t - 1, n):
        assert unlock(t, {i: openings[i] for i in ids}, lock, LABEL) is None
        assert unlock(t - 1, {i: openings[i] for i in ids}, lock, LABEL) is None


def test_a_lock_has_the_documented_bytes():
    s, key, aux = number(), scalar(number()).point(), fresh()
    point = scalar(s).point().to_bytes()
    pad = tagged_hash("assent/lock/pad", LABEL, point, sha256((Scalar(s) * key).to_bytes()).digest())
    body = point + ((s + int.from_bytes(pad)) % N).to_bytes(32)
    proof = schnorr_sign(scalar(s), tagged_hash("assent/lock/proof", LABEL, body), aux)
    assert make_lock(scalar(s), key, LABEL, aux) == body + proof


def test_a_proof_fits_only_the_right_opening_of_its_holder_and_lock():
    (share, other, _), _, lock = locked()
    another = make_lock(scalar(number()), share.key.thresh_pk, LABEL, fresh())
    opened, proof = opening(share, lock, LABEL), prove_opening(share, lock, LABEL, fresh())
    assert is_proven_opening(share.pubshare, lock, opened, proof)
    assert not is_proven_opening(other.pubshare, lock, opened, proof)
    assert not is_proven_opening(share.pubshare, another, opened, proof)
    for wrong in (opening(other, lock, LABEL), bytes(33), b""):
        assert not is_proven_opening(share.pubshare, lock, wrong, proof)
    for wrong in (fresh() + proof[32:], proof[:32] + fresh(), bytes(64), b"\xff" * 64, proof[:32], b""):
        assert not is_proven_opening(share.pubshare, lock, opened, wrong)


def test_proofs_share_no_nonce_even_if_the_randomness_repeats():
    (share, *_), _, lock = locked()
    another = make_lock(scalar(number()), share.key.thresh_pk, LABEL, fresh())
    proofs = [prove_opening(share, each, LABEL, bytes(32)) for each in (lock, another)]
    halves = [(Scalar.from_bytes(proof[:32]), Scalar.from_bytes(proof[32:])) for proof in proofs]
    assert (
        len({response * Point.GENERATOR - challenge * share.pubshare for challenge, response in halves}) == 2
    )
    with pytest.raises(ValueError, match="label"):
        prove_opening(share, lock, b"another label", fresh())


@pytest.mark.parametrize("wrong", [Point.GENERATOR.to_bytes(), bytes(33), b"", b"\x02" + b"\xff" * 32])
def test_a_wrong_opening_does_not_stop_the_others(wrong):
    shares, secret, lock = locked(3, 4)
    for culprit in range(4):
        openings = {i: opening(share, lock, LABEL) for i, share in enumerate(shares)} | {culprit: wrong}
        assert unlock(3, openings, lock, LABEL) == secret.expose()
        del openings[(culprit + 1) % 4]
        assert unlock(3, openings, lock, LABEL) is None


def test_openings_that_add_up_to_infinity_open_nothing():
    _, _, lock = locked()
    assert unlock(2, {0: scalar(1).point().to_bytes(), 1: scalar(2).point().to_bytes()}, lock, LABEL) is None


def test_a_lock_with_any_byte_changed_is_not_opened():
    shares, _, lock = locked()
    changed = [lock[:i] + bytes([lock[i] ^ 1]) + lock[i + 1 :] for i in range(LOCK_SIZE)]
    for other in (*changed, lock[:-1], lock + b"\0", b""):
        with pytest.raises(ValueError):
            opening(shares[0], other, LABEL)


def test_the_shares_of_another_key_open_nothing():
    _, _, lock = locked()
    openings = {share.signer_id: opening(share, lock, LABEL) for share in share_key(2, 3)}
    assert unlock(2, openings, lock, LABEL) is None


def test_the_maker_notices_a_lock_that_would_not_open():
    shares, secret, lock = locked()
    key = shares[0].key.thresh_pk
    assert holds_secret(lock, secret, key, LABEL)
    misdirected = make_lock(secret, -key, LABEL, fresh())
    check_lock(misdirected, LABEL)
    assert not holds_secret(misdirected, secret, key, LABEL)
    assert not holds_secret(lock[:-1] + bytes([lock[-1] ^ 1]), secret, key, LABEL)
    assert not holds_secret(lock, scalar(number()), key, LABEL)
