"""Refusals that the table of mutations cannot reach: missing fields, a faulty library, and wrong final witnesses."""

import pytest
from btclib.script import Witness
from btclib.tx import Tx, TxOut
from btclib_wallet import psbt as psbt_library
from btclib_wallet.psbt import Psbt
from msgspec.structs import replace
from signers.lone_signer import LoneSigner
from worlds.damage import altered
from worlds.finalising import finalise
from worlds.psbt_mutations import MAGIC, TAP_DERIVATION, TAP_MERKLE_ROOT, WITNESS_UTXO, draft, sized
from worlds.values import replace as replace_any

from curve import Point, SecretScalar
from taproot import (
    Leaf,
    Payment,
    PsbtRefused,
    PublicWallet,
    build_psbt,
    finish,
    finish_transaction,
    read_spend,
    reading,
    signing_tasks,
)
from taproot.lightning.reverse_swaps import reverse_lockup
from taproot.refusals import NotProven
from taproot.spend import NODE, LoopTerms

SIGNER = LoneSigner("refusals")
WALLET = SIGNER.wallet
SCRIPT = b"\x00\x14" + b"\x22" * 20
COINS = SIGNER.coins(2, with_previous=False)


def example(version=0, coins=COINS, script=SCRIPT, outputs=1):
    amount_sats = sum(coin.amount_sats for coin in coins) - 2_000
    payments = [
        Payment(script, amount_sats - 1_000 * (outputs - 1)),
        *[Payment(script, 1_000)] * (outputs - 1),
    ]
    return build_psbt(WALLET, coins=coins, payments=payments, fee_sats=2_000, psbt_version=version)


def refusal(function, *arguments):
    with pytest.raises(PsbtRefused) as refused:
        function(*arguments)
    return refused.value.code, refused.value.where


# Reading.

FIRST = draft(example()).inputs[0].fields


@pytest.mark.parametrize(
    ("key", "value", "where"),
    [
        (b"\x04", b"\x02", "psbt"),
        (b"\x05", b"\x01", "psbt"),
        (b"\x0e", COINS[1].outpoint.txid, "input 1"),
        (b"\x04", SCRIPT, "output 0"),
    ],
    ids=["input count", "output count", "previous txid", "output script"],
)
def test_a_version_2_psbt_without_a_required_field_is_refused(key, value, where):
    before, field, after = example(2).rpartition(sized(key) + sized(value))
    assert field
    assert refusal(read_spend, before + after, WALLET) == ("missing-field", where)


def test_a_version_0_psbt_without_a_transaction_is_refused():
    assert refusal(read_spend, MAGIC + b"\x00", WALLET) == ("missing-field", "psbt")


def test_inputs_that_total_more_than_all_bitcoin_are_refused():
    psbt = draft(example())
    for coin in psbt.inputs:
        coin.fields[WITNESS_UTXO] = (11 * 10**14).to_bytes(8, "little") + coin.fields[WITNESS_UTXO][8:]
    assert refusal(read_spend, psbt.write(), WALLET) == ("amount-range", "psbt")


def test_a_count_with_an_extra_byte_is_refused():
    psbt = example(2).replace(sized(b"\x04") + sized(b"\x02"), sized(b"\x04") + sized(b"\x02\x00"), 1)
    assert refusal(read_spend, psbt, WALLET) == ("non-canonical", "psbt")


def test_an_output_that_looks_like_a_lightning_node_is_refused():
    psbt = draft(example())
    psbt.outputs[0].script = NODE + Point.GENERATOR.to_bytes()
    assert refusal(read_spend, psbt.write(), WALLET) == ("bad-output", "output 0")


def test_an_output_on_which_a_library_fails_is_refused(monkeypatch):
    def fail(script, network):
        raise IndexError

    monkeypatch.setattr(reading, "describe_script", fail)
    assert refusal(read_spend, example(), WALLET) == ("bad-output", "output 0")


@pytest.mark.parametrize(
    ("version", "misread", "where"),
    [
        (2, {"coins": COINS[:1]}, "psbt"),
        (2, {"outputs": 2}, "psbt"),
        (0, {"script": SCRIPT[:-1] + b"\x23"}, "psbt"),
        (2, {"coins": COINS[::-1]}, "input 0"),
    ],
    ids=["number of inputs", "number of outputs", "transaction", "outpoint"],
)
def test_a_psbt_that_the_second_parser_reads_differently_is_refused(version, misread, where, monkeypatch):
    psbt, other = example(version), Psbt.parse(example(version, **misread))
    monkeypatch.setattr(Psbt, "parse", lambda *_, **__: other)
    assert refusal(read_spend, psbt, WALLET) == ("reading-disagreement", where)


def test_a_coin_that_the_second_parser_reads_differently_is_refused(monkeypatch):
    psbt, other = example(), Psbt.parse(example())
    other.inputs[1].witness_utxo = TxOut(COINS[1].amount_sats + 1, WALLET.script(COINS[1].path))
    monkeypatch.setattr(Psbt, "parse", lambda *_, **__: other)
    assert refusal(read_spend, psbt, WALLET) == ("non-canonical", "input 1")


@pytest.mark.parametrize(
    ("code", "fields"),
    [
        ("wrong-derivation", {WITNESS_UTXO: COINS[1].amount_sats.to_bytes(8, "little") + sized(SCRIPT)}),
        ("wrong-derivation", {key: value for key, value in FIRST.items() if key[0] == TAP_DERIVATION}),
        ("script-path", {TAP_MERKLE_ROOT: bytes(32)}),
    ],
    ids=["our path with a stranger's script", "the paths of two addresses", "a tree in a wallet without one"],
)
def test_an_input_with_a_false_claim_is_refused(code, fields):
    psbt = draft(example())
    psbt.inputs[1].fields |= fields
    assert refusal(read_spend, psbt.write(), WALLET) == (code, "input 1")


def test_a_transaction_that_a_library_cannot_hash_is_not_signed():
    spend = read_spend(example(), WALLET)
    cut = replace_any(spend, unsigned_tx=spend.unsigned_tx[:50])
    assert refusal(signing_tasks, example(), cut, WALLET) == ("sighash-failed", "psbt")


def test_bytes_that_a_library_cannot_hash_are_not_signed():
    psbt = example()
    assert refusal(signing_tasks, psbt[:-1], read_spend(psbt, WALLET), WALLET)[0] == "sighash-failed"


# Finalising.


@pytest.fixture(scope="module")
def signed():
    spend = read_spend(example(), WALLET)
    tasks = signing_tasks(example(), spend, WALLET)
    return spend, tasks, SIGNER.sign(tasks)


@pytest.mark.parametrize("count", [0, 2])
def test_an_input_needs_exactly_its_number_of_signatures(signed, count):
    _, _, (first, second) = signed
    assert refusal(finalise, example(), WALLET, (first, second * count)) == ("wrong-final", "input 1")


def test_a_signature_with_an_added_sighash_type_is_refused(signed):
    spend, tasks, (first, (second,)) = signed
    longer = (first, (second + b"\x01",))
    spend = replace_any(spend, most_vsize=spend.most_vsize + 1)  # or the check of the size would come first
    assert refusal(finish_transaction, spend, tasks, longer) == ("wrong-final", "input 1")


def test_signatures_complete_no_other_psbt_than_the_one_that_was_read(signed):
    assert refusal(finish, example(script=SCRIPT[:-1] + b"\x23"), *signed) == ("wrong-final", "transaction")
    assert refusal(finish, example()[:-1], *signed) == ("wrong-final", "psbt")


def test_a_transaction_must_have_the_size_by_which_its_fee_was_judged(signed):
    spend, tasks, (first, (second,)) = signed
    padded = (first, (second + bytes(8),))
    assert refusal(finish_transaction, spend, tasks, padded) == ("wrong-final", "transaction")


def test_a_transaction_that_the_second_parser_cannot_read_is_not_returned(signed):
    spend, tasks, signatures = signed
    cut = replace_any(spend, unsigned_tx=spend.unsigned_tx[:50])
    assert refusal(finish_transaction, cut, tasks, signatures) == ("wrong-final", "transaction")


@pytest.mark.parametrize(
    "rewrite",
    [
        lambda signature, script, control: [signature, script, altered(control, 1)],
        lambda signature, script, control: [signature, b"", script, control],
        lambda signature, script, control: [b"", script, control],
    ],
    ids=["another control block", "an added item", "no signature"],
)
def test_a_witness_that_the_finaliser_changes_is_refused(rewrite, monkeypatch):
    heir = LoneSigner("heir")
    leaf = Leaf("heir", (heir.wallet.key,))
    wallet = PublicWallet(WALLET.network, WALLET.key, recovery_leaves=(leaf,))
    psbt = build_psbt(wallet, coins=COINS[:1], payments=[Payment(SCRIPT, 98_000)], fee_sats=2_000)
    spend = read_spend(psbt, wallet, leaf=leaf)
    tasks = signing_tasks(psbt, spend, wallet, leaf)
    spend = replace_any(spend, signed_vsize=0, most_vsize=1_000)  # or the check of the size would come first
    signatures = heir.sign(tasks)
    tx = Tx.parse(finish(psbt, spend, tasks, signatures).tx)
    tx.vin[0].script_witness = Witness(rewrite(*tx.vin[0].script_witness.stack))
    monkeypatch.setattr(psbt_library, "extract_tx", lambda *_, **__: tx)
    assert refusal(finish, psbt, spend, tasks, signatures) == ("wrong-final", "input 0")


# Reverse swaps.

KEY = Point.GENERATOR.to_bytes()
TERMS = LoopTerms(SecretScalar.from_bytes(b"\x02" * 32).point().to_bytes(), KEY, 800_000, 100_000, 300)


@pytest.mark.parametrize(
    "change",
    [
        {"timeout": 0},
        {"timeout": 500_000_000},
        {"claim_fee_sats": -1},
        {"claim_fee_sats": TERMS.sats},
        {"sats": 21 * 10**14 + 1},
        {"provider_key": bytes(33)},
        {"claim_key": bytes(33)},
        {"provider_key": KEY},
        {"provider_key": b"\x03" + KEY[1:]},
    ],
)
def test_a_loop_out_with_invalid_terms_has_no_output(change):
    assert reverse_lockup(TERMS, bytes(32)).script
    with pytest.raises(NotProven) as refused:
        reverse_lockup(replace(TERMS, **change), bytes(32))
    assert refused.value.why.code == "loop-terms"
