# tier: all
"""The policies freeze one coin, as `configs/enterprise/base.yaml` does. One refusal must not spoil later payments."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission

from assent._client.payment_state.refused_coins import (
    COIN_FROZEN,
    may_be_about_coins,
    refusal_codes,
    with_refusal,
)
from assent._client.payment_state.rules.model import Attempt
from assent._client.signing.errors import _counted_codes
from cluster.errors import Refused
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.states import StatusState
from cluster.protocol.records.client.payments import StopReason, StopRecord

RESERVE = 100_000_000
FROZEN = "coins: {frozen: [own/0/0]}\n"
NOW = ("--fee", "2sat/vB", "--wait", "0s")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def made(*amounts, rule=FROZEN):
        pocket = QueuePocket(a_home(tmp_path, policy=POLICY + rule), monkeypatch, capsys)
        pocket.earn(RESERVE, *amounts)
        pocket("balance")
        return pocket

    return made


@pytest.mark.parametrize(
    "rule", [FROZEN, "deny: [{name: reserve, when: {coins_any: own/0/0}}]\n"], ids=["frozen", "deny"]
)
def test_payments_that_need_no_refused_coin_are_paid(make, rule):
    pocket = make(*[12_000] * 5, rule=rule)  # each fits one payment exactly
    token = pocket.token()
    with pocket.serving():
        pocket.submit(submission(9, token, sats=5_000_000))
        assert pocket.serve(30, lambda: pocket.statuses(9) == ["failed"])
        for number in range(1, 6):
            pocket.submit(submission(number, token, sats=10_000, rate=20_000))
            pocket.serve(10)
            pocket.mine()
    assert pocket.statuses(1, 2, 3, 4, 5) == ["confirmed"] * 5


def test_the_service_finds_the_coin_and_waits_for_change_rather_than_take_it(make):
    pocket = make(500_000)
    token = pocket.token()
    with pocket.serving():
        pocket.submit(submission(9, token, sats=RESERVE + 100_000))
        assert pocket.serve(30, lambda: pocket.statuses(9) == ["failed"])
        pocket.submit(*(submission(number, token) for number in (1, 2, 3)))
        assert pocket.serve(60, lambda: pocket.payees() == [1, 2, 3])
        pocket.mine(7)
    assert pocket.info(9).final
    assert pocket("balance")["frozen_sats"] == RESERVE


@pytest.mark.parametrize("loses_database", [False, True])
def test_a_sweep_and_the_balance_leave_out_the_coin_until_it_is_thawed(make, loses_database):
    pocket = make(300_000, 200_000, 100_000)
    assert pocket("pay", "--all", MINER, *NOW, fails=4)["error"]["code"] == "refused-by-nodes"
    for file in list(Path("client/regtest").glob("coins-*")) if loses_database else ():
        file.unlink()
    pocket("pay", "--all", MINER, *NOW)
    [reserve], balance = pocket("coins")["coins"], pocket("balance")
    assert (reserve["frozen"], balance["available_sats"], balance["frozen_sats"]) == (True, 0, RESERVE)
    pocket("label", reserve["coin"], "--thaw")
    assert pocket("balance")["available_sats"] == RESERVE


def test_another_bill_of_the_same_amount_is_paid_but_a_retry_still_conflicts(make):
    pocket = make()
    pay = ("pay", MINER, "10_000sat", *NOW)
    pocket(*pay, "--key", "bill-1", fails=4)
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(1), 500_000)]))
    assert pocket(*pay, fails=4)["error"]["code"] == "refused-by-nodes"
    assert pocket(*pay, "--key", "bill-2")["outcome"] == "paid"


def test_the_coin_is_spent_once_the_policies_allow_it(make):
    pocket = make(20_000)
    pocket("pay", MINER, "5_000_000sat", *NOW, fails=4)
    for name in pocket.world.node_names:
        pocket.world.adopt(name, POLICY)
    assert pocket("pay", MINER, "6_000_000sat", *NOW)["outcome"] == "paid"


@pytest.mark.parametrize("state", [StatusState.REJECTED, StatusState.REFUSED])
def test_one_party_cannot_freeze_a_coin_by_repeating_the_code(state):
    codes = (COIN_FROZEN,) * 3
    liar = SimpleNamespace(verdict=SimpleNamespace(codes=codes), refuses=True)
    view = SimpleNamespace(state=state, codes=codes, nodes={b"liar": liar})
    assert _counted_codes(view) == {COIN_FROZEN: 1}


def stopped(detail, refusal=None):
    stop = StopRecord(0, bytes(16), bytes(32), StopReason.REFUSED, detail)
    stop = stop if refusal is None else with_refusal(stop, refusal)
    return Attempt(None, stop=decode(encode(stop), StopRecord))


def test_the_stops_of_release_14_are_understood():
    by_nodes = stopped(f"refused by a ({COIN_FROZEN}, {COIN_FROZEN}), b (policy-deny, {COIN_FROZEN})")
    assert refusal_codes(by_nodes) == {COIN_FROZEN: 2, "policy-deny": 1}
    by_coordinator = stopped("the coordinator rejected the request (foreign-input)")
    assert (refusal_codes(by_coordinator), may_be_about_coins(by_coordinator)) == ({}, True)


def test_a_text_that_looks_like_a_refusal_is_none():
    text = f"refused by a ({COIN_FROZEN})"
    assert not may_be_about_coins(stopped(text, Refused(text)))


def test_a_node_cannot_crowd_out_the_code_of_a_frozen_coin():
    refusal = Refused("in other words", code="refused-by-nodes")
    refusal.facts["codes"] = {f"{number:064}": 3 for number in range(30)} | {COIN_FROZEN: 2}
    assert refusal_codes(stopped("", refusal))[COIN_FROZEN] == 2


def test_the_coin_is_found_whatever_the_refusal_says(make, monkeypatch):
    def reworded(text, code):
        return Refused("in other words", code=code)

    monkeypatch.setattr("assent._client.signing.errors.Refused", reworded)
    pocket = make(500_000)
    assert pocket("pay", MINER, "5_000_000sat", *NOW, fails=4)["error"]["text"].startswith("in other words")
    assert pocket("balance")["available_sats"] == 500_000


def test_a_coordinator_that_claims_a_frozen_coin_cannot_lift_the_conflict_rule(make, monkeypatch):
    def refuse(*_):
        error = Refused("the coordinator rejected the request", code="request-rejected")
        error.facts["codes"] = {"policy-coin-frozen": 1}
        raise error

    pocket, pay = make(rule=""), ("pay", MINER, "10_000sat", *NOW)
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.payments.driving.signer.Signer.request", refuse)
        pocket(*pay, "--key", "first", fails=4)
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(1), 500_000)]))
    pocket(*pay, "--key", "second")
    assert RESERVE not in [coin["sats"] for coin in pocket("coins")["coins"]]


def test_a_payment_that_needs_the_coin_is_not_queued_and_spoils_no_batch(make):
    pocket = make(500_000)
    token = pocket.token()
    pocket("pay", MINER, "5_000_000sat", *NOW, fails=4)
    large, _ = pocket.submit(submission(9, token, sats=600_000, batch=True), submission(1, token, batch=True))
    assert large.code == "insufficient-funds"
    [reserve] = (coin["coin"] for coin in pocket("coins")["coins"] if coin["frozen"])
    pocket("label", reserve, "--thaw")
    assert pocket.submit(submission(9, token, sats=600_000))[0].is_new


def test_a_payment_whose_retry_would_need_the_coin_names_the_way_out(make):
    pocket, pay = make(), ("pay", MINER, "10_000sat", *NOW)
    pocket(*pay, fails=4)
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(1), 500_000)]))
    assert "--again" in pocket(*pay, fails=4)["error"]["text"]
    assert pocket(*pay, "--again")["outcome"] == "paid"
