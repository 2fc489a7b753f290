# tier: ci
"""BIP 322: the official vectors, and what a proof's signature can and cannot be used for."""

import json

import pytest
from btclib.script import Witness
from btclib.tx import OutPoint as TxOutPoint
from btclib.tx import Tx, TxIn, TxOut
from btclib_wallet import bip322
from hypothesis import given, settings
from hypothesis import strategies as st
from worlds.bitcoin_rules import core_accepts
from worlds.message_proofs import TEXT, prove
from worlds.outside import outside_data
from worlds.policed import FRIENDS, PolicedWorld

from cluster.protocol.requests.proof_requests import read_witnesses
from curve import Point
from taproot import Claim, Network, PsbtRefused, PublicWallet, WalletPath, sighash
from taproot.lightning.swaps import lockup_with
from taproot.messages.message_proofs import encode_signature, proof_tasks, proof_witnesses, verify_message
from taproot.scripts import describe_script

PATH = WalletPath(0, 2)
GENERATOR = bytes.fromhex("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
WALLET = PublicWallet.of_key(Network.MAINNET, GENERATOR, bytes(range(32)))


def test_the_official_vectors_pass():
    checked = 0
    for name in ("basic-test-vectors.json", "generated-test-vectors.json"):
        vectors = json.loads(outside_data(f"bip322/{name}").read_text(encoding="utf-8"))
        for kind in vectors.keys() - {"tx_hashes"}:
            for case in vectors[kind]:
                for signature in case.get("bip322_signatures") or [case["signature"]]:
                    is_valid = verify_message(case["address"], case["message"], signature)
                    assert is_valid == (kind != "error"), case
                    checked += 1
    assert checked == 59


@given(st.text(), st.text(), st.one_of(st.text(), st.from_regex(r"(smp|ful|pof)[A-Za-z0-9+/]{0,200}=?")))
def test_verifying_junk_returns_false(address, text, signature):
    assert not verify_message(address, text, signature)
    assert not verify_message(WALLET.address(PATH), text + "\udc80", signature)
    assert not verify_message(WALLET.address(PATH), text, signature)


@pytest.mark.parametrize(("pushes", "is_valid"), [(142, True), (143, False)])
def test_a_signature_of_more_than_100_000_characters_is_not_verified(pushes, is_valid):
    script = (b"\x4d\x08\x02" + bytes(520) + b"\x75") * pushes + b"\x51"  # push and drop, then OP_TRUE
    output = lockup_with(Point.GENERATOR, script, b"\x6a")
    _, address = describe_script(output.script, Network.MAINNET)
    signature = encode_signature([script, output.claim.control_block])
    assert bip322.verify(TEXT.encode(), address, signature)
    assert verify_message(address, TEXT, signature) is is_valid


@pytest.mark.parametrize("count", [1, 3])
def test_the_signatures_of_a_proof_are_counted_before_any_is_verified(count):
    tasks = proof_tasks(Claim(TEXT, (PATH, WalletPath(0, 3))), WALLET)
    with pytest.raises(ValueError, match=f"2 signatures are needed, not {count}"):
        proof_witnesses(WALLET, tasks, [[bytes(64)]] * count)


def with_value(build):
    def changed(*args):
        tx = build(*args)
        tx.vout[0] = TxOut(1, tx.vout[0].script_pub_key)
        return tx

    return changed


def with_coin(build):
    return lambda to_spend: build(to_spend, extra_inputs=[TxIn(TxOutPoint(b"\x01" * 32, 0))])


@pytest.mark.parametrize(("name", "change"), [("to_spend", with_value), ("to_sign", with_coin)])
def test_a_library_that_builds_more_than_one_input_of_0_sat_is_refused(monkeypatch, name, change):
    monkeypatch.setattr(bip322, name, change(getattr(bip322, name)))
    with pytest.raises(PsbtRefused, match="one virtual input of 0 sat"):
        proof_tasks(Claim(TEXT, (PATH,)), WALLET)


def test_the_second_library_must_agree_on_a_proofs_sighash(monkeypatch):
    monkeypatch.setattr(sighash, "wally_sighashes", lambda *_: (bytes(32),))
    with pytest.raises(PsbtRefused) as refused:
        proof_tasks(Claim(TEXT, (PATH,)), WALLET)
    assert refused.value.code == "sighash-disagreement"


@pytest.fixture(scope="module", params=["frost", "musig2", "leaf"])
def proof(request):
    """Return the script of an address and the witness of its proof, from a cluster."""
    is_musig2 = request.param == "musig2"
    world = PolicedWorld(FRIENDS, 3 if is_musig2 else 2)
    world.scheme = "frost" if request.param == "frost" else "musig2"
    wallet = world.make_wallet()
    view = prove(world, wallet, paths=[PATH], owners=None if is_musig2 else ["node1", "node2"])
    (witness,) = read_witnesses(view.final.tx)
    assert (len(witness) > 1) == (request.param == "leaf")
    return wallet.public.script(PATH), witness


def accepted(tx, spent):
    return core_accepts(tx.serialize(include_witness=True, check_validity=False), spent)


@settings(max_examples=60, deadline=None)
@given(
    amount=st.integers(0, 21 * 10**14),
    txid=st.binary(min_size=32, max_size=32),
    role=st.sampled_from(["instead", "same outpoint", "added", "added first"]),
    suffix=st.sampled_from([b"", b"\x01", b"\x02", b"\x03", b"\x81", b"\x82", b"\x83"]),
)
def test_no_signature_of_a_proof_is_valid_in_a_transaction_that_spends_a_coin(
    proof, amount, txid, role, suffix
):
    script, witness = proof
    virtual = bip322.to_sign(bip322.to_spend(TEXT.encode(), script), witness=Witness(list(witness)))
    assert accepted(virtual, [(script, 0)])  # so the kernel refuses the others for their coins alone
    stack = Witness([witness[0] + suffix, *witness[1:]])
    own = TxIn(virtual.vin[0].prev_out, b"", 0, stack)
    coin = TxIn(TxOutPoint(txid, 0), b"", 0, stack, check_validity=False)
    anyones = TxIn(TxOutPoint(txid, 0), b"", 0, check_validity=False)  # a coin that needs no signature
    inputs, spent = {
        "instead": ([coin], [(script, amount)]),
        "same outpoint": ([own], [(script, max(1, amount))]),
        "added": ([own, anyones], [(script, 0), (b"\x51", amount)]),
        "added first": ([anyones, own], [(b"\x51", amount), (script, 0)]),
    }[role]
    assert not accepted(Tx(0, 0, inputs, virtual.vout, check_validity=False), spent)
