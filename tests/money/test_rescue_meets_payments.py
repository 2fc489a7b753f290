# tier: all
"""A rescue works whatever was paid or cancelled just before it, and says what it leaves behind."""

import time
from pathlib import Path

import pytest
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import PASS
from worlds.lnurl_server import lnurl_server
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.provider import Provider
from worlds.spends import RESCUE
from worlds.swaps import invoice

from assent._client.payment_state.refused_coins import Objection
from assent.cli.commands import run
from chain.source import ChainTx, NotTaken
from cluster.errors import ClusterError
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee
from cluster.signer.node.owner_commands import Freeze, Thaw
from policy.profile import wording
from taproot import Network, script_to_address

TO = script_to_address(RESCUE, Network.REGTEST)
COIN = 50_000_000
RESERVE_INDEX = 7


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    rules = f"rescue: {{to: {TO}, fee: 500_000sat, then: ask}}\ncoins: {{frozen: [own/0/{RESERVE_INDEX}]}}\n"
    return QueuePocket(a_home(tmp_path, policy=POLICY + rules), monkeypatch, capsys)


def freeze(pocket):
    for name in pocket.world.node_names:
        pocket.world.answer(name, Freeze(pocket.wallet.wallet_id))


def ask(pocket, *more, rate=20, fails=5):
    return pocket(
        "rescue", "--to", TO, "--fee-rate", f"{rate}sat/vB", "--timeout", "1s", *more, *PASS, fails=fails
    )


def approve(pocket):
    for request_id in pocket.questions():
        pocket.answer(request_id)


def rescue(pocket, *more, rate=20):
    """Start a rescue, let the owners approve all of it at once, and return the result of its repeat."""
    ask(pocket, *more, rate=rate)
    approve(pocket)
    return ask(pocket, *more, rate=rate, fails=0)


def sweeps(pocket):
    return [tx for tx in pocket.node.pool.values() if tx.pays[0][0] == RESCUE]


def refused_cancel(pocket, *words):
    """Ask for a cancellation, which the owners reject."""
    earlier = pocket.questions()
    pocket("cancel", *words, "--wait", "0s", fails=5)
    [request_id] = set(pocket.questions()).difference(earlier)
    pocket.answer(request_id, yes=False)
    pocket("cancel", *words, "--wait", "0s", fails=4)


def theft(pocket, *, cancels, rate=1):
    """Pay from one of two coins, freeze the wallet, and return the payment's transaction."""
    pocket.earn(COIN, COIN)
    pocket("pay", MINER, "30_000sat", "--fee", f"{rate}sat/vB", "--wait", "0s")
    freeze(pocket)
    if cancels:
        refused_cancel(pocket, "--fee", f"{rate + 50}sat/vB")
    [paid] = pocket.node.pool.values()
    return paid


def lose_database():
    for file in list(Path("client/regtest").glob("coins-*")):
        file.unlink()


def paid_out(tx):
    return sum(sats for _, sats in tx.pays)


def left_after_a_block(pocket):
    pocket.node.confirm()
    return [coin["sats"] for coin in pocket("coins")["coins"]]


@pytest.mark.parametrize("loses_database", [False, True])
def test_a_payment_whose_cancellation_was_refused_is_outbid_in_a_second_transaction(pocket, loses_database):
    paid = theft(pocket, cancels=True, rate=100)
    if loses_database:
        lose_database()
    result = rescue(pocket)
    free, contested = pocket.node.pool.values()
    assert (len(free.spends), contested.spends) == (1, paid.spends)
    assert paid_out(contested) <= paid_out(paid) - contested.vsize
    assert (result["coins"], len(result["transactions"])) == (2, 2)
    assert [payment["replaced"] for payment in result["unconfirmed_payments"]] == [True]
    assert ask(pocket, fails=0)["outcome"] == "already_paid"
    assert left_after_a_block(pocket) == []


def test_a_pinned_payment_holds_up_no_other_coin_and_its_change_is_swept_once_it_is_mined(pocket):
    paid, send = theft(pocket, cancels=True), pocket.node.send

    def pinned(raw):
        if set(ChainTx.read(raw).spends) & set(paid.spends):
            raise NotTaken("insufficient fee")
        send(raw)

    pocket.node.send = pinned
    result = rescue(pocket)
    assert [each["outcome"] for each in (result, *result["transactions"])] == ["pending", "paid", "pending"]
    assert len(left_after_a_block(pocket)) == 1
    rescue(pocket)
    assert left_after_a_block(pocket) == []


def test_a_rescue_that_loses_to_the_payment_while_it_runs_goes_on_with_the_change(pocket):
    paid, send = theft(pocket, cancels=True), pocket.node.send

    def overtaken(raw):
        if paid.txid in pocket.node.pool:
            pocket.node.confirm(paid)
        send(raw)

    ask(pocket)
    approve(pocket)
    pocket.node.send = overtaken
    assert len(ask(pocket)["transactions"]) == 1
    approve(pocket)
    ask(pocket, fails=0)
    assert left_after_a_block(pocket) == []


def test_the_stop_of_a_parent_does_not_end_an_open_rescue(pocket):
    paid = theft(pocket, cancels=False)
    ask(pocket)
    refused_cancel(pocket, paid.txid[::-1].hex(), "--fee", "5sat/vB")
    approve(pocket)
    with pocket.serving():
        assert pocket.serve(30, lambda: len(sweeps(pocket)) == 2)
    assert left_after_a_block(pocket) == []


def test_a_payment_that_was_not_stopped_is_replaced_only_on_request(pocket):
    paid = theft(pocket, cancels=False)
    assert [payment["replaced"] for payment in rescue(pocket)["unconfirmed_payments"]] == [False]
    _, child = sweeps(pocket)
    assert [point.txid for point in child.spends] == [paid.txid]
    fees_sats = COIN - 30_000 - paid_out(child)
    assert fees_sats >= 20 * (paid.vsize + child.vsize)
    assert [p["replaced"] for p in rescue(pocket, "--replace-payments")["unconfirmed_payments"]] == [True]
    pocket("payments")
    _, rival = pocket.node.pool.values()
    assert COIN - paid_out(rival) >= fees_sats + rival.vsize
    assert left_after_a_block(pocket) == []


def test_a_chain_of_cheap_payments_does_not_hold_up_the_rescue(pocket):
    pocket.earn(2 * COIN)
    pocket("balance")
    token = pocket.token()
    pocket.submit(*(submission(n, token, sats=1_000, rate=1_000) for n in range(1, 26)))
    with pocket.serving():
        assert pocket.serve(600, lambda: len(pocket.node.pool) == 25)
    pocket.earn(10 * COIN)
    freeze(pocket)
    result = rescue(pocket)
    [sweep] = sweeps(pocket)
    assert not {point.txid for point in sweep.spends} & pocket.node.pool.keys()
    assert (result["coins"], result["stay"], len(result["unconfirmed_payments"])) == (1, 1, 25)
    rescue(pocket, "--replace-payments")
    assert (left_after_a_block(pocket), len(pocket.payees(mined=True))) == ([], 2)


def test_a_rescue_at_a_higher_fee_still_reports_the_coins_that_are_left(pocket):
    pocket.earn(3_000_000, 2_000_000, 1_000_000, 100)
    freeze(pocket)
    for rate in (5, 20):
        result = rescue(pocket, "--most", "2", rate=rate)
        assert (result["coins"], result["left"], result["stay"]) == (2, 1, 1)
    assert sorted(left_after_a_block(pocket)) == [100, 1_000_000]


def test_a_new_deposit_does_not_void_the_approvals_of_a_rescue(pocket):
    pocket.earn(COIN)
    freeze(pocket)
    ask(pocket)
    approve(pocket)
    pocket.earn(20_000)
    assert [each["outcome"] for each in ask(pocket)["transactions"]] == ["paid"]
    rescue(pocket, rate=30)
    assert left_after_a_block(pocket) == []


@pytest.mark.parametrize("loses_database", [False, True])
def test_a_deposit_that_a_reorganisation_removes_holds_up_no_other_coin(pocket, loses_database):
    pocket.earn(COIN)
    pocket.earn(20_000)
    freeze(pocket)
    rescue(pocket)
    pocket.node.undo(1)
    pocket.node.pool.clear()
    pocket.node.confirm()
    pocket.node.confirm()
    pocket.node.offer = lambda raw: None  # the deposit does not come back
    if loses_database:
        lose_database()
    rescue(pocket)
    assert [len(tx.spends) for tx in sweeps(pocket)] == [1]


def test_a_coin_that_the_policies_freeze_stays_and_is_named(pocket):
    pocket.earn(*[COIN] * RESERVE_INDEX, 2 * COIN)
    freeze(pocket)
    result = rescue(pocket)
    assert (result["coins"], result["stay"]) == (RESERVE_INDEX, 1)
    assert left_after_a_block(pocket) == [2 * COIN]
    assert list(result["left_out"]) == [pocket("coins")["coins"][0]["coin"]]


def test_a_transaction_that_the_owners_reject_is_named_and_not_asked_again(pocket):
    theft(pocket, cancels=True)
    first = bytes.fromhex(ask(pocket)["payment"]["request_id"])
    for request_id in pocket.questions():
        pocket.answer(request_id, yes=request_id != first)
    result = ask(pocket, fails=4)
    assert (len(sweeps(pocket)), result["stay"], pocket.questions()) == (1, 1, [])


def test_a_file_gets_the_first_transaction_and_the_other_coins_count_as_left(pocket):
    theft(pocket, cancels=True)
    result = ask(pocket, "--out", "sweep.psbt", fails=0)
    assert (result["coins"], result["left"]) == (1, 1)


def test_an_open_rescue_of_its_change_does_not_hold_back_a_signed_cancellation(pocket):
    paid = theft(pocket, cancels=False)
    ask(pocket)
    for name in pocket.world.node_names:
        pocket.world.answer(name, Thaw(pocket.wallet.wallet_id))
    pocket("cancel", paid.txid[::-1].hex(), "--fee", "5sat/vB")
    assert paid.txid not in pocket.node.pool
    freeze(pocket)
    rescue(pocket)
    assert left_after_a_block(pocket) == []


def test_a_coin_that_another_client_is_spending_goes_apart(pocket, monkeypatch):
    def look(client, wallet):
        wallet.others = tuple(held.coin.outpoint for held in wallet.book.coins()[:1])
        return True

    pocket.earn(COIN, COIN, COIN)
    monkeypatch.setattr("assent._client.rescue.rescue.look_during_rescue", look)
    for module in ("rescue.coins", "rescue.rescue", "payments.drafting.coins"):
        monkeypatch.setattr(
            f"assent._client.{module}.taken_coins", lambda wallet: dict.fromkeys(wallet.others, "bob")
        )
    monkeypatch.setattr("assent._client.rescue.coins.spends_elsewhere", lambda wallet: [])  # it is unsigned
    freeze(pocket)
    rescue(pocket)
    assert [len(tx.spends) for tx in sweeps(pocket)] == [2, 1]


def objects_to_every_coin(pocket):
    everything = ", ".join(f"own/0/{index}" for index in range(32))
    pocket.world.adopt(pocket.world.node_names[-1], f"{POLICY}coins: {{frozen: [{everything}]}}\n")


def test_one_node_that_calls_every_coin_frozen_does_not_hide_the_one_that_is(pocket):
    pocket.earn(*[COIN] * 32)
    objects_to_every_coin(pocket)
    freeze(pocket)
    result = ask(pocket)
    assert (result["coins"], result["stay"]) == (31, 1)
    assert len(pocket.questions()) == 1
    with pocket.program() as (wallet, _):
        assert len(wallet.ledger.refused.objections(wallet.ledger.state())) == 1


def test_a_doubt_about_all_coins_does_not_tie_them_to_a_stopped_payment(pocket):
    paid = theft(pocket, cancels=True)
    with pocket.program() as (wallet, _):
        coins = [*paid.spends, *(held.coin.outpoint for held in wallet.book.coins())]
        wallet.ledger.refused.store(dict.fromkeys(coins, Objection.POSSIBLE))
    assert len(rescue(pocket)["transactions"]) == 2


def test_a_payment_that_the_fee_cap_cannot_outbid_is_not_called_replaced(pocket):
    for name in pocket.world.node_names:
        pocket.world.adopt(name, f"{POLICY}rescue: {{to: {TO}, fee: 5_000sat, then: ask}}\n")
    theft(pocket, cancels=True, rate=100)
    assert not ask(pocket, "--out", "sweep.psbt", fails=0)["unconfirmed_payments"][0]["replaced"]
    ask(pocket)
    approve(pocket)
    result = ask(pocket, fails=4)
    assert (len(sweeps(pocket)), result["stay"]) == (1, 1)
    assert not result["unconfirmed_payments"][0]["replaced"]


@pytest.mark.parametrize("approves_cancellation", [False, True])
def test_a_rescue_takes_the_coins_of_a_cancellation_that_waits_for_the_owners(pocket, approves_cancellation):
    theft(pocket, cancels=False)
    pocket("cancel", "--fee", "5sat/vB", "--wait", "0s", fails=5)
    [cancellation] = pocket.questions()
    ask(pocket)
    for request_id in pocket.questions():
        if approves_cancellation or request_id != cancellation:
            pocket.answer(request_id)
    ask(pocket, fails=0)
    assert len(sweeps(pocket)) == len(pocket.node.pool) == 2
    assert left_after_a_block(pocket) == []


def test_the_refusals_in_a_freeze_name_the_way_out(pocket):
    theft(pocket, cancels=False)
    wrong = pocket("rescue", "--to", MINER, "--fee-rate", "20sat/vB", "--timeout", "1s", *PASS, fails=4)
    assert "only to the address under `rescue`" in wrong["error"]["text"]


def test_a_repeat_gives_only_advice_that_holds(pocket):
    pocket.earn(COIN, COIN)
    freeze(pocket)
    assert rescue(pocket)["payment"]["summary"] == f"2 coins to {TO}"
    ask(pocket, fails=0)
    assert "rebroadcast failed" not in pocket.said
    text = ask(pocket, rate=5, fails=2)["error"]["text"]
    assert "--fee-rate RATE" in text and "--fee RATE" not in text


def test_a_devices_reviewed_payment_to_a_lightning_address_neither_delays_nor_follows_a_rescue(pocket):
    pocket.earn(COIN)
    counter, now_s = Counter(pocket), int(time.time())
    with (
        lnurl_server(lambda _: invoice(now_s, label="tea", expiry=86_400)) as server,
        Provider(lambda: pocket.node.follow().height) as provider,
    ):
        pocket("swap", "offer", invoice(now_s, expiry=86_400), "--provider", provider.url)
        drafted = counter(DraftTransfer((Payee(server.address, 50_000),), rate_kvb=2_000))
        freeze(pocket)
        rescue(pocket)
        with pytest.raises(ClusterError) as refused:
            counter(ConfirmDraft(drafted.token))
    assert (refused.value.code, len(sweeps(pocket)), len(pocket.node.pool)) == ("insufficient-funds", 1, 1)


def test_a_rescue_that_outbids_shows_the_rate_that_it_pays(pocket):
    theft(pocket, cancels=False, rate=40)
    rescue(pocket, "--replace-payments", rate=2)
    mined = min(sweeps(pocket), key=paid_out)
    listed = pocket("payments")["payments"]
    [payment] = (each for each in listed if each["txid"] == mined.txid[::-1].hex())
    attempt = payment["attempts"][-1]
    assert attempt["rate_kvb"] == 2_000
    assert attempt["paid_rate_kvb"] == attempt["fee_sats"] * 1000 // mined.vsize > 10_000
    assert run(["payments", payment["id"], "--datadir", "client"]) == 0
    assert f" at {wording.rate(attempt['paid_rate_kvb'])})" in pocket.capsys.readouterr().out
