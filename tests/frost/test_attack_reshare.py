"""Resharing with dealers that lie or collude, accusers that lie, and hardware that miscomputes."""

from dataclasses import replace
from itertools import count

import pytest
from signers.reshare_runs import (
    as_int,
    certified,
    first,
    forge,
    forged_pad,
    hosts,
    nonce_of,
    signed,
    times_g,
    weight,
)

from curve import InternalFault, N, Point, Scalar, SecretBytes, SecretScalar, tagged_hash
from frost.reshare import (
    BadShare,
    FaultyDealer,
    accuse,
    certify,
    combine,
    convicts,
    follow,
    recover_share,
    signatures,
)
from frost.reshare.accusation import _challenge, _statement
from frost.vss import VSSCommitment

OLD = first(2, 3)
NEW = hosts(2, "x", "y")
PROPOSAL = OLD.propose(2, NEW)
(HONEST,) = OLD.contributions(PROPOSAL, [0])
W0, W2 = weight(0, (0, 2)), weight(2, (0, 2))
NOT_A_POINT = b"\x02" + bytes(32)


def forged(dealer, *coefficients, proposal=PROPOSAL, **lies):
    return OLD.read(proposal, forge(OLD, dealer, proposal, coefficients or None, **lies))


def over(numerator, denominator):
    return numerator * pow(denominator, -1, N) % N


def blamed(chosen, position, proposal=PROPOSAL):
    with pytest.raises(BadShare) as caught:
        certify(OLD.epoch, proposal, chosen, NEW[position])
    return caught.value.dealers


def is_convicted(contribution, position):
    return convicts(PROPOSAL, contribution, accuse(PROPOSAL, contribution, NEW[position]))


def assert_refused_without_blame(proposal, chosen, reason):
    """No member certifies, and a link that they all sign anyway leads nowhere."""
    link = certified(combine(OLD.epoch, proposal, chosen), [each.consent for each in chosen], NEW)
    for step in (
        *(lambda key=key: certify(OLD.epoch, proposal, chosen, key) for key in NEW),
        lambda: follow(OLD.epoch, link),
        lambda: recover_share(OLD.thresh_pk, link, NEW[0]),
    ):
        with pytest.raises(ValueError, match=reason) as caught:
            step()
        assert caught.type is ValueError


def test_a_forger_that_does_not_lie_is_accepted():
    assert OLD.finish(PROPOSAL, [HONEST, forged(2)], NEW).signs_for(OLD.thresh_pk, [0, 2])


@pytest.mark.parametrize(
    ("lie", "reason"),
    [
        ({"coefficients": []}, "bytes instead of"),
        ({"coefficients": [7, 8]}, "bytes instead of"),
        ({"coefficients": [0]}, "not a point"),
        ({"commitments": NOT_A_POINT}, "not a point"),
        ({"pubnonce": bytes(33)}, "not a point"),
        ({"ciphertexts": bytes(64)}, "bytes instead of"),
        ({"ciphertexts": bytes(64) + N.to_bytes(32)}, "group order"),
        ({"consent": signed(OLD.hosts[2], "consent", replace(PROPOSAL, number=2), 2)}, "no consent"),
        ({"consent": HONEST.consent}, "no consent"),
        ({"possession": bytes(64)}, "possession"),
    ],
)
def test_a_publicly_wrong_contribution_names_its_dealer(lie, reason):
    with pytest.raises(FaultyDealer, match=reason) as caught:
        OLD.read(PROPOSAL, forge(OLD, 2, PROPOSAL, **lie))
    assert caught.value.dealer == 2


@pytest.mark.parametrize("pubnonce", [HONEST.pubnonce, -HONEST.pubnonce])
def test_a_dealer_cannot_provoke_an_accusation_that_decrypts_another_dealers_value(pubnonce):
    raw = forge(OLD, 2, PROPOSAL, pubnonce=pubnonce.to_bytes(), possession=HONEST.raw[-128:-64])
    with pytest.raises(FaultyDealer, match="possession"):
        OLD.read(PROPOSAL, raw)


def test_a_wrong_value_is_noticed_by_its_receiver_and_proved_to_everybody():
    liar = forged(2, errors={1: 1})
    certify(OLD.epoch, PROPOSAL, [HONEST, liar], NEW[0])
    assert blamed([HONEST, liar], 1) == (2,)
    accusation = accuse(PROPOSAL, liar, NEW[1])
    assert (len(accusation), accusation[0]) == (98, 1)
    assert convicts(PROPOSAL, liar, accusation)


def test_every_liar_is_named():
    assert blamed([forged(2, errors={1: 1}), forged(0, errors={1: 1})], 1) == (0, 2)


def test_a_dealer_cannot_deal_another_secret():
    liar = forged(2, errors=dict.fromkeys(range(3), 12345))
    assert [blamed([HONEST, liar], position) for position in range(3)] == [(2,)] * 3


def test_lies_that_cancel_in_the_sum_do_no_harm():
    chosen = [forged(0, errors={1: W2}), forged(2, errors={1: -W0})]
    assert OLD.finish(PROPOSAL, chosen, NEW).signs_for(OLD.thresh_pk, [0, 1])


def test_a_dealer_that_cancels_the_honest_commitment_is_convicted():
    liar = forged(2, commitments=(Scalar(over(-W0, W2)) * HONEST.commitment.ges[1]).to_bytes())
    assert combine(OLD.epoch, PROPOSAL, [HONEST, liar]).nonconst == (Point.INFINITY,)
    assert blamed([HONEST, liar], 0) == (2,)
    assert is_convicted(liar, 0)


def test_a_dealer_that_cancels_an_honest_public_share_is_convicted():
    rest = OLD.thresh_pk + Scalar(W0) * HONEST.commitment.ges[1]
    liar = forged(2, commitments=(Scalar(over(-1, W2)) * rest).to_bytes())
    nonconst = combine(OLD.epoch, PROPOSAL, [HONEST, liar]).nonconst
    assert VSSCommitment((OLD.thresh_pk, *nonconst)).pubshare(0).is_infinity
    assert blamed([HONEST, liar], 0) == (2,)
    assert is_convicted(liar, 0)


def test_a_dealer_that_cancels_a_ciphertext_is_convicted():
    cancelling = Scalar(over(-W0, W2)) * HONEST.ciphertexts[0]
    liar = forged(2, errors={0: int(cancelling - forged(2).ciphertexts[0])})
    assert not combine(OLD.epoch, PROPOSAL, [HONEST, liar]).ciphertexts[0]
    assert blamed([HONEST, liar], 0) == (2,)
    assert is_convicted(liar, 0)


def test_a_dealer_that_makes_the_decrypted_share_zero_is_convicted():
    share = OLD.finish(PROPOSAL, [HONEST, forged(2)], NEW).value(0)
    liar = forged(2, errors={0: over(-share, W2)})
    assert blamed([HONEST, liar], 0) == (2,)
    assert is_convicted(liar, 0)


@pytest.mark.parametrize("t", [2, 3])
def test_colluding_dealers_cannot_lower_the_threshold(t):
    proposal, lower = OLD.propose(t, NEW), [5] * (t - 2)
    chosen = [forged(0, *lower, W2, proposal=proposal), forged(2, *lower, -W0, proposal=proposal)]
    assert_refused_without_blame(proposal, chosen, "cancel each other")


def test_colluding_dealers_cannot_make_a_share_zero():
    chosen = [forged(dealer, over(-OLD.value(dealer), 2)) for dealer in (0, 2)]
    assert_refused_without_blame(PROPOSAL, chosen, "member 1 would be zero")


def test_a_correct_value_of_zero_is_accepted_and_convicts_nobody():
    odd = forged(2, -OLD.value(2))
    assert odd.commitment.pubshare(0).is_infinity
    assert not is_convicted(odd, 0)
    assert OLD.finish(PROPOSAL, [HONEST, odd], NEW).signs_for(OLD.thresh_pk, [0, 1])


@pytest.mark.parametrize("zeros", [(0, 2), (2,)], ids=["sum", "sum minus the first pad"])
def test_correct_values_are_accepted_when_a_step_of_the_decryption_is_zero(zeros):
    pads = {dealer: forged_pad(PROPOSAL, dealer, 0) * (dealer in zeros) for dealer in (0, 2)}
    chosen = [forged(dealer, -OLD.value(dealer) - pads[dealer]) for dealer in (0, 2)]
    assert not chosen[1].ciphertexts[0]
    assert OLD.finish(PROPOSAL, chosen, NEW).signs_for(OLD.thresh_pk, [0, 1])


def test_an_accusation_of_an_honest_dealer_convicts_nobody():
    assert not is_convicted(HONEST, 1)
    assert not is_convicted(forged(2, errors={1: 1}), 0)


def proof(contribution, position, secret, shared):
    """Return an accusation that claims the point `shared`, with a proof made from `secret`."""
    statement = _statement(PROPOSAL, contribution, position, shared)
    challenge = _challenge(statement, times_g(77), Scalar(77) * contribution.pubnonce)
    response = Scalar(77) + challenge * Scalar(secret)
    return bytes([position]) + shared.to_bytes() + challenge.to_bytes() + response.to_bytes()


def test_an_accuser_cannot_claim_another_point():
    secret, liar = as_int(NEW[1]), forged(2, errors={1: 1})
    assert convicts(PROPOSAL, liar, proof(liar, 1, secret, Scalar(secret) * liar.pubnonce))
    shared = Scalar(secret) * HONEST.pubnonce
    for claim in (
        proof(HONEST, 1, secret, -shared),
        proof(HONEST, 1, 5, Scalar(5) * HONEST.pubnonce),
        proof(HONEST, 0, secret, shared),
    ):
        assert not convicts(PROPOSAL, HONEST, claim)


def test_an_accuser_cannot_choose_its_point_after_the_challenge():
    """With the point left out of the challenge, the accuser could solve the second equation for it."""
    secret, pubnonce = Scalar(as_int(NEW[1])), HONEST.pubnonce
    challenge = _challenge(_statement(PROPOSAL, HONEST, 1, pubnonce), times_g(77), times_g(78))
    response = Scalar(77) + challenge * secret
    shared = challenge.inverse() * (response * pubnonce - times_g(78))
    claim = b"\x01" + shared.to_bytes() + challenge.to_bytes() + response.to_bytes()
    assert not convicts(PROPOSAL, HONEST, claim)


def test_a_damaged_accusation_convicts_nobody():
    liar = forged(2, errors=dict.fromkeys(range(3), 1))
    good = accuse(PROPOSAL, liar, NEW[1])
    for claim in (
        *(good[:at] + bytes([good[at] ^ bit]) + good[at + 1 :] for at in range(98) for bit in (1, 2, 128)),
        *(good[:size] for size in range(98)),
        good + bytes(32),
        good[:34] + bytes(64),
        good[:34] + N.to_bytes(32) * 2,
        good[:1] + bytes(33) + good[34:],
    ):
        assert not convicts(PROPOSAL, liar, claim)


def test_a_contribution_is_accused_and_judged_under_its_own_proposal_only():
    """Under another proposal the pad differs, so an honest value would look wrong."""
    other = replace(PROPOSAL, number=2)
    with pytest.raises(ValueError, match="another proposal"):
        accuse(other, HONEST, NEW[1])
    assert not convicts(other, HONEST, accuse(other, replace(HONEST, proposal_id=other.id), NEW[1]))


def test_accusations_never_share_a_nonce():
    """Two responses for one nonce would reveal the host key."""
    other, liar = replace(PROPOSAL, number=2), forged(2, errors={1: 1})
    accusations = [
        accuse(PROPOSAL, liar, NEW[1]),
        accuse(PROPOSAL, forged(2, errors={1: 2}), NEW[1]),
        accuse(other, replace(liar, proposal_id=other.id), NEW[1]),
    ]
    nonces = {(int.from_bytes(a[66:]) - int.from_bytes(a[34:66]) * as_int(NEW[1])) % N for a in accusations}
    assert len(nonces) == 3
    statement = _statement(PROPOSAL, liar, 1, Point.from_bytes(accusations[0][1:34]))
    secret_nonce = tagged_hash("assent/reshare/accusation nonce", NEW[1].expose(), statement)
    assert int.from_bytes(secret_nonce) in nonces


def test_a_dealer_that_reuses_its_nonce_reuses_no_pad():
    other = replace(PROPOSAL, number=2)
    for proposal, dealer in ((PROPOSAL, 0), (other, 2)):
        again = forged(dealer, proposal=proposal, nonce=nonce_of(2))
        assert again.fits(proposal, 1, NEW[1].ecdh(again.pubnonce))
        assert forged_pad(proposal, dealer, 1, nonce_of(2)) != forged_pad(PROPOSAL, 2, 1)


def miscompute(monkeypatch, owner, name, calls, wrong):
    """Make the numbered calls of a function return `wrong(result)`."""
    real, numbers = getattr(owner, name), count()
    monkeypatch.setattr(
        owner, name, lambda *args: (wrong if next(numbers) in calls else lambda x: x)(real(*args))
    )


@pytest.mark.parametrize("calls", [{0}, {1}, {0, 2}, {1, 3}])
def test_a_passing_fault_accuses_nobody(monkeypatch, calls):
    chosen = [HONEST, forged(2)]
    expected = certify(OLD.epoch, PROPOSAL, chosen, NEW[1])
    miscompute(monkeypatch, SecretScalar, "ecdh", calls, lambda _: SecretBytes(bytes(32)))
    assert certify(OLD.epoch, PROPOSAL, chosen, NEW[1]) == expected


def test_a_passing_fault_in_the_sum_is_not_certified(monkeypatch):
    chosen = [HONEST, forged(2)]
    expected = certify(OLD.epoch, PROPOSAL, chosen, NEW[1])
    miscompute(monkeypatch, Point, "sum", {0}, lambda point: -point)
    assert certify(OLD.epoch, PROPOSAL, chosen, NEW[1]) == expected


def test_a_miscomputed_public_share_makes_no_epoch(monkeypatch):
    link = OLD.change(2, NEW, [0, 1]).link
    miscompute(monkeypatch, VSSCommitment, "pubshare", {2}, lambda point: -point)
    with pytest.raises(ValueError, match="one polynomial"):
        follow(OLD.epoch, link.read(link.to_bytes()))


def test_a_miscomputed_signature_is_not_released(monkeypatch):
    miscompute(monkeypatch, signatures, "schnorr_sign", {0}, lambda signature: signature[:32] * 2)
    with pytest.raises(InternalFault):
        OLD.deal(0, PROPOSAL)


def test_a_miscomputed_proof_is_not_released(monkeypatch):
    miscompute(monkeypatch, SecretScalar, "public_ecdh", {1}, lambda point: -point)
    with pytest.raises(InternalFault):
        accuse(PROPOSAL, HONEST, NEW[1])
