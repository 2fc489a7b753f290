# tier: ci
"""Invoices, the proof of a swap, and both ways out of it under Bitcoin Core's rules."""

import json
import os
import re
from collections import Counter
from pathlib import Path
from random import Random

import pytest
from btclib import bech32
from btclib_wallet.bolt11 import Bolt11Invoice
from coincurve import PrivateKey
from ecc.curves import secp256k1
from ecc.ecc.dsa import Sig
from worlds.bitcoin_rules import core_accepts
from worlds.psbt_mutations import Output, draft
from worlds.swaps import PROVIDER, SHOP, claiming, invoice, locking, preimage, swap_for
from worlds.values import replace

from taproot import (
    NODE,
    Coin,
    Leaf,
    Network,
    OutPoint,
    Payment,
    PsbtRefused,
    PublicWallet,
    WalletPath,
    build_psbt,
    finish,
    finish_transaction,
    payee_text,
    read_payee,
    read_spend,
    signing_tasks,
)
from taproot.build import build_refund
from taproot.framing import read_frame, write_frame
from taproot.lightning import swap_fields as field
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.lightning.swaps import lockup_of, preimage_in, read_swap, write_swap
from taproot.reading import double_sha256

KEY = PrivateKey(b"w" * 32)
WALLET = PublicWallet.of_key(Network.REGTEST, KEY.public_key.format(), bytes(32), gap_limit=2)
OTHER = PublicWallet.of_key(Network.REGTEST, SHOP.public_key.format(), bytes(32), gap_limit=2)
TEXT = invoice(1_800_000_000)
SWAP = swap_for(TEXT)
FORMS = [replace(SWAP, is_sized=sized, is_joint=joint) for sized in (False, True) for joint in (False, True)]
POINT = OutPoint(b"l" * 32, 1)


def high_s():
    read = Bolt11Invoice.from_invoice(TEXT)
    signature = Sig(read.signature.r, secp256k1.n - read.signature.s)
    fields = [one for one in read.tagged_fields if one[0] != 19]  # the payee is to be recovered
    return Bolt11Invoice(
        "regtest", read.timestamp, fields, signature, read.recovery_id ^ 1, read.amount_msat
    ).to_invoice()


@pytest.mark.parametrize(
    "typed", [TEXT, TEXT.upper(), f" lightning:{TEXT}\r\n", f"{TEXT[:70]}\n{TEXT[70:]}"], ids=range(4)
)
def test_an_invoice_is_read_as_people_paste_it(typed):
    read = read_invoice(typed, Network.REGTEST)
    assert (read.text, read.payee, read.amount_sats) == (TEXT, SHOP.public_key.format(), 50_000)
    assert (read.words, read.expires_s) == ("order", 1_800_003_600)


BAD = {
    "check that it is complete": TEXT[:-3],
    "mixes": TEXT.capitalize(),
    "BOLT 12": "lno1" + "q" * 60,
    "not a Lightning invoice": WALLET.address(WalletPath(0, 0)),
    "at most": TEXT + "q" * 8_000,
    "for signet": invoice(1, network="signet"),
    "high S": high_s(),
    "requires feature 100": invoice(1, features=1 << 100, check_validity=False),
    "shortest form": bech32.encode("lnbcrt500000n", bech32.decode(TEXT, m=1)[1], m=1).decode(),
}


@pytest.mark.parametrize("said", BAD)
def test_a_bad_invoice_is_refused_with_its_reason(said):
    with pytest.raises(NotProven, match=said):
        read_invoice(BAD[said], Network.REGTEST)


@pytest.mark.skipif(not os.environ.get("ASSENT_BOLT11"), reason="ASSENT_BOLT11 names BOLT 11's page")
def test_the_examples_of_bolt_11():
    def is_read(text):
        try:
            return bool(read_invoice(text))
        except NotProven:
            return False

    page = Path(os.environ["ASSENT_BOLT11"]).read_text().split("# Examples of Invalid Invoices")
    good, bad = (Counter(map(is_read, re.findall(r"^> (\w{60,})\s*$", part, re.MULTILINE))) for part in page)
    assert (good[False], bad) == (2, {False: 10}), "of the good ones: a high S, and fields to be ignored"
    assert good[True] >= 13, "all others; the page gains examples"


def test_trees_equal_those_of_boltz_core():
    trees = json.loads(Path(__file__).with_name("swap_trees.json").read_text())["trees"]
    assert len(trees) == 10
    for tree in trees:
        made = lockup_of(replace(SWAP, timeout=tree["height"], is_sized=tree["sized"]), WALLET)
        parts = (made.claim.script, made.refund.script, made.internal_key, made.script[2:])
        assert [part.hex() for part in parts] == [
            tree[name] for name in ("claim", "refund", "internal", "output")
        ]


@pytest.mark.parametrize("swap", [*FORMS, replace(SWAP, timeout=16)])
def test_a_proven_output_pays_the_invoices_node(swap):
    psbt = locking(WALLET, swap)
    spend = read_spend(psbt, WALLET)
    [paid] = spend.outputs_to_others
    assert (paid.swap, paid.unproven, paid.said_height) == (swap, None, 100)
    name = f"node:{SHOP.public_key.format().hex()}"
    assert (payee_text(paid.payee, WALLET.network), read_payee(name, WALLET.network)) == (name, paid.payee)
    assert read_swap(write_swap(swap)) == swap
    assert len(signing_tasks(psbt, spend, WALLET)) == 1


def altered(frame, fields):
    return read_spend(
        write_frame([frame.global_map, *frame.inputs, fields, frame.outputs[1]]), WALLET
    ).outputs[0]


@pytest.mark.parametrize(
    ("code", "key", "value"),
    [
        ("invoice-form", field.INVOICE, b"\xff"),
        ("invoice-signature", field.INVOICE, high_s().encode()),
        ("invoice-network", field.INVOICE, BAD["for signet"].encode()),
        ("swap-claim", field.INVOICE, invoice(1, label="another").encode()),
        ("swap-claim", field.PROVIDER, SHOP.public_key.format()),
        ("swap-refund", field.TAP_TREE, read_frame(locking(OTHER, SWAP)).outputs[0][field.TAP_TREE]),
        ("swap-claim", field.PROVIDER, bytes(33)),
        ("swap-refund", field.INDEX, bytes(3)),
        ("swap-refund", field.INDEX, (1 << 31).to_bytes(4, "little")),
        ("swap-output", field.TAP_TREE, b"\x00\xc0\x01\x51"),
        ("swap-key-path", field.INTERNAL_KEY, PROVIDER.public_key.format()[1:]),
        (
            "swap-output",
            field.TAP_TREE,
            read_frame(locking(WALLET, swap_for(TEXT, 245))).outputs[0][field.TAP_TREE],
        ),
    ],
    ids=range(12),
)
def test_each_false_part_of_a_proof_has_its_code(code, key, value):
    frame = read_frame(locking(WALLET, SWAP))
    paid = altered(frame, {**frame.outputs[0], key: value})
    assert (paid.swap, paid.unproven.code, paid.payee) == (None, code, paid.script_pubkey)


@pytest.mark.patient
def test_an_altered_proof_is_refused_or_is_the_same_swap():
    random, frames = Random(18), [read_frame(locking(WALLET, swap)) for swap in FORMS]
    strange = [*frames, read_frame(locking(OTHER, swap_for(invoice(1, label="another"), 300)))]
    seen = Counter()
    for number in range(int(os.environ.get("ASSENT_PROOFS", "1000"))):
        swap, frame = FORMS[number % 4], frames[number % 4]
        fields = dict(frame.outputs[0])
        for key in random.sample(sorted(fields), random.choice((1, 1, 2, 3))):
            old = fields.pop(key)
            at = random.randrange(len(old))
            flipped = old[:at] + bytes([old[at] ^ 1 << random.randrange(8)]) + old[at + 1 :]
            new = random.choice(
                [
                    flipped,
                    flipped,
                    old[:at],
                    old + random.randbytes(2),
                    random.choice(strange).outputs[0][key],
                    None,
                ]
            )
            fields |= {} if new is None else {key: new}
        try:
            paid = altered(frame, fields)
        except PsbtRefused:
            continue
        seen[paid.unproven.code if paid.swap is None else "same"] += 1
        if paid.swap is not None:
            assert (paid.swap.invoice, lockup_of(paid.swap, WALLET)) == (
                swap.invoice,
                lockup_of(swap, WALLET),
            )
    assert len(seen) == 6, seen


def test_no_script_passes_for_a_node():
    paid = [Payment(NODE + SHOP.public_key.format(), 9_000)]
    psbt = build_psbt(WALLET, coins=[Coin(POINT, 9_500, WalletPath(0, 0))], payments=paid, fee_sats=500)
    with pytest.raises(PsbtRefused, match="Lightning node"):
        read_spend(psbt, WALLET)


def signed(psbt, spend):
    [task] = tasks = signing_tasks(psbt, spend, WALLET)
    key = KEY.add(task.tweaks[0].tweak).add(task.tweaks[1].tweak)
    signatures = [[key.sign_schnorr(task.sighash)]]
    assert finish(psbt, spend, tasks, signatures).tx == finish_transaction(spend, tasks, signatures)
    return finish_transaction(spend, tasks, signatures)


@pytest.mark.parametrize("swap", FORMS)
def test_bitcoin_takes_claim_and_refund_and_nothing_else(swap):
    made = lockup_of(swap, WALLET)
    spent = [(made.script, 50_400)]
    claim, guess = (
        claiming(made.script, made.claim, POINT, 50_400, one) for one in (preimage(), preimage("guess"))
    )
    psbt = build_refund(WALLET, swap, {POINT: 50_400}, WalletPath(1, 0), 2_000)
    spend = read_spend(psbt, WALLET)
    refund = signed(psbt, spend)
    assert (spend.fee_sats, spend.sent_sats) == (2 * spend.signed_vsize, 0)
    assert [core_accepts(one, spent) for one in (claim, refund, guess)] == [True, True, False]
    assert [preimage_in(one, swap) for one in (claim, refund, guess)] == [preimage(), b"", b""]
    for good in (claim, refund):
        assert not core_accepts(good[:120] + bytes([good[120] ^ 1]) + good[121:], spent)

    early = spend.unsigned_tx[:-4] + (swap.timeout - 1).to_bytes(4, "little")
    early_psbt = psbt.replace(spend.unsigned_tx, early)
    with pytest.raises(PsbtRefused, match="locked until"):
        read_spend(early_psbt, WALLET)
    assert not core_accepts(
        signed(early_psbt, replace(spend, unsigned_tx=early, txid=double_sha256(early))), spent
    )


def test_a_coin_of_the_wallet_does_not_pass_for_a_lockup():
    with pytest.raises(PsbtRefused, match="does not match the swap terms") as refused:
        read_spend(field.with_terms(locking(WALLET, SWAP), SWAP), WALLET)
    assert refused.value.code == "wrong-derivation"


HEIR = Leaf("heir", (OTHER.key,), after=1)
WITH_HEIR = PublicWallet(Network.REGTEST, WALLET.key, recovery_leaves=(HEIR,), gap_limit=2)


def with_own_coin(refund):
    refund.inputs += draft(locking(WITH_HEIR, SWAP)).inputs


def with_final_sequence(refund):
    refund.inputs[0].sequence = b"\xff" * 4


@pytest.mark.parametrize(
    ("edit", "leaf"),
    [(with_own_coin, None), (with_final_sequence, None), (lambda _: None, HEIR)],
    ids=["with a coin of the wallet", "with its locktime disabled", "by a recovery leaf"],
)
def test_a_refund_spends_only_lockups_by_their_own_timelock(edit, leaf):
    refund = draft(build_refund(WITH_HEIR, SWAP, {POINT: 50_400}, WalletPath(1, 0), 2_000))
    assert read_spend(refund.write(), WITH_HEIR).is_refund
    edit(refund)
    with pytest.raises(PsbtRefused) as refused:
        read_spend(refund.write(), WITH_HEIR, leaf=leaf)
    assert refused.value.code == "script-path"


def test_a_recovery_leaf_funds_no_swap():
    psbt = draft(locking(WITH_HEIR, SWAP))
    psbt.locktime = HEIR.after.to_bytes(4, "little")
    assert read_spend(psbt.write(), WITH_HEIR).outputs[0].swap == SWAP
    paid = read_spend(psbt.write(), WITH_HEIR, leaf=HEIR).outputs[0]
    assert (paid.swap, paid.unproven.code) == (None, "swap-refund")


def test_a_musig2_wallet_has_no_refund_key():
    key = replace(WALLET.key, participants=(WALLET.key.key, OTHER.key.key))
    with pytest.raises(NotProven) as refused:
        lockup_of(SWAP, PublicWallet(Network.REGTEST, key))
    assert refused.value.why.code == "swap-refund"


def test_a_psbt_may_claim_only_so_many_swaps():
    psbt = draft(locking(WALLET, SWAP))
    claim = Output(1_000, b"\x00\x14" + bytes(20), {field.HEIGHT: bytes(4)})
    psbt.outputs = [claim] * field.MOST_SWAPS
    assert len(read_spend(psbt.write(), WALLET).outputs) == field.MOST_SWAPS
    psbt.outputs.append(claim)
    with pytest.raises(PsbtRefused) as refused:
        read_spend(psbt.write(), WALLET)
    assert refused.value.code == "too-large"
