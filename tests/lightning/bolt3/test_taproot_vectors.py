# tier: ci
"""The vectors of `bolt-simple-taproot.md`, as lnd's Go module has them."""

import json
import shutil
import subprocess
from hashlib import sha256
from pathlib import Path

import pytest
from worlds.lnd import version

from curve import (
    KeyAggregate,
    MusigSession,
    N,
    Point,
    PubNonce,
    SecretScalar,
    Tweak,
    musig_nonce_agg,
    pubkey_sort,
    schnorr_sign,
    tagged_hash,
    tweaked_secret,
)
from lightning.bolt3 import commitment, funding_script, scripts
from lightning.bolt3.tx import SINGLE_ANYONECANPAY, Tx
from lightning.keys import revealed_point
from lightning.terms import Balances, Basepoints, Htlc, Limits, Side, Terms
from taproot.leaves import leaf_hash

unhex = bytes.fromhex


@pytest.fixture(scope="module")
def vectors():
    if shutil.which("go") is None:
        pytest.skip("needs the Taproot vectors in a Go module: install Go, and run make peers")
    cache = subprocess.run(["go", "env", "GOMODCACHE"], cwd="/", capture_output=True, text=True, check=True)
    module = Path(cache.stdout.strip()) / f"github.com/lightningnetwork/lnd@{version()}"
    path = module / "lnwallet" / "test_vectors_taproot.json"
    if not path.is_file():
        pytest.skip(f"needs the Taproot vectors at {path}: make peers")
    return json.loads(path.read_text())


@pytest.fixture(scope="module")
def keys(vectors):
    return {name: unhex(value) for name, value in vectors["params"]["keys"].items()}


def terms_of(vectors, keys, dust_sats=None):
    """The vectors omit the base points that the local commitment does not use."""
    params, funding = vectors["params"], Tx.parse(unhex(vectors["scripts"]["funding"]["funding_tx_hex"]))
    limits = Limits(dust_sats or params["dust_limit_satoshis"], 0, 0, 0, params["csv_delay"], 30)
    names = (
        "funding_pubkey",
        "revocation_basepoint",
        "payment_basepoint",
        "delayed_payment_basepoint",
        "htlc_basepoint",
    )
    ours, theirs = (
        Side(Basepoints(*(keys.get(f"{side}_{name}", b"") for name in names)), limits)
        for side in ("local", "remote")
    )
    return Terms(funding.txid(), 0, params["funding_amount_satoshis"], True, ours, theirs)


def test_the_derived_keys_match(vectors, keys):
    point = revealed_point(keys["local_per_commit_secret"])
    assert point.to_bytes() == keys["local_per_commit_point"]
    assert scripts.NUMS.to_bytes().hex() == vectors["params"]["nums_point"]
    for derive, base, derived in (
        (scripts.state_key, "local_delayed_payment_basepoint", "derived_local_delayed_pubkey"),
        (scripts.state_key, "local_htlc_basepoint", "derived_local_htlc_pubkey"),
        (scripts.state_key, "remote_htlc_basepoint", "derived_remote_htlc_pubkey"),
        (scripts.revocation_key, "remote_revocation_basepoint", "derived_revocation_pubkey"),
    ):
        assert derive(Point.from_bytes(keys[base]), point).to_bytes() == keys[derived]


def test_the_funding_output_matches(vectors, keys):
    expected = vectors["scripts"]["funding"]
    script = funding_script(keys["local_funding_pubkey"], keys["remote_funding_pubkey"])
    assert script == funding_script(keys["remote_funding_pubkey"], keys["local_funding_pubkey"])
    assert (script.hex(), script[2:].hex()) == (expected["pkscript"], expected["combined_key"])
    funding = Tx.parse(unhex(expected["funding_tx_hex"]))
    assert funding.to_bytes().hex() == expected["funding_tx_hex"]
    assert funding.outputs[0] == commitment.funding_output(terms_of(vectors, keys))


def test_every_script_tree_matches(vectors, keys):
    fixed = commitment.trees(terms_of(vectors, keys), keys["local_per_commit_point"], is_ours=True)
    revocation, local, remote = (
        Point.from_bytes(keys[f"derived_{name}_pubkey"])
        for name in ("revocation", "local_htlc", "remote_htlc")
    )
    payment_hash = sha256(bytes(32)).digest()
    offered = scripts.offered(revocation, local, remote, payment_hash), ("timeout", "success")
    # In these vectors the local side is the sender of the accepted HTLC too.
    accepted = scripts.accepted(revocation, remote, local, payment_hash, 500), ("success", "timeout")
    built = {
        "to_local": (fixed.to_local, ("settle", "revocation")),
        "to_remote": (fixed.to_remote, ("settle",)),
        "local_anchor": (fixed.local_anchor, ("sweep",)),
        "remote_anchor": (fixed.remote_anchor, ("sweep",)),
        "offered_htlc_local_commit": offered,
        "offered_htlc_remote_commit": offered,
        "accepted_htlc_local_commit": accepted,
        "accepted_htlc_remote_commit": accepted,
        "second_level_htlc_success": (fixed.second_level, ("success",)),
        "second_level_htlc_timeout": (fixed.second_level, ("success",)),
    }
    assert {*built, "funding"} == set(vectors["scripts"])
    for name, (tree, leaf_names) in built.items():
        leaves = dict(zip(leaf_names, tree.leaves, strict=True))
        assert vectors["scripts"][name] == {
            "scripts": {label: leaf.hex() for label, leaf in leaves.items()},
            "leaf_hashes": {label: leaf_hash(leaf).hex() for label, leaf in leaves.items()},
            "tapscript_root": tree.root.hex(),
            "internal_key": tree.internal.to_bytes().hex(),
            "output_key": tree.point.to_bytes().hex(),
            "pkscript": tree.script.hex(),
        }, name


def built_commitment(vectors, keys, case):
    htlcs = tuple(
        Htlc(not h["incoming"], n, h["amount_msat"], sha256(unhex(h["preimage"])).digest(), h["expiry"], b"")
        for n, h in enumerate(case["htlcs"] or ())
    )
    balances = Balances(case["local_balance_msat"], case["remote_balance_msat"], case["fee_per_kw"], htlcs)
    terms = terms_of(vectors, keys, case.get("dust_limit_satoshis"))
    number = vectors["params"]["commit_height"]
    built = commitment.build(terms, balances, number, keys["local_per_commit_point"], is_ours=True)
    assert commitment.number_of(terms, built.tx) == number
    return built


def funding_signature(keys, case, digest):
    """Verify the remote partial signature, and add the local one, made by BIP 327 from the vector's secret nonce."""
    local, remote = (Point.from_bytes(keys[f"{side}_funding_pubkey"]) for side in ("local", "remote"))
    ordered = pubkey_sort((local, remote))
    inner = KeyAggregate.of(ordered)
    key = inner.tweaked([scripts.Tree(inner.point).tweak])
    nonces = [PubNonce(unhex(case[f"{side}_nonce"])) for side in ("local", "remote")]
    aggnonce, remote_psig = musig_nonce_agg(nonces), unhex(case["remote_partial_sig"])
    session = MusigSession(key, aggnonce, digest)
    assert session.verify(remote_psig, nonces[1], remote)

    def number(tag, *parts):
        return int.from_bytes(tagged_hash(tag, *parts))

    nonce_x, key_list = session.aggregate([remote_psig] * 2)[:32], [point.to_bytes() for point in ordered]
    weight = number("KeyAgg coefficient", tagged_hash("KeyAgg list", *key_list), key_list[0])
    secret = int.from_bytes(keys["local_funding_privkey"]) * (weight if ordered[0] == local else 1)
    secret *= 1 if inner.point.has_even_y() == key.point.has_even_y() else -1
    k1, k2 = (int.from_bytes(unhex(case["local_sec_nonce"])[at : at + 32]) for at in (0, 32))
    k = k1 + k2 * number("MuSig/noncecoef", aggnonce, key.point.xonly(), digest)
    e = number("BIP0340/challenge", nonce_x, key.point.xonly(), digest)
    candidates = (((sign * k + e * secret) % N).to_bytes(32) for sign in (1, -1))
    [psig] = [psig for psig in candidates if session.verify(psig, nonces[0], local)]
    return session.aggregate([psig, remote_psig])


def test_every_signed_commitment_matches(vectors, keys):
    assert len(vectors["transactions"]) >= 3
    for case in vectors["transactions"]:
        built = built_commitment(vectors, keys, case)
        signed = built.tx.witnessed((funding_signature(keys, case, built.digest),))
        assert signed.to_bytes().hex() == case["expected_commitment_tx_hex"], case["name"]


def htlc_signature(keys, side, digest):
    base, point = (
        Point.from_bytes(keys[name]) for name in (f"{side}_htlc_basepoint", "local_per_commit_point")
    )
    tweak = Tweak(scripts.factor(point, base).to_bytes(), is_xonly=False)
    secret = tweaked_secret(SecretScalar.from_bytes(keys[f"{side}_htlc_basepoint_secret"]), [tweak])
    return schnorr_sign(secret, digest, bytes(32))


def test_every_signed_second_level_transaction_matches(vectors, keys):
    compared = 0
    for case in vectors["transactions"]:
        built = built_commitment(vectors, keys, case)
        for output, expected in zip(built.htlcs, case["htlc_descs"] or (), strict=True):
            leaf, theirs = output.tree.leaves[0], htlc_signature(keys, "remote", output.digest)
            assert theirs.hex() == expected["remote_partial_sig_hex"]
            ours = htlc_signature(keys, "local", output.second.digest(0, leaf))
            preimage = () if output.htlc.is_ours else (unhex(case["htlcs"][output.htlc.id]["preimage"]),)
            witness = (theirs + bytes([SINGLE_ANYONECANPAY]), ours, *preimage, *output.tree.proof(leaf))
            assert output.second.witnessed(witness).to_bytes().hex() == expected["resolution_tx_hex"]
            compared += 1
    assert compared > 5
