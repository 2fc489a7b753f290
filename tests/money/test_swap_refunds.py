# tier: all
"""A swap's refund is a payment, whether a command or the wallet service starts it."""

from pathlib import Path

import pytest
from money.test_export import books, cells
from money.test_invoice_records import blocks, unsigned
from money.test_invoices import fresh, home, later, mined, pocket, provider, shop  # noqa: F401
from money.test_swap_witnesses import listed, locked
from worlds.spends import payment

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.lightning.events import RefundDeferred
from assent._client.lightning.refund import request_due_refunds
from assent._client.payment_state.locks import PaymentLocks
from assent._client.payments.authority import Authority
from assent._client.syncing.state import KnownWallet, synced_wallet
from chain.source import ChainTx, NotTaken
from cluster.errors import Refused
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from taproot import read_spend

# ruff: noqa: F811 -- fixtures


SUMS = ("available_sats", "reserved_sats", "unconfirmed_sats", "frozen_sats", "in_swaps_sats")


def due_refunds(pocket, events=None):
    """Do what the wallet service does in each round, and return the ids of the refunds that it starts."""
    datadir, world = DataDir(Path("client").resolve(), "regtest"), pocket.home.world
    with opened(datadir, "client") as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), ""))
    authority = Authority(world.seats["client"].identity, world.roster.cluster_id, pocket.wallet.wallet_id)
    with synced_wallet(([] if events is None else events).append, datadir, known) as wallet:
        started = request_due_refunds(wallet, authority)
        assert not any(map(PaymentLocks(datadir.path).is_driven_elsewhere, started))
    return [payment_id.hex() for payment_id in started]


def timed_out(pocket, provider):
    """Fund a swap, let it time out, and return its id and its lockup."""
    _, lockup = locked(pocket, provider)
    blocks(pocket, 19)
    return listed(pocket)["id"], lockup


def test_a_refund_is_requested_once_from_the_timeout_on(pocket, provider):
    locked(pocket, provider)
    blocks(pocket, 18)
    assert due_refunds(pocket) == []
    blocks(pocket, 1)
    [started] = due_refunds(pocket)
    assert due_refunds(pocket) == []
    refund = pocket("swap", "refund", listed(pocket)["id"])
    assert (refund["payment"]["id"], refund["payment"]["kind"], refund["outcome"]) == (
        started,
        "refund",
        "paid",
    )
    mined(pocket)
    assert (due_refunds(pocket), listed(pocket)["state"]) == ([], "refunded")
    lockup, back = (row for row in books(pocket) if row["kind"] != "deposit")
    assert cells([lockup, back], "kind", "status") == [("invoice", "confirmed"), ("refund", "confirmed")]
    assert int(back["sats"]) == -int(lockup["sats"])
    assert int(back["fee"]) == refund["payment"]["attempts"][0]["fee_sats"]


def test_dust_is_not_refunded_unattended(pocket, provider):
    pocket("swap", "offer", fresh(), "--provider", provider.url)
    dust = payment(pocket.wallet, script=next(iter(provider.offers)), amount_sats=5_000)
    pocket.node.confirm(ChainTx.read(read_spend(dust, pocket.wallet.public).unsigned_tx))
    blocks(pocket, 20)
    assert (due_refunds(pocket), pocket("balance")["in_swaps_sats"]) == ([], 0)


@pytest.mark.parametrize("rate", [100.0, 600.0])
def test_a_high_fee_defers_the_refund_with_one_warning_for_each_block(pocket, provider, rate):
    timed_out(pocket, provider)
    pocket.node.paid, events = rate, []
    assert due_refunds(pocket, events) + due_refunds(pocket, events) == []
    assert sum(isinstance(event, RefundDeferred) for event in events) == 1
    pocket.node.paid = 2.0
    blocks(pocket, 1)
    assert len(due_refunds(pocket)) == 1


@pytest.mark.parametrize("how", ["refused", "withdrawn"])
def test_a_declined_refund_is_requested_again_only_by_a_command(pocket, provider, monkeypatch, how):
    swap_id, _ = timed_out(pocket, provider)
    [started] = due_refunds(pocket)
    if how == "refused":
        pocket.fault = Refused("frozen")
        pocket("swap", "refund", swap_id, fails=4)
        pocket.fault = None
    else:
        pocket("cancel", started)
    later(monkeypatch, 200_000)
    assert due_refunds(pocket) == []
    assert pocket("payments")["payments"][0]["invoice"]["stage"] == "refund_due"
    assert pocket("swap", "refund", swap_id)["sent"]


def test_an_expired_refund_is_requested_again(pocket, provider, monkeypatch):
    timed_out(pocket, provider)
    [first] = due_refunds(pocket)
    later(monkeypatch, 86_401)
    assert len(due_refunds(pocket)) == 1
    assert pocket("payments", first)["payment"]["reason"] == "expired"


def test_a_refund_may_go_to_any_peer(pocket, provider):
    swap_id, _ = timed_out(pocket, provider)
    pocket.node.sender = lambda *, is_urgent: pocket.node if is_urgent else pytest.fail("it would wait")
    pocket("swap", "refund", swap_id)
    assert len(pocket.node.pool) == 1


def test_a_rejected_refund_is_requested_again_after_an_hour(pocket, provider, monkeypatch):
    swap_id, _ = timed_out(pocket, provider)

    def reject(_):
        raise NotTaken("mempool full")

    pocket.node.send = reject
    assert pocket("swap", "refund", swap_id, fails=9)["error"]["code"] == "refund-not-broadcast"
    assert due_refunds(pocket) == []
    later(monkeypatch, 3_601)
    assert len(due_refunds(pocket)) == 1


def test_a_refund_that_loses_to_the_claim_fails_and_the_invoice_is_paid(pocket, provider):
    swap_id, lockup = timed_out(pocket, provider)
    pocket("swap", "refund", swap_id)
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    blocks(pocket, 5)
    invoice, refund = pocket("payments")["payments"]
    assert (invoice["invoice"]["stage"], refund["reason"], refund["final"]) == ("paid", "conflict", True)
    assert due_refunds(pocket) == []


def test_a_higher_fee_replaces_a_refund_within_the_same_payment(pocket, provider):
    swap_id, _ = timed_out(pocket, provider)
    first = unsigned(pocket, "swap", "refund", swap_id, "--fee", "40sat/vB")
    results = [pocket("swap", "refund", swap_id, "--fee", f"{rate}sat/vB") for rate in (4, 4, 9)]
    assert {result["payment"]["id"] for result in results} == {first["id"]}
    assert results[0]["txid"] == results[1]["txid"] != results[2]["txid"]
    assert (
        pocket("swap", "refund", swap_id, "--fee", "5sat/vB", fails=2)["error"]["code"]
        == "replacement-fee-too-low"
    )
    assert (
        pocket("swap", "refund", swap_id)["transaction"]
        == mined(pocket).raw.hex()
        == results[2]["transaction"]
    )


def test_a_refund_signed_without_a_backend_is_broadcast_at_its_timeout(pocket, provider, monkeypatch):
    _, lockup = locked(pocket, provider)
    swap_id = listed(pocket)["id"]
    pocket.node.away = True
    refund = pocket("swap", "refund", swap_id, "--lockup", lockup.raw.hex(), "--fee", "2sat/vB")
    assert (refund["sent"], refund["outcome"]) == (False, "pending")
    pocket.node.away = False
    later(monkeypatch, 200_000)
    blocks(pocket, 18)
    assert (pocket("payments")["payments"][1]["status"], pocket.node.pool) == ("signed", {})
    blocks(pocket, 1)
    assert pocket("payments")["payments"][1]["status"] == "broadcast"
    assert mined(pocket).raw.hex() == refund["transaction"]


def test_the_balance_counts_each_coin_once_at_every_step(pocket, provider):
    def sums(fees_sats):
        balance = pocket("balance")
        assert sum(balance[name] for name in SUMS) == 600_000 - fees_sats
        return balance["in_swaps_sats"]

    text = fresh()
    fee_sats = unsigned(pocket, "pay", text, "--provider", provider.url)["attempts"][0]["fee_sats"]
    assert sums(0) == 0
    swap_id = pocket("pay", text, fails=5)["payment"]["invoice"]["swap"]
    assert sums(fee_sats) == 50_400
    mined(pocket, 20)
    assert sums(fee_sats) == 50_400
    refund_fee_sats = pocket("swap", "refund", swap_id)["payment"]["attempts"][0]["fee_sats"]
    assert sums(fee_sats) == 50_400
    mined(pocket)
    assert sums(fee_sats + refund_fee_sats) == 0
    pocket.node.undo(1)
    pocket.node.mine([])
    assert sums(fee_sats) == 50_400
