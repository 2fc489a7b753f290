# tier: all
"""An invoice is a payment like any other, except that only its preimage makes it paid."""

from pathlib import Path

import pytest
from money.test_invoices import fresh, home, later, mined, pocket, provider, shop  # noqa: F401
from money.test_swap_witnesses import locked, printed, prune
from worlds.btcd import MINER
from worlds.provider import Provider
from worlds.spends import payment

from chain.source import ChainFault, ChainTx
from cluster.errors import NoQuorum
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt, read_spend

# ruff: noqa: F811 -- fixtures


def blocks(pocket, count):
    for _ in range(count):
        pocket.node.confirm()


def lose_database():
    for file in Path("client/regtest").glob("coins-*"):
        file.unlink()


def told(result):
    """Return what a script reads: outcome, status, stage and finality."""
    paid = result["payment"]
    return result["outcome"], paid["status"], paid["invoice"]["stage"], paid["final"]


def unsigned(pocket, *words):
    """Start a payment while the nodes do not answer, and return its facts."""
    pocket.fault = NoQuorum("away")
    facts = pocket(*words, fails=6)["payment"]
    pocket.fault = None
    return facts


def unsent(pocket, monkeypatch, *words):
    """Start a payment that is signed but reaches no backend, and return its facts."""

    def away(_):
        raise ChainFault("paper: no answer")

    with monkeypatch.context() as patch:
        patch.setattr(pocket.node, "send", away)
        return pocket(*words, fails=9)["payment"]


def test_an_invoice_is_pending_until_its_preimage_is_known(pocket, provider):
    text = fresh()
    first = pocket("pay", text, "--provider", provider.url, "--note", "tea", fails=5)
    assert (told(first), first["payment"]["note"]) == (
        ("pending", "broadcast", "lockup_broadcast", False),
        "tea",
    )
    assert told(pocket("bump", "--fee", "9sat/vB")) == ("pending", "broadcast", "lockup_broadcast", False)
    lockup = mined(pocket, 6)
    assert told(pocket("pay", text, fails=5)) == ("pending", "confirmed", "locked", False)
    assert "lockup confirmed, no receipt yet" in printed(pocket, "payments")
    late = pocket("cancel", first["payment"]["id"], fails=4)
    assert (late["error"]["code"], late["outcome"]) == ("invoice-already-funded", "pending")
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    assert pocket("payments")["payments"][0]["invoice"]["preimage"] == shop(text).hex()
    assert told(pocket("pay", text)) == ("already_paid", "confirmed", "paid", True), (
        "another command saw it first"
    )
    again = pocket("pay", text, fails=4)
    assert (again["error"]["code"], again["outcome"]) == ("invoice-already-paid", "already_paid")


def test_a_refunded_invoice_is_never_called_paid(pocket, provider):
    text = fresh()
    pocket("pay", text, "--provider", provider.url, "--key", "tea", fails=5)
    mined(pocket, 19)
    assert "refund due" in printed(pocket, "payments")
    assert told(pocket("pay", text, fails=7)) == ("pending", "confirmed", "refund_due", False)
    mined(pocket)
    assert told(pocket("pay", text, "--key", "tea", fails=7)) == ("not_paid", "failed", "refunded", False)
    assert pocket("cancel", "tea", fails=4)["outcome"] == "not_paid"
    retry = ("pay", fresh(), "--key", "tea-2", "--replaces", "tea")
    assert pocket(*retry, fails=4)["error"]["code"] == "invoice-already-funded", (
        "a reorg could still let the provider claim"
    )
    blocks(pocket, 5)
    assert pocket("payments", "tea")["payment"]["reason"] == "refunded"
    assert told(pocket(*retry, fails=5)) == ("pending", "broadcast", "lockup_broadcast", False)
    lose_database()
    assert told(pocket("pay", text, fails=7)) == ("not_paid", "failed", "refunded", True)


def test_a_key_names_one_invoice_for_ever(pocket, provider):
    text = fresh()
    first = pocket("pay", text, "--provider", provider.url, "--key", "rent", fails=5)["payment"]
    assert pocket("pay", fresh(), "--key", "rent", fails=2)["error"]["code"] == "key-reused"
    assert pocket("pay", text, "--key", "other", fails=5)["payment"]["id"] == first["id"]
    pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
    for _ in range(2):
        assert pocket("pay", text, "--key", "rent")["outcome"] == "already_paid"
    retry = pocket("pay", fresh(), "--replaces", "rent", fails=4)
    assert (retry["error"]["code"], retry["outcome"], pocket.asked) == (
        "invoice-already-paid",
        "already_paid",
        1,
    )


def test_a_cancelled_lockup_is_not_paid(pocket, provider):
    text = fresh()
    pocket("pay", text, "--provider", provider.url, "--key", "gone", fails=5)
    pocket("cancel")
    mined(pocket)
    result = pocket("pay", text, "--key", "gone", fails=4)
    assert told(result) == ("not_paid", "cancelled", "unfunded", False)
    assert pocket("balance")["in_swaps_sats"] == 0


def test_another_provider_replaces_an_unsigned_lockup_and_conflicts_with_it(pocket, provider):
    text = fresh()
    first = unsigned(
        pocket, "pay", text, "--provider", provider.url, "--coins", pocket("coins")["coins"][1]["coin"]
    )
    with Provider(lambda: 5) as other:
        second = pocket("pay", text, "--provider", other.url, fails=5)["payment"]
        [sent] = pocket.node.pool.values()
        assert sent.pays[0][0] in other.offers
    assert (second["replaces"], pocket("payments", first["id"])["payment"]["status"]) == (
        first["id"],
        "withdrawn",
    )
    blocks(pocket, 6)
    assert pocket("payments", first["id"])["payment"]["final"]


def test_a_lockup_conflicts_with_the_invoices_earlier_one_whatever_it_replaces(pocket, provider):
    text, (one, two) = fresh(), (coin["coin"] for coin in pocket("coins")["coins"])
    for words in ((text, "--provider", provider.url, "--coins", one), (MINER, "7_001sat", "--coins", two)):
        stopped = unsigned(pocket, "pay", *words)
        pocket("cancel")
    retry = pocket("pay", text, "--replaces", stopped["id"], "--coins", two, fails=9)
    assert retry["error"]["code"] == "earlier-attempt-pending"


@pytest.mark.parametrize("is_signed", [False, True])
def test_an_offer_that_the_provider_gave_up_is_not_funded_by_a_repeat(
    pocket, provider, monkeypatch, is_signed
):
    words = ("pay", fresh(), "--provider", provider.url)
    first = unsent(pocket, monkeypatch, *words) if is_signed else unsigned(pocket, *words)
    provider.says("1", "swap.expired")
    assert pocket(*words, fails=4)["error"]["code"] == "offer-failed"
    assert (pocket("payments", first["id"])["payment"]["reason"], pocket.node.pool) == ("expired", {})


def test_an_offer_that_times_out_soon_is_replaced_by_a_new_one(pocket, provider, monkeypatch):
    words = ("pay", fresh(), "--provider", provider.url)
    first = unsent(pocket, monkeypatch, *words)
    blocks(pocket, 15)
    second = pocket(*words, fails=5)["payment"]
    assert (second["replaces"], second["invoice"]["refund_height"]) == (first["id"], 36)
    assert [tx.txid[::-1].hex() for tx in pocket.node.pool.values()] == [second["txid"]]


@pytest.mark.parametrize("is_lost", [False, True])
def test_no_command_broadcasts_the_lockup_of_an_expired_invoice(pocket, provider, monkeypatch, is_lost):
    offer = pocket("swap", "offer", fresh(expiry=7_200), "--provider", provider.url)
    started = unsent(pocket, monkeypatch, "pay", offer["uri"])
    later(monkeypatch, 7_201)
    if is_lost:
        lose_database()
    assert (pocket("payments", started["id"])["payment"]["reason"], pocket.node.pool) == ("expired", {})


def test_a_redrafted_lockup_keeps_its_proof(pocket, provider):
    text = fresh()
    pocket("consolidate", "--below", "1000BTC")
    unsigned(pocket, "pay", text, "--provider", provider.url)
    pocket("bump", "--fee", "9sat/vB")
    attempts = pocket("pay", text, fails=5)["payment"]["attempts"]
    assert [attempt["broadcast"] for attempt in attempts] == [False, True]
    assert pocket("bump", "--fee", "20sat/vB")["payment"]["invoice"]["stage"] == "lockup_broadcast"
    open_swaps = pocket.home.world.node("node0").judge.swaps.open_of(pocket.wallet.wallet_id)
    assert pocket("invoice", "show", text)["payment_hash"] in {
        payment_hash.hex() for payment_hash in open_swaps
    }


def test_a_lost_database_keeps_the_refund_and_the_check_for_a_funded_invoice(pocket, provider):
    text = fresh()
    pocket("pay", text, "--provider", provider.url, fails=5)
    lose_database()
    pocket("bump", "--fee", "9sat/vB")
    mined(pocket, 20)
    lose_database()
    assert pocket("balance")["in_swaps_sats"] == 50_400
    assert (
        pocket("swap", "offer", text, "--provider", provider.url, fails=4)["error"]["code"]
        == "invoice-already-funded"
    )
    [swap] = pocket("swap", "list")["swaps"]
    pocket("swap", "refund", swap["id"], "--fee", "250sat/vB")
    mined(pocket)
    lose_database()
    assert pocket("swap", "show", swap["id"])["state"] == "refunded", (
        "although its fee took most of the coins"
    )


def test_a_receipt_survives_a_lost_database_on_a_pruned_backend(pocket, provider):
    text, lockup = locked(pocket, provider)
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    blocks(pocket, 5)
    assert pocket("payments")["payments"][0]["final"]
    lose_database()
    prune(pocket, lockup)
    assert pocket("pay", text)["preimage"] == shop(text).hex()


def test_a_lockup_that_another_client_made_is_imported_as_the_invoices(pocket, provider):
    text = fresh()
    offer = pocket("swap", "offer", text, "--provider", provider.url)
    coin = Coin(OutPoint(pocket.node.made[1][1][0].txid, 0), 300_000, WalletPath(0, 0))
    lockup = Payment(address_to_script(offer["address"], Network.REGTEST), 50_400)
    psbt = build_psbt(
        pocket.wallet.public, coins=[coin], payments=[lockup], fee_sats=500, change=WalletPath(1, 0)
    )
    pocket.node.confirm(ChainTx.read(read_spend(psbt, pocket.wallet.public).unsigned_tx))
    result = pocket("pay", text, fails=5)
    assert (told(result), result["payment"]["origin"]) == (("pending", "confirmed", "locked", False), "chain")
    assert pocket.asked == 0


def test_a_lockup_is_not_broadcast_once_a_stranger_has_funded_the_invoice(pocket, provider, monkeypatch):
    text = fresh()
    started = unsent(pocket, monkeypatch, "pay", text, "--provider", provider.url)
    other = payment(pocket.wallet, script=next(iter(provider.offers)), amount_sats=50_400)
    pocket.node.confirm(ChainTx.read(read_spend(other, pocket.wallet.public).unsigned_tx))
    assert pocket("pay", text, fails=5)["outcome"] == "pending"
    assert (pocket("payments", started["id"])["payment"]["reason"], pocket.node.pool) == ("conflict", {})
