# tier: all
"""A client lists what was signed elsewhere, avoids its coins, and neither repeats nor sends it by itself."""

from __future__ import annotations

import time

import pytest
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import PASS
from worlds.two_offices import PAID, Offices

from assent._client.payments.authority import Authority
from assent._client.payments.programs.queued import draft_next
from assent._client.payments.repeats.other_clients import look_at_other_clients, taken_coins
from chain.source import NotTaken
from cluster.errors import PeerError
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.requests.service.wallet_payloads import GetPayments
from taproot import Coin, OutPoint, WalletPath

NOW = ("--wait", "0s")
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB", *NOW)
RETRY = (*PAY, "--key", "19b", "--replaces", "19")
LIST = ("payments", "--ask-coordinators", *PASS)
FINISH = ("finish", *PASS, *NOW)


@pytest.fixture
def offices(tmp_path, monkeypatch, capsys) -> Offices:
    return Offices(tmp_path, monkeypatch, capsys)


def rejected(offices: Offices, *coins: int) -> str:
    """Pay bill 19 from these coins while the network refuses the transaction, and return the error's text."""

    def refuse(raw: bytes) -> None:
        raise NotTaken("insufficient fee")

    offices.chain.send = refuse
    chosen = ",".join(str(offices.coins[index].outpoint) for index in coins)
    error = offices.pocket(*PAY, "--key", "19", "--coins", chosen, fails=9)["error"]
    del offices.chain.send
    return error["text"]


@pytest.mark.parametrize("by", ["laptop", "client"])
def test_what_the_own_node_signed_is_listed_without_a_key_and_never_sent_unasked(offices, by):
    tx, pocket = offices.signed(0, 30_000, by), offices.pocket
    assert pocket("payments")["payments"] == []
    assert "--ask-coordinators" in pocket.said
    with offices.home.running():
        pocket("history")
    assert "terminal of client client, `assent finish" in pocket.said
    [listed] = pocket("payments")["payments"]
    assert (listed["status"], listed["device"], listed["txid"]) == ("signed", by, tx.txid[::-1].hex())
    assert pocket("payments", listed["id"][:12])["payment"] == listed
    assert len(Counter(pocket)(GetPayments("", 20)).payments) == 1
    assert pocket(*PAY, fails=9)["outcome"] == "pending"
    assert pocket("balance")["reserved_sats"] == 100_000
    assert not offices.chain.pool
    offices.chain.confirm(tx)
    [mined] = pocket("payments")["payments"]
    assert (mined["id"], mined["status"], mined["note"]) == (listed["id"], "confirmed", "invoice 19")


@pytest.mark.parametrize("coin", [0, 1])
def test_the_coin_that_the_own_node_signed_is_avoided_while_its_coordinator_is_off(offices, coin):
    offices.signed(coin, 10_000)
    offices.silence("coord")
    offices.pocket(*PAY, "--dry-run")
    assert "other clients made through coord" in offices.pocket.said
    with offices.home.running():
        offices.pocket(*PAY)
    assert "cannot see" not in offices.pocket.said
    assert offices.spent() == {offices.coins[1 - coin].outpoint}
    offices.pocket(*PAY, "--again", "--coins", str(offices.coins[coin].outpoint))
    assert len(offices.spent()) == 2


def test_a_coin_is_not_avoided_for_ever(offices):
    offices.signed(0, 10_000)
    with offices.opened() as (client, wallet):
        look_at_other_clients(client, wallet)
        assert taken_coins(wallet) == {offices.coins[0].outpoint: "laptop"}
        wallet.ledger.now_ms = lambda: int(time.time() + 16 * 86_400) * 1000
        assert not taken_coins(wallet)


@pytest.mark.parametrize("is_mined", [False, True])
def test_a_key_is_a_bill_of_its_own_with_a_warning(offices, monkeypatch, is_mined):
    monkeypatch.setattr("assent._client.payment_state.duplicates._LATELY_MS", 2**50)  # paper blocks are old
    tx = offices.signed(0, 30_000)
    if is_mined:
        offices.chain.confirm(tx)
    result = offices.pocket(*PAY, "--key", "20")
    assert (result["outcome"], result["payment"]["equal_elsewhere"]) == ("paid", tx.txid[::-1].hex())
    assert f"same payees and amounts, {tx.txid[::-1].hex()}" in offices.pocket.said
    other = offices.pocket("pay", MINER, "5000sat", *PAY[3:], "--key", "21")
    assert other["payment"]["equal_elsewhere"] is None


def test_the_queue_warns_too(offices):
    tx, events = offices.signed(0, 30_000), []
    payment_id = offices.queue("20")
    with offices.opened() as (client, wallet):
        wallet.progress = events.append
        look_at_other_clients(client, wallet)
        assert not draft_next(wallet, Authority.of(client, wallet.ledger.wallet_id), [payment_id])
    assert [event.txid for event in events] == [tx.txid[::-1].hex()]


@pytest.mark.parametrize("blocks", [1, 7])
def test_a_retry_is_refused_once_an_equal_rival_is_mined(offices, blocks):
    assert "nothing was paid" not in rejected(offices, 0)
    offices.chain.confirm(offices.signed(0, 30_000))
    for _ in range(blocks - 1):
        offices.chain.confirm()
    for words in ((*PAY, "--key", "19"), RETRY):
        result = offices.pocket(*words, fails=4)
        assert (result["error"]["code"], result["outcome"]) == ("perhaps-paid", None)
    assert offices.pocket("payments", "19")["payment"]["perhaps_paid"]
    assert not offices.chain.pool
    if blocks > 6:
        assert offices.pocket(*PAY, "--key", "another bill")["outcome"] == "paid"


def test_a_retry_that_was_queued_before_the_rival_was_mined_is_stopped(offices):
    rejected(offices, 0)
    payment_id = offices.queue("19b", replaces="19")
    offices.chain.confirm(offices.signed(0, 30_000))
    for _ in range(6):
        offices.chain.confirm()
    with offices.opened() as (client, wallet):
        draft_next(wallet, Authority.of(client, wallet.ledger.wallet_id), [payment_id])
    retry = offices.pocket("payments", "19b")["payment"]
    assert (retry["status"], retry["perhaps_paid"]) == ("failed", True)


def test_a_retry_pays_if_the_rival_paid_something_else(offices):
    rejected(offices, 0)
    offices.chain.confirm(offices.signed(0, 30_001))
    for _ in range(6):
        offices.chain.confirm()
    assert offices.pocket(*RETRY)["outcome"] == "paid"


@pytest.mark.parametrize(
    ("own", "sats", "taken"), [((1,), 10_000, 1), ((0, 1), 10_000, 0), ((0, 1), 30_000, 1)]
)
def test_a_retry_takes_another_clients_coin_only_to_pay_at_most_once(offices, own, sats, taken):
    rejected(offices, *own)
    offices.signed(1, sats)
    if sats == 30_000:
        beside = offices.pocket(*RETRY, "--coins", str(offices.coins[0].outpoint), fails=9)
        assert beside["error"]["code"] == "signed-at-other-client"
    offices.pocket(*RETRY)
    assert offices.spent() == {offices.coins[taken].outpoint}


def test_finish_broadcasts_it_once(offices):
    tx, pocket = offices.signed(0, 30_000), offices.pocket
    [listed] = pocket(*LIST)["payments"]
    assert [pocket(*FINISH, listed["id"])["outcome"] for _ in range(2)] == ["paid", "already_paid"]
    assert (list(offices.chain.pool), pocket.asked) == ([tx.txid], 0)
    assert [payment["status"] for payment in pocket(*LIST)["payments"]] == ["broadcast"]
    assert pocket("bump", listed["id"], "--fee", "9sat/vB", *NOW)["txid"] != listed["txid"]


def test_finish_does_not_repeat_a_bill_that_was_paid_since(offices):
    name = offices.signed(0, 30_000).txid[::-1].hex()
    offices.pocket(*PAY, "--key", "19")
    assert offices.pocket(*FINISH, "19", fails=2)["error"]["code"] == "not-finishable"
    error = offices.pocket(*FINISH, "abcdef", fails=2)["error"]
    assert error["code"] == "unknown-payment"
    assert "at least 8 digits" in str(error)
    for _ in range(2):
        assert offices.pocket(*FINISH, name, fails=4)["error"]["code"] == "perhaps-paid"
        offices.chain.confirm()
    assert offices.pocket(*FINISH, name, "--again")["outcome"] == "paid"


def test_finish_sends_nothing_that_may_fund_a_channel(offices, monkeypatch):
    name = offices.signed(0, 30_000).txid[::-1].hex()
    offices.pocket(*LIST)
    monkeypatch.setattr("assent._client.payments.drafting.finish_checks.is_channel_wallet", lambda _: True)
    assert offices.pocket(*FINISH, name, fails=4)["error"]["code"] == "not-finishable"


def test_neither_command_displaces_an_own_payment(offices):
    name = offices.signed(0, 10_000).txid[::-1].hex()
    offices.pocket(*PAY, "--coins", str(offices.coins[0].outpoint))
    assert offices.pocket(*FINISH, name, fails=9)["error"]["code"] == "coin-unavailable"
    assert offices.pocket("cancel", name, fails=9)["error"]["code"] == "nothing-to-cancel"


def test_a_parent_is_finished_first_and_not_cancelled_by_surprise(offices):
    parent = offices.signed(0, 10_000)
    offices.coins.append(Coin(OutPoint(parent.txid, 1), 89_600, WalletPath(1, 1)))
    first, second = (tx.txid[::-1].hex() for tx in (parent, offices.signed(2, 20_000)))
    offices.pocket(*LIST)
    assert offices.pocket("cancel", first, fails=2)["error"]["code"] == "dependent-payment"
    assert offices.pocket(*FINISH, second, fails=9)["error"]["code"] == "coin-unavailable"
    assert [offices.pocket(*FINISH, name)["outcome"] for name in (first, second)] == ["paid"] * 2


def test_cancel_spends_its_coin_back_and_never_sends_it(offices):
    offices.signed(0, 30_000)
    pocket = offices.pocket
    [listed] = pocket(*LIST)["payments"]
    cancel = ("cancel", listed["id"], *NOW, "--fee")
    assert pocket(*cancel, "1sat/vB", fails=2)["error"]["code"] == "replacement-fee-too-low"
    pocket.fault = PeerError("no coordinator", code="coordinator-unreachable")
    pocket(*cancel, "9sat/vB", fails=pocket.fault.exit_code)
    pocket("history")
    assert not offices.chain.pool
    pocket.fault = None
    pocket(*cancel, "9sat/vB")
    [sent] = offices.chain.pool.values()
    assert (sent.spends, PAID in dict(sent.pays)) == ((offices.coins[0].outpoint,), False)
    offices.chain.confirm()
    assert [payment["status"] for payment in pocket(*LIST)["payments"]] == ["cancelled"]
    pocket(*FINISH, listed["id"], fails=4)


def test_a_listed_spend_shows_the_names_that_its_request_had(offices):
    offices.signed(0, 30_000, names=(ClaimedName(0, "acme"),))
    [listed] = offices.pocket(*LIST)["payments"]
    assert listed["note"] == "invoice 19 | names: acme"
