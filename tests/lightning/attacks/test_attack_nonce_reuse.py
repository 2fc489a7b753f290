# tier: quick
"""Attack 5: ask one nonce for two messages, two nonces of the peer, or two signer sets.

Member 0 of a 2-of-3 is honest. Each attack fails, and succeeds once its rule is removed.
"""

import pytest
from worlds.channel_signers import CHANNEL, INDEX, LEADER, Members
from worlds.nested import Funding, fresh, number, scalar

from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.signer.node.vault import NoncesGone
from curve import Point, Scalar, schnorr_verify
from curve.hash import hash_to_scalar
from frost import nested
from frost.nested import NestedNonce, NestedSession, sum_nonces
from frost.nonces import SecNonce, nonce_agg
from frost.signing import SessionContext, get_session_values
from lightning.keys import revocation_path
from lightning.signing import scaled_key

IDS, THEIRS = (0, 1), Place.THEIR_COMMITMENT
SETS = [(0, 1), (0, 2), (0, 1, 2)]


def allow_reuse(monkeypatch):
    monkeypatch.setattr(SecNonce, "take", lambda self: tuple(k.add(Scalar(0)) for k in self._halves[0]))
    monkeypatch.setattr(SecNonce, "wipe", lambda self: None)


def allow_late_signers(monkeypatch):
    def adopt(self, session):
        self._signers = self._share.key.signers(session.signers)

    monkeypatch.setattr(NestedNonce, "_check_session", adopt)


def any_nonce():
    return scalar(number()).point().to_bytes() + scalar(number()).point().to_bytes()


def solve(equations):
    """Return x from three equations sign·(k1 + b·k2) + weight·x = part, each given as (sign, b, weight, part)."""
    (b0, w0, s0), *rest = [
        (b, sign * weight, sign * Scalar.from_bytes(part)) for sign, b, weight, part in equations
    ]
    (b1, w1, s1), (b2, w2, s2) = [(b - b0, w - w0, s - s0) for b, w, s in rest]
    return ((s1 * b2 - s2 * b1) * (w1 * b2 - w2 * b1).inverse()).to_bytes()


def equation(world, session, part):
    weight = (
        session.e * world.key.our_weight * world.threshold_key.signers(session.signers).interpolating_value(0)
    )
    return session.nonce_sign, session.b * session.c, weight, part


def answers(members, varied):
    """Yield an equation for each of three questions to the same nonce."""
    secrets, group = members.secrets[0], members.group
    if varied == "our commitment":
        named = members.named(IDS)
        nonces = members.exit_nonces(named)
        for _ in range(3):
            session, peer_psig = members.exit_session(named, nonces)
            yield equation(members, session, secrets.presign(group, CHANNEL, session, nonces, peer_psig))
    elif varied == "justice":
        path, nonces = revocation_path(group, INDEX, fresh()), members.claim_nonces(IDS, 1)
        for msg in (fresh(), fresh(), fresh()):
            [part] = secrets.sign_claim(group, CHANNEL, LEADER, b"claim", nonces, [(path, msg)])
            signers = scaled_key(members.threshold_key, path.factor).signers(IDS)
            values = get_session_values(
                SessionContext(signers, nonce_agg([n for (n,) in nonces]), path.tweaks, msg)
            )
            yield Scalar(1 if values.R.has_even_y() else -1), values.b, values.weight(0) * path.factor, part
    else:
        nonces = members.nonces(IDS, THEIRS)
        fixed = {"peer_nonce": any_nonce()} if varied == "message" else {"msg": fresh()}
        for _ in range(3):
            session = members.session(IDS, nonces, **fixed)
            yield equation(members, session, secrets.sign(group, CHANNEL, THEIRS, session, nonces)[0])


VARIED = ["message", "nonce of the peer", "our commitment", "justice"]


@pytest.mark.parametrize("varied", VARIED)
def test_a_nonce_answers_one_question(varied):
    asked = answers(Members(), varied)
    next(asked)
    with pytest.raises(NoncesGone):
        next(asked)


@pytest.mark.parametrize("varied", VARIED)
def test_without_the_rule_three_answers_give_the_share_away(varied, monkeypatch):
    allow_reuse(monkeypatch)
    members = Members()
    assert solve(answers(members, varied)) == members.shares[0].secshare.expose()


def answers_for_sets(funding):
    """Yield an equation for each of three signer sets, with one nonce, one message and one nonce of the peer."""
    (nonce, _), _ = funding.nonces(IDS)
    theirs, msg = any_nonce(), fresh()
    for ids in SETS:
        pubnonces = [nonce.pubnonce, *(any_nonce() for _ in ids[1:])]
        session = NestedSession(funding.key, ids, sum_nonces(pubnonces), theirs, msg, ahead=False)
        yield equation(funding, session, nonce.sign(session, pubnonces))


@pytest.mark.parametrize(("remove", "reason"), [(allow_reuse, "other signers"), (allow_late_signers, "used")])
def test_either_rule_alone_refuses_a_second_signer_set(remove, reason, monkeypatch):
    remove(monkeypatch)
    asked = answers_for_sets(Funding())
    next(asked)
    with pytest.raises(ValueError, match=reason):
        next(asked)


def test_without_both_rules_three_signer_sets_give_the_share_away(monkeypatch):
    allow_reuse(monkeypatch)
    allow_late_signers(monkeypatch)
    funding = Funding()
    assert solve(answers_for_sets(funding)) == funding.shares[0].secshare.expose()


def leave_signers_out_of_c(monkeypatch):
    coefficient = nested._coefficient
    monkeypatch.setattr(nested, "_coefficient", lambda key, signers, *rest: coefficient(key, (), *rest))


def forges(funding):
    """Return True if the peer and member 1 forge a signature by naming the signers of 256 nonces late (ROS)."""
    key, theft, zero = funding.key, fresh(), Scalar(0)
    lambdas = [funding.threshold_key.signers(ids).interpolating_value(0) for ids in SETS[:2]]
    rounds, R, base = [], Point.INFINITY, zero
    other, theirs, msg = any_nonce(), any_nonce(), fresh()
    for bit in range(256):
        nonce = NestedNonce(funding.shares[0], funding.tweaks, IDS, fresh(), ahead=False)
        sums = sum_nonces([nonce.pubnonce, other])
        first, _ = sessions = [NestedSession(key, ids, sums, theirs, msg, ahead=False) for ids in SETS[:2]]
        weights = [first.e * key.our_weight * value for value in lambdas]
        rho = Scalar(2**bit) * (weights[1] - weights[0]).inverse()
        R1, R2 = Point.from_bytes(nonce.pubnonce[:33]), Point.from_bytes(nonce.pubnonce[33:])
        R, base = R + (rho * first.nonce_sign) * (R1 + (first.b * first.c) * R2), base + rho * weights[0]
        rounds.append((nonce, sessions, rho))
    e, sign = (
        hash_to_scalar("BIP0340/challenge", R.xonly(), key.output_key, theft),
        Scalar(1 if R.has_even_y() else -1),
    )
    choices, s = int(sign * e * key.our_weight * lambdas[0] - base), zero
    for bit, (nonce, sessions, rho) in enumerate(rounds):
        s += sign * rho * Scalar.from_bytes(nonce.sign(sessions[choices >> bit & 1], [nonce.pubnonce, other]))
    evil = funding.threshold_key.signers(IDS).interpolating_value(1) * known(funding.shares[1].secshare)
    ours = sum((Scalar.from_bytes(tweak.tweak) for tweak in funding.tweaks), start=evil)
    s += e * (key.our_weight * ours + key.their_weight * known(funding.peer.secret) + key.offset)
    return schnorr_verify(key.output_key, theft, R.xonly() + s.to_bytes())


def known(secret):
    return Scalar.from_bytes(secret.expose())


def test_signers_are_named_before_the_nonce(monkeypatch):
    leave_signers_out_of_c(monkeypatch)
    with pytest.raises(ValueError, match="other signers"):
        forges(Funding())


def test_c_alone_stops_the_forgery_by_late_signers(monkeypatch):
    allow_late_signers(monkeypatch)
    assert not forges(Funding())


def test_without_both_rules_late_signers_forge_although_no_nonce_signs_twice(monkeypatch):
    leave_signers_out_of_c(monkeypatch)
    allow_late_signers(monkeypatch)
    assert forges(Funding())
