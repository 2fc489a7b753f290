# tier: all
"""No txid covers a witness, so a backend can change one. A swap's reported state must not depend on that."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from btclib.script import Witness
from btclib.tx import Tx, TxOut
from money.test_invoices import fresh, home, mined, pocket, provider, shop  # noqa: F401
from worlds.homely import PASS
from worlds.spends import STRANGER, payment

from assent.cli.commands import run
from chain.source import ChainFault, ChainTx
from taproot import Network, address_to_script, read_spend

# ruff: noqa: F811 -- fixtures


ALTERED = {
    "stripped": lambda stack: [],
    "another preimage": lambda stack: [stack[0], bytes(32), *stack[2:]],
    "as by the key path": lambda stack: stack[:1],
    "as by the refund leaf": lambda stack: [stack[0], b"\x20" + bytes(32) + b"\xad\x01\x15\xb1", stack[3]],
}


def altered(seen, change):
    tx = Tx.parse(seen.raw)
    for coin in tx.vin:
        coin.script_witness = Witness(change(list(coin.script_witness.stack)))
    assert ChainTx.of(tx).txid == seen.txid
    return ChainTx.of(tx)


def serve(pocket, honest, change=ALTERED["stripped"]):
    """Answer as an Electrum server that alters one transaction: txids and block hashes stay the same."""
    blocks, false = pocket.node.blocks, altered(honest, change)
    pocket.node.blocks = lambda *asked: (
        (height, [false if seen.txid == false.txid else seen for seen in block])
        for height, block in blocks(*asked)
    )


def be_honest(pocket):
    del pocket.node.blocks


def printed(pocket, *words):
    """Return a command's human-readable output."""
    run([*words, "--datadir", "client", *((*PASS, "--wait", "1s") if words[0] == "pay" else ())])
    return "".join(pocket.capsys.readouterr())


def locked(pocket, provider):
    text = fresh()
    pocket("pay", text, "--provider", provider.url, fails=5)
    return text, mined(pocket)


def listed(pocket):
    [swap] = pocket("swap", "list")["swaps"]
    return swap


def as_release_2():
    """Leave the wallet's file with the tables that release 2 had."""
    [file] = Path("client/regtest").glob("coins-*.sqlite3")
    with closing(sqlite3.connect(file)) as db:
        db.executescript("DROP TABLE swap_report; DROP TABLE swap_coin;")


def assert_claimed(pocket, text, claim):
    swap = listed(pocket)
    assert (swap["state"], swap["claims_without_receipt"]) == ("locked", [claim.txid[::-1].hex()])
    for words in (("pay", text), ("swap", "offer", text), ("swap", "list"), ("swap", "show", swap["id"])):
        said = printed(pocket, *words)
        assert "do not pay again" in said
        assert not any(false in said for false in ("refunded", "are back", "anew", "did not claim")), said
    pocket("pay", text, fails=5)
    assert pocket.node.pool == {}
    return swap


@pytest.mark.parametrize("how", ALTERED)
def test_an_altered_claim_is_no_refund_and_an_honest_backend_brings_the_receipt(pocket, provider, how):
    text, lockup = locked(pocket, provider)
    claim = ChainTx.read(provider.claim(lockup, shop))
    pocket.node.confirm(claim)
    serve(pocket, claim, ALTERED[how])
    swap = assert_claimed(pocket, text, claim)
    pocket("swap", "refund", swap["id"], fails=9)
    pocket("pay", swap["uri"], fails=4)
    be_honest(pocket)
    swap = listed(pocket)
    assert (swap["state"], swap["preimage"], swap["claims_without_receipt"]) == ("paid", shop(text).hex(), [])


def test_a_stripped_claim_that_release_2_stored_is_put_right(pocket, provider):
    text, lockup = locked(pocket, provider)
    claim = ChainTx.read(provider.claim(lockup, shop))
    pocket.node.confirm(claim)
    serve(pocket, claim)
    for _ in range(30):
        pocket.node.confirm()
    listed(pocket)
    as_release_2()
    pocket.node.away = True
    assert listed(pocket)["state"] == "locked"
    pocket.node.away = False
    be_honest(pocket)
    assert pocket("pay", text)["preimage"] == shop(text).hex()


@pytest.mark.parametrize("others", [[TxOut(49_000, STRANGER)], []], ids=["keeps the rest", "burns the rest"])
def test_a_claim_with_a_token_payment_to_this_wallet_is_no_refund(pocket, provider, others):
    text, lockup = locked(pocket, provider)
    tx = Tx.parse(provider.claim(lockup, shop))
    tx.vout = [TxOut(600, pocket.own(0)), *others]
    pocket.node.confirm(claim := ChainTx.of(tx))
    serve(pocket, claim)
    assert_claimed(pocket, text, claim)


def test_dust_left_in_a_claimed_swap_does_not_make_it_look_unclaimed(pocket, provider):
    text, lockup = locked(pocket, provider)
    script = address_to_script(listed(pocket)["address"], Network.REGTEST)
    dust = read_spend(payment(pocket.wallet, script=script, amount_sats=2_000), pocket.wallet.public)
    pocket.node.confirm(claim := ChainTx.read(provider.claim(lockup, shop)), ChainTx.read(dust.unsigned_tx))
    serve(pocket, claim)
    for _ in range(20):
        pocket.node.confirm()
    assert_claimed(pocket, text, claim)


@pytest.mark.parametrize("fee", ["2sat/vB", "250sat/vB"])
def test_a_refund_is_known_without_its_witness(pocket, provider, fee):
    locked(pocket, provider)
    for _ in range(20):
        pocket.node.confirm()
    pocket("swap", "refund", listed(pocket)["id"], "--fee", fee)
    refund = mined(pocket)
    assert (refund.pays[0][1] < 25_000) == (fee == "250sat/vB")
    serve(pocket, refund)
    assert listed(pocket)["state"] == "refunded"


def test_a_refund_that_a_reorganisation_replaced_by_the_claim_is_paid(pocket, provider):
    _, lockup = locked(pocket, provider)
    for _ in range(20):
        pocket.node.confirm()
    pocket("swap", "refund", listed(pocket)["id"])
    mined(pocket)
    assert listed(pocket)["state"] == "refunded"
    pocket.node.undo(1)
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    assert listed(pocket)["state"] == "paid"


def prune(pocket, *unspent):
    """Become a Bitcoin Core that has pruned every block so far, and still has these transactions' outputs."""
    node, hash_at = pocket.node, pocket.node.hash_at
    node.hash_at = lambda height: hash_at(height)[::-1]
    node.stored_from = len(node.made)
    node.made = [
        (block_hash, [from_utxos(seen) for seen in block if seen in unspent])
        for block_hash, block in node.made
    ]


def from_utxos(seen):
    return ChainTx.from_utxos(seen.txid, dict(enumerate(seen.pays)), minted=False)


def test_a_pruned_node_does_not_erase_a_claim(pocket, provider):
    text, lockup = locked(pocket, provider)
    pocket.node.confirm(claim := ChainTx.read(provider.claim(lockup, shop)))
    serve(pocket, claim)
    listed(pocket)
    prune(pocket)
    swap = assert_claimed(pocket, text, claim)
    assert pocket("swap", "claimed", swap["id"], claim.raw.hex())["state"] == "paid"


def test_a_lockup_that_a_pruned_node_has_only_as_a_utxo_is_locked(pocket, provider):
    text, lockup = locked(pocket, provider)
    prune(pocket, lockup)
    swap = listed(pocket)
    assert (swap["state"], swap["locked_sats"]) == ("locked", 50_400)
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    assert listed(pocket)["preimage"] == shop(text).hex()


def test_a_read_that_fails_halfway_leaves_a_swap_as_it_was(pocket, provider):
    locked(pocket, provider)
    listed(pocket)
    node, blocks = pocket.node, pocket.node.blocks
    node.made[-1] = (bytes(32), node.made[-1][1])

    def fails_for_swaps(scripts, first, last):
        if len(scripts) == 1:
            raise ChainFault("paper: no answer")
        return blocks(scripts, first, last)

    node.blocks = fails_for_swaps
    pocket("swap", "list", fails=9)
    node.away = True
    assert listed(pocket)["state"] == "locked"
