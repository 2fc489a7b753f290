"""A threshold key signs as one MuSig2 signer, with libsecp256k1's module as the other."""

import pickle

import pytest
from worlds.nested import SHAPES, Funding, fresh, number, quorums, scalar

from curve import Point, Tweak, schnorr_verify
from frost import SessionStateError
from frost.locks import lock_point, make_lock, opening, unlock
from frost.nested import FundingKey, NestedNonce, NestedSession, ahead_nonce, sum_nonces

IDS = (0, 2)


def sign_with_peer(funding, ids, *, exit_point=None, ahead=False):
    """Return the session, our verified sum and the peer's partial signature."""
    nonces, pubnonces = funding.nonces(ids, exit_point=exit_point, ahead=ahead)
    sent = ahead_nonce(funding.key.ours, ids, sum_nonces(pubnonces), exit_point) if ahead else None
    session = funding.session(ids, pubnonces, exit_point=exit_point, ahead=ahead)
    peer_psig = funding.peer.sign(sent or session.our_nonce, session.msg)
    for _ in range(2):  # only a valid signature is remembered
        assert session.verify_peer(peer_psig) and not session.verify_peer(bytes(32))
    parts = [nonce.sign(session, pubnonces, peer_psig if ahead else None) for nonce in nonces]
    return session, session.combine(parts, funding.tweaks), peer_psig


def assert_signs(funding, session, psig, peer_psig):
    assert funding.peer.accepts(psig)
    signature = session.signature(psig, peer_psig)
    assert signature == funding.peer.session.aggregate([psig, peer_psig])
    assert schnorr_verify(funding.peer.output.point.xonly(), session.msg, signature)


@pytest.mark.parametrize("ahead", [False, True])
@pytest.mark.parametrize(("t", "n"), SHAPES)
def test_every_quorum_gives_the_peer_an_ordinary_partial_signature(t, n, ahead):
    funding = Funding(t, n)
    for ids in quorums(t, n, larger=True):
        assert_signs(funding, *sign_with_peer(funding, ids, ahead=ahead))


@pytest.mark.parametrize(("t", "n"), SHAPES[:4])
def test_every_quorum_completes_what_any_other_presigned(t, n):
    funding = Funding(t, n)
    for ids in quorums(t, n):
        lock = make_lock(scalar(number()), funding.threshold_key.thresh_pk, b"exit", fresh())
        session, presignature, peer_psig = sign_with_peer(
            funding, ids, exit_point=lock_point(lock), ahead=True
        )
        assert not funding.peer.accepts(presignature)
        with pytest.raises(ValueError, match="valid signature"):
            session.signature(presignature, peer_psig)
        openings = [opening(share, lock, b"exit") for share in funding.shares]
        for openers in quorums(t, n):
            secret = unlock(t, {i: openings[i] for i in openers}, lock, b"exit")
            assert_signs(funding, session, session.complete(presignature, secret), peer_psig)


def test_both_key_orders_sign_with_all_parities():
    seen = set()
    for _ in range(1000):
        funding, secret = Funding(), scalar(number())
        session, presignature, peer_psig = sign_with_peer(funding, IDS, exit_point=secret.point(), ahead=True)
        assert_signs(funding, session, session.complete(presignature, secret.expose()), peer_psig)
        points = funding.key.ours, funding.peer.inner.point, funding.peer.output.point, session.R
        is_first = funding.key.ours.to_bytes() < funding.key.theirs.to_bytes()
        seen.add((is_first, *(point.has_even_y() for point in points)))
        if len(seen) == 32:
            return
    pytest.fail(f"only {len(seen)} of 32 cases occurred")


def test_a_wrong_part_names_its_signer():
    funding, ids = Funding(3, 4), (0, 1, 3)
    nonces, pubnonces = funding.nonces(ids)
    session, signers = funding.session(ids, pubnonces), funding.threshold_key.signers(ids)
    parts = [nonce.sign(session, pubnonces) for nonce in nonces]
    assert session.culprits(signers, pubnonces, parts) == ()
    for wrong in (fresh(), parts[0], b"\xff" * 32, b""):
        with pytest.raises(ValueError):
            session.combine([*parts[:2], wrong], funding.tweaks)
        assert session.culprits(signers, pubnonces, [*parts[:2], wrong]) == (3,)
    with pytest.raises(ValueError, match="do not add up"):
        session.combine(parts, funding.tweaks[:1])
    with pytest.raises(ValueError, match="signer set"):
        session.verify_part(funding.threshold_key.signers((0, 1, 2)), 0, pubnonces[0], parts[0])


def test_only_the_exit_locks_secret_completes_a_presignature():
    funding = Funding()
    for exit_point in (scalar(number()).point(), None):
        session, psig, _ = sign_with_peer(funding, IDS, exit_point=exit_point, ahead=True)
        with pytest.raises(ValueError, match="not the secret"):
            session.complete(psig, fresh())


def test_a_nonce_that_travels_with_our_signature_depends_on_the_message_and_the_peers_nonce():
    funding = Funding()
    sums = sum_nonces(funding.nonces(IDS)[1])
    inputs = [
        (nonce, msg)
        for nonce in (funding.peer.nonce(), funding.peer.nonce())
        for msg in (b"a" * 32, b"b" * 32)
    ]
    for ahead, distinct in ((False, 4), (True, 1)):
        sessions = [NestedSession(funding.key, IDS, sums, *pair, ahead=ahead) for pair in inputs]
        assert len({session.our_nonce for session in sessions}) == distinct
        assert len({session.id for session in sessions}) == 4


@pytest.mark.parametrize(
    "change", ["key", "signers", "exit lock", "no exit lock", "own nonce", "sums", "count"]
)
def test_a_nonce_is_consumed_by_a_session_that_it_was_not_made_for(change):
    funding, ids, exit_point = Funding(), IDS, scalar(number()).point()
    (nonce, _), pubnonces = funding.nonces(ids, exit_point=exit_point, ahead=True)
    others = funding.nonces(ids)[1]
    if change == "key":
        funding = Funding()
    ids = (0, 1) if change == "signers" else ids
    exit_point = {"exit lock": -exit_point, "no exit lock": None}.get(change, exit_point)
    pubnonces = others if change == "own nonce" else pubnonces
    session = funding.session(
        ids, others if change == "sums" else pubnonces, exit_point=exit_point, ahead=True
    )
    peer_psig = funding.peer.sign(session.our_nonce, session.msg)
    with pytest.raises(ValueError):
        nonce.sign(session, pubnonces[:1] if change == "count" else pubnonces, peer_psig)
    assert nonce.is_spent


def test_a_nonce_is_neither_shown_nor_copied_nor_used_after_a_wipe():
    funding = Funding()
    (nonce, _), pubnonces = funding.nonces(IDS)
    assert repr(nonce) == "NestedNonce(…)"
    with pytest.raises(TypeError):
        pickle.dumps(nonce)
    nonce.wipe()
    with pytest.raises(SessionStateError):
        nonce.sign(funding.session(IDS, pubnonces), pubnonces)


@pytest.mark.parametrize("ids", [(), (0,), (1, 2), (2, 0), (0, 0), (0, 3)])
def test_a_nonce_needs_an_ascending_quorum_with_its_signer(ids):
    funding = Funding()
    with pytest.raises(ValueError):
        NestedNonce(funding.shares[0], funding.tweaks, ids, fresh(), ahead=False)


def test_a_funding_key_has_no_xonly_tweak():
    with pytest.raises(ValueError, match="plain"):
        NestedNonce(Funding().shares[0], [Tweak(fresh(), True)], IDS, fresh(), ahead=False)


def test_the_peers_key_is_neither_ours_nor_infinity():
    ours = scalar(number()).point()
    for theirs in (ours, -ours, Point.INFINITY):
        with pytest.raises(ValueError):
            FundingKey(ours, theirs)


def negated(nonce):
    return bytes([nonce[0] ^ 1]) + nonce[1:33] + bytes([nonce[33] ^ 1]) + nonce[34:]


def test_malformed_and_cancelling_inputs_are_refused():
    funding = Funding()
    key, pubnonces = funding.key, funding.nonces(IDS)[1]
    sums, theirs = sum_nonces(pubnonces), funding.peer.nonce()
    for nonces in ([], [pubnonces[0], negated(pubnonces[0])], [bytes(66)], [sums[:65]]):
        with pytest.raises(ValueError):
            sum_nonces(nonces)
    for peer_nonce in (negated(ahead_nonce(key.ours, IDS, sums, None)), bytes(66), b""):
        with pytest.raises(ValueError):
            NestedSession(key, IDS, sums, peer_nonce, fresh(), ahead=True)
    with pytest.raises(ValueError, match="infinity"):
        ahead_nonce(key.ours, IDS, sums, Point.INFINITY)
    with pytest.raises(ValueError, match="32 bytes"):
        NestedSession(key, IDS, sums, theirs, b"short", ahead=True)
    with pytest.raises(ValueError, match="ahead"):
        NestedSession(key, IDS, sums, theirs, fresh(), exit_point=key.ours, ahead=False)


def test_a_part_that_fails_its_own_check_is_not_returned():
    funding = Funding()
    (nonce, _), pubnonces = funding.nonces(IDS)
    nonce._secnonce._halves[0] = scalar(number()), scalar(number())
    with pytest.raises(RuntimeError):
        nonce.sign(funding.session(IDS, pubnonces), pubnonces)
