"""The formats of resharing never change: stored links must give their shares for ever.

Never regenerate `reshare_vectors.json`. It is this project's own, and its keys protect nothing.
"""

import json
from pathlib import Path

import pytest
from signers.reshare_runs import Holders, forge, pubkeys, signed, times_g, weight

from curve import N, Point, SecretScalar, tagged_hash
from frost import KeyShare, ThresholdInfo, validate_threshold_info
from frost.reshare import KeyEpoch, ReshareLink, ReshareProposal, accuse, convicts, follow, recover_share

CASES = json.loads(Path(__file__).with_name("reshare_vectors.json").read_text(encoding="utf-8"))
pytestmark = pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
unhex = bytes.fromhex


def secrets(texts):
    return [SecretScalar.from_bytes(unhex(text)) for text in texts]


def inputs(case):
    hosts, secshares, new = (secrets(case[name]) for name in ("old_host_keys", "old_shares", "new_host_keys"))
    key = validate_threshold_info(ThresholdInfo(case["t"], unhex(case["thresh_pk"]), pubkeys(secshares)))
    epoch = KeyEpoch(unhex(case["epoch_id"]), 0, pubkeys(hosts), key)
    old = Holders(epoch, hosts, [KeyShare(key, i, secshare) for i, secshare in enumerate(secshares)])
    proposal = ReshareProposal(epoch.id, case["number"], unhex(case["context"]), case["new_t"], pubkeys(new))
    return old, proposal, new


def test_a_change_gives_the_stored_bytes(case):
    old, proposal, new = inputs(case)
    assert (proposal.to_bytes().hex(), proposal.id.hex()) == (case["proposal"], case["proposal_id"])
    chosen = old.contributions(proposal, case["dealers"])
    assert [contribution.raw.hex() for contribution in chosen] == case["contributions"]
    assert old.finish(proposal, chosen, new).link.to_bytes().hex() == case["link"]


def test_a_stored_link_gives_the_stored_epoch_and_shares(case):
    old, _, new = inputs(case)
    link, thresh_pk = ReshareLink.read(unhex(case["link"])), Point.from_bytes(unhex(case["thresh_pk"]))
    assert [recover_share(thresh_pk, link, key).secshare.expose().hex() for key in new] == case["new_shares"]
    assert follow(old.epoch, link).id.hex() == case["new_epoch_id"]


def test_a_stored_accusation_convicts(case):
    old, proposal, new = inputs(case)
    liar = old.read(proposal, unhex(case["wrong_contribution"]))
    assert accuse(proposal, liar, new[1]).hex() == case["accusation"]
    assert convicts(proposal, liar, unhex(case["accusation"]))


def hashed(name, *parts):
    return tagged_hash(f"assent/reshare/{name}", *parts)


def test_arithmetic_on_integers_gives_the_same_bytes(case):
    old, proposal, new = inputs(case)
    dealers, n, degrees = case["dealers"], len(new), range(1, proposal.t)
    assert hashed("proposal", unhex(case["proposal"])).hex() == case["proposal_id"]
    polynomial, ciphertexts, pubnonces = [0] * proposal.t, [0] * n, b""
    for dealer, stored in zip(dealers, case["contributions"], strict=True):
        seed = hashed("seed", old.shares[dealer].secshare.expose(), old.hosts[dealer].expose(), proposal.id)
        coefficients = [int.from_bytes(hashed("coefficient", seed, bytes([i]))) for i in degrees]
        nonce = SecretScalar.from_bytes(hashed("nonce", seed))
        raw = forge(old, dealer, proposal, coefficients, nonce=nonce)
        assert raw.hex() == stored
        pubnonces += nonce.point().to_bytes()
        for i, coefficient in enumerate((old.value(dealer), *coefficients)):
            polynomial[i] += weight(dealer, dealers) * coefficient
        for i in range(n):
            ciphertexts[i] += weight(dealer, dealers) * int.from_bytes(
                raw[1 + 33 * proposal.t + 32 * i :][:32]
            )
    transcript = b"".join(
        (
            unhex(case["proposal"]),
            bytes([len(dealers), *dealers]),
            *(times_g(polynomial[i]).to_bytes() for i in degrees),
            pubnonces,
            *((ciphertext % N).to_bytes(32) for ciphertext in ciphertexts),
        )
    )
    epoch_id = hashed("transcript", transcript)
    consents = [signed(old.hosts[dealer], "consent", proposal, dealer) for dealer in dealers]
    certificates = [signed(key, "certificate", proposal, i, epoch_id) for i, key in enumerate(new)]
    assert b"".join((transcript, *consents, *certificates)).hex() == case["link"]
    shares = [sum(c * x**k for k, c in enumerate(polynomial)) % N for x in range(1, n + 1)]
    assert [f"{share:064x}" for share in shares] == case["new_shares"]
