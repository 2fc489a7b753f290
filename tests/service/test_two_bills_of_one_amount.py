# tier: all
"""Two bills with their own keys have the same payee and amount. Paying the first does not pay the second."""

import pytest
from worlds.btcd import MINER
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission

from assent._client.payment_state.events.event_log import EventLog
from taproot import Network, address_to_script

PAY = ("pay", MINER, "30_000sat", "--fee", "9sat/vB", "--wait", "0s", "--key")
CANCEL = ("cancel", "bill-1", "--fee", "20sat/vB", "--wait", "0s")


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    made = QueuePocket(a_home(tmp_path, policy=POLICY), monkeypatch, capsys)
    made.earn(1_000_000, 1_000_000)
    made("balance")
    return made


def test_a_payment_is_pending_while_it_competes_with_its_cancellation(pocket):
    pocket(*PAY, "bill-1")
    assert pocket(*CANCEL)["outcome"] == pocket(*PAY, "bill-1", fails=4)["outcome"] == "pending"
    unstored = pocket("pay", MINER, "5btc", "--replaces", "bill-1", fails=9)
    assert pocket.info("bill-1").id[:12] in unstored["error"]["text"]
    pocket.node.confirm()
    assert pocket(*PAY, "bill-1", fails=4)["outcome"] == "not_paid"


def test_the_second_key_is_not_called_paid_because_the_first_was(pocket):
    first_id = pocket(*PAY, "bill-1")["payment"]["id"]
    [first] = pocket.node.pool.values()
    pocket(*CANCEL)
    pocket(*PAY, "bill-2")
    pocket.node.confirm(first)  # the cancellation came too late
    lost = pocket(*PAY, "bill-2", fails=9)
    assert (lost["error"]["code"], lost["outcome"]) == ("payment-conflict", "not_paid")
    assert lost["payment"]["reason"] == "conflict" and first_id[:12] in lost["payment"]["explanation"]

    assert pocket(*PAY, "again", "--replaces", "bill-2")["outcome"] == "paid"
    pocket.node.confirm()
    for key in ("bill-1", "bill-2"):
        assert pocket(*PAY, "third", "--replaces", key, fails=11)["outcome"] == "already_paid"
    payee = address_to_script(MINER, Network.REGTEST)
    assert sum(script == payee for _, block in pocket.node.made for tx in block for script, _ in tx.pays) == 2


def test_a_program_can_retry_the_second_bill(pocket):
    token = pocket.token()
    with pocket.serving():
        pocket.submit(submission(7, token, key="bill-1"))
        assert pocket.serve(30, lambda: pocket.node.pool)
        [first] = pocket.node.pool.values()
        pocket(*CANCEL)
        pocket.submit(submission(7, token, key="bill-2"))
        pocket.node.confirm(first)
        pocket.serve(30)
        pocket.mine(6)
        assert (pocket.payees(mined=True), pocket.info("bill-2").status) == ([7], "failed")
        assert pocket.codes(submission(7, token, key="bill-2-again", replaces="bill-2")) == ["new"]
        assert pocket.serve(30, lambda: pocket.node.pool)
        pocket.mine(1)
    assert pocket.payees(mined=True) == [7, 7]
    with pocket.program() as (wallet, _):
        told = [event.payment for event in EventLog(wallet.book).after(None, 100) if event.payment]
    assert {payment.reason for payment in told if payment.key == "bill-2"} - {None} == {"conflict"}
