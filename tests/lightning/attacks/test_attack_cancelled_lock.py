# tier: quick
"""Attack 6: cancel the exit lock's point A by a member's or the peer's nonce, to get our commitment fully signed.

Member 0 of a 2-of-3 is honest. Member 1, the host and the peer act together, and nobody opens the lock.
"""

import pytest
from worlds.channel_signers import CHANNEL, INDEX, Members
from worlds.nested import fresh, number

from cluster.signer.node.vault import NoncesGone
from curve import Point, Scalar, schnorr_verify
from frost import nested
from frost.locks import lock_point
from frost.nested import NestedSession

IDS = (0, 1)


class Thief:
    """A signer that can subtract a point from its nonce, and then signs as if it had not."""

    def __init__(self, secret, weight):
        self.k1, self.k2 = Scalar(number()), Scalar(number())
        self.weighted_secret = weight * Scalar.from_bytes(secret.expose())

    def nonce(self, hidden=Point.INFINITY):
        return (self.k1 * Point.GENERATOR - hidden).to_bytes() + (self.k2 * Point.GENERATOR).to_bytes()

    def sign(self, session, b):
        return session.nonce_sign * (self.k1 + b * self.k2) + session.e * self.weighted_secret


def steals(who, factor):
    """Return True if the commitment has a valid signature after `who` subtracts `factor(c)`·A from its nonce."""
    members = Members()
    key, named, honest = members.key, members.named(IDS), members.secrets[0]
    A = lock_point(named.exit_lock.data)
    weight = key.our_weight * members.threshold_key.signers(IDS).interpolating_value(1)
    member, peer = Thief(members.shares[1].secshare, weight), Thief(members.peer.secret, key.their_weight)
    own = honest.make_exit_nonce(members.group, CHANNEL, INDEX, named, fresh())

    def session_with(by_member, by_peer):
        nonces = [(own,), (member.nonce(by_member),)]
        return members.session(IDS, nonces, ahead=True, exit_point=A, peer_nonce=peer.nonce(by_peer)), nonces

    hidden = factor(session_with(Point.INFINITY, Point.INFINITY)[0].c) * A
    session, nonces = (
        session_with(hidden, Point.INFINITY) if who == "member" else session_with(Point.INFINITY, hidden)
    )
    peer_psig = peer.sign(session, session.b)
    part = Scalar.from_bytes(honest.presign(members.group, CHANNEL, session, nonces, peer_psig.to_bytes()))
    tweak = sum((Scalar.from_bytes(tweak.tweak) for tweak in members.tweaks), start=Scalar(0))
    s = part + member.sign(session, session.b * session.c) + peer_psig
    s += session.e * (key.our_weight * tweak + key.offset)
    return schnorr_verify(members.peer.output.point.xonly(), session.msg, session.R.xonly() + s.to_bytes())


@pytest.mark.parametrize(
    "factor", [lambda c: Scalar(0), lambda c: Scalar(1), lambda c: c], ids=["0", "A", "cA"]
)
def test_a_members_nonce_does_not_cancel_the_lock(factor):
    assert not steals("member", factor)


def test_without_the_factor_before_the_lock_a_member_cancels_it(monkeypatch):
    monkeypatch.setattr(nested, "_outer_nonce", lambda sums, c, A: (sums[0] + A, c * sums[1]))
    assert steals("member", lambda c: Scalar(1))


def test_without_the_nonces_in_c_a_member_cancels_the_lock(monkeypatch):
    coefficient = nested._coefficient
    monkeypatch.setattr(
        nested, "_coefficient", lambda key, ids, sums, *rest: coefficient(key, ids, b"", *rest)
    )
    assert steals("member", lambda c: c)


def test_no_member_presigns_when_the_peers_nonce_cancels_the_lock():
    with pytest.raises(NoncesGone):
        steals("peer", lambda c: c)


def test_without_the_check_of_its_signature_the_peer_cancels_the_lock(monkeypatch):
    monkeypatch.setattr(NestedSession, "verify_peer", lambda self, psig: True)
    assert steals("peer", lambda c: c)
