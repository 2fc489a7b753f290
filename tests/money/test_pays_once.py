"""A payment is made once, whatever peers report, wherever a command is killed and whichever transaction is mined."""

from __future__ import annotations

import time
from itertools import count
from pathlib import Path

import pytest
from worlds.btcd import MINER
from worlds.homely import Home
from worlds.paper_money import Pocket, a_home

from assent._client.parsing.values import coin_of
from assent._client.payments.driving.waiting import Wait
from assent.cli.commands import run
from chain.source import ChainFault, NoEvidence, NotTaken, Tip
from cluster.errors import PeerError
from taproot import Network, WalletPath, address_to_script

PAID = address_to_script(MINER, Network.REGTEST)
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB")


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Home:
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home: Home, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Pocket:
    made = Pocket(home, monkeypatch, capsys)
    made.earn(100_000, 90_000, 80_000)
    return made


def paid(pocket: Pocket) -> list[int]:
    """Mine the mempool and return what the payee has received."""
    pocket.node.confirm()
    return [
        sats for _, seen in pocket.node.made for one in seen for script, sats in one.pays if script == PAID
    ]


@pytest.mark.parametrize("passes_on", [False, True])
def test_a_payment_without_evidence_stays_signed_and_is_paid_once(pocket: Pocket, passes_on: bool) -> None:
    pocket.without_evidence(*PAY, passes_on=passes_on)
    pocket.without_evidence("history")
    pocket(*PAY)
    assert "broadcast: " in pocket.said
    assert (paid(pocket), pocket.asked) == ([30_000], 1)


def test_a_payment_that_the_node_has_lost_is_not_said_to_wait_for_a_block(pocket: Pocket) -> None:
    pocket(*PAY)
    pocket.node.pool.clear()
    pocket.without_evidence(*PAY)
    pocket(*PAY)
    assert paid(pocket) == [30_000]


def test_a_fee_filter_far_above_the_blocks_is_not_paid_unasked(pocket: Pocket) -> None:
    pocket.node.paid, pocket.node.least_rate_kvb = 10.0, lambda: 400_000
    error = pocket("pay", MINER, "30_000sat", fails=9)["error"]
    assert error["code"] == "fee-below-relay-minimum"
    assert "400sat/vB or more; --fee" in error["text"]
    assert pocket.asked == 0


def test_a_node_that_refuses_and_passes_on(pocket: Pocket) -> None:
    pocket.node.lies = True
    pocket(*PAY, fails=9)
    pocket.node.lies = False
    pocket.node.confirm()
    assert pocket(*PAY)["state"] == "confirmed"
    assert paid(pocket) == [30_000]


def test_a_node_that_refuses_and_passes_on_later(pocket: Pocket) -> None:
    pocket.node.lies = True
    pocket(*PAY, fails=9)
    [first] = pocket.node.pool.values()
    pocket.node.pool.clear()
    pocket.node.lies = False
    pocket("pay", "--all", MINER, "--fee", "2sat/vB")  # also spends the first payment's UTXO
    assert pocket(*PAY, fails=9)["error"]["code"] == "earlier-attempt-pending"
    pocket.node.confirm(first)
    assert pocket(*PAY)["txid"] == first.txid[::-1].hex()
    assert paid(pocket).count(30_000) == 1


def test_mined_while_the_command_was_dead(pocket: Pocket, monkeypatch: pytest.MonkeyPatch) -> None:
    send = pocket.node.send

    def killed(raw: bytes) -> None:
        send(raw)
        raise KeyboardInterrupt

    monkeypatch.setattr(pocket.node, "send", killed)
    pocket(*PAY, fails=130)
    pocket.node.send = send
    pocket.node.confirm()
    assert pocket(*PAY)["state"] == "confirmed"
    assert paid(pocket) == [30_000]


def test_the_first_is_mined_and_not_its_bump(pocket: Pocket) -> None:
    pocket(*PAY)
    [first] = pocket.node.pool.values()
    pocket("bump", "--fee", "9sat/vB")
    pocket.node.confirm(first)
    told = pocket(*PAY)
    assert (told["state"], told["txid"]) == ("confirmed", first.txid[::-1].hex())
    assert paid(pocket) == [30_000]


def test_a_bump_under_a_clock_that_went_back(pocket: Pocket, monkeypatch: pytest.MonkeyPatch) -> None:
    pocket(*PAY)
    clock = time.time
    monkeypatch.setattr("cluster.io.walletdb.database.time.time", lambda: clock() - 3600)
    told = pocket("bump", "--fee", "9sat/vB")
    assert told["state"] == "waiting"
    assert pocket(*PAY)["txid"] == told["txid"]
    assert paid(pocket) == [30_000]


def test_paid_anew_after_a_cancel_that_no_miner_took(pocket: Pocket) -> None:
    pocket(*PAY)
    [first] = pocket.node.pool.values()
    pocket("cancel", "--fee", "9sat/vB")
    pocket(*PAY)
    pocket.node.confirm(first)
    assert paid(pocket) == [30_000]


def test_a_cancel_after_an_unfinished_bump_cancels(pocket: Pocket, monkeypatch: pytest.MonkeyPatch) -> None:
    pocket(*PAY)
    pocket.fault = PeerError("the coordinator cannot be reached")
    pocket("bump", "--fee", "9sat/vB", fails=7)
    pocket.fault = None
    pocket("cancel", "--fee", "12sat/vB")
    assert paid(pocket) == []


def test_a_cancel_that_was_signed_and_not_sent_goes_on(
    pocket: Pocket, monkeypatch: pytest.MonkeyPatch
) -> None:
    pocket(*PAY)
    send, pocket.node.send = pocket.node.send, _cut
    assert pocket("cancel", "--fee", "12sat/vB", fails=9)["error"]["code"] == "not-broadcast"
    pocket.node.send = send
    pocket("cancel", "--fee", "12sat/vB")
    assert paid(pocket) == []


def _cut(raw: bytes) -> None:
    raise ChainFault("paper: hung up")


def test_a_bump_undoes_no_other_payment(pocket: Pocket) -> None:
    first = pocket(
        "pay", "--coins", str(pocket("coins")["coins"][0]["coin"]), MINER, "30_000sat", "--fee", "2sat/vB"
    )
    change = next(one["coin"] for one in pocket("coins")["coins"] if not one["confirmations"])
    pocket("pay", "--coins", str(change), MINER, "11_000sat", "--fee", "2sat/vB")
    pocket("bump", str(first["txid"]), "--fee", "9sat/vB", fails=2)
    assert sorted(paid(pocket)) == [11_000, 30_000]


def test_a_bump_pays_no_less(pocket: Pocket) -> None:
    held = sum(one["sats"] for one in pocket("coins")["coins"])
    everything = ("pay", "--coins", ",".join(str(one["coin"]) for one in pocket("coins")["coins"]))
    pocket(*everything, MINER, f"{held - 600}sat", "--fee", "1sat/vB")
    pocket("bump", "--fee", "9sat/vB", fails=9)
    assert paid(pocket) == [held - 600]
    pocket.earn(70_000)
    pocket("pay", "--all", MINER, "--fee", "1sat/vB")
    pocket("bump", "--fee", "9sat/vB", "--from-amount")
    assert 68_000 < paid(pocket)[-1] < 70_000


def test_who_was_not_told_of_the_block_does_not_pay_again(
    pocket: Pocket, monkeypatch: pytest.MonkeyPatch
) -> None:
    pocket(*PAY)
    pocket.node.confirm()
    with monkeypatch.context() as patch:
        patch.setattr("assent.cli.common.output.Output.give", _hung_up)
        pocket(*PAY, fails=130)
    assert pocket(*PAY)["state"] == "confirmed"
    assert paid(pocket) == [30_000]
    pocket(*PAY, "--again")
    assert paid(pocket) == [30_000, 30_000]


def _hung_up(*what: object) -> None:
    raise KeyboardInterrupt


def test_once_more_is_once_more(pocket: Pocket) -> None:
    pocket(*PAY)
    pocket.fault = PeerError("the coordinator cannot be reached")
    pocket(*PAY, "--again", fails=7)
    pocket.fault = None
    pocket(*PAY, "--again")
    assert paid(pocket) == [30_000, 30_000]


def test_another_client_took_the_coins_of_what_was_asked_for(pocket: Pocket) -> None:
    pocket.fault = PeerError("the coordinator cannot be reached")
    pocket("pay", "--all", MINER, "--fee", "2sat/vB", fails=7)
    pocket.fault = None
    coins = [coin_of(str(one["coin"]), "") for one in pocket("coins")["coins"]]
    pocket.node.confirm(pocket.node.tx(coins, [(pocket.own(7), 200_000)]))
    pocket("pay", "--all", MINER, "--fee", "2sat/vB")
    assert 199_000 < sum(paid(pocket)) < 200_000


def test_coins_are_promised_for_a_day(pocket: Pocket, monkeypatch: pytest.MonkeyPatch) -> None:
    pocket.fault = PeerError("the coordinator cannot be reached")
    pocket("pay", "--all", MINER, "--fee", "2sat/vB", fails=7)
    pocket.fault = None
    assert pocket(*PAY, fails=9)["error"]["code"] == "insufficient-funds"
    clock = time.time
    monkeypatch.setattr("time.time", lambda: clock() + 25 * 3600)
    pocket(*PAY)
    assert paid(pocket) == [30_000]


def test_what_the_network_forgot_is_sent_again(pocket: Pocket) -> None:
    pocket(*PAY)
    pocket.node.pool.clear()
    pocket(*PAY)
    assert paid(pocket) == [30_000]


def test_nothing_hangs_on_what_was_not_sent(pocket: Pocket) -> None:
    send, pocket.node.send = pocket.node.send, _cut
    pocket("pay", "--all", pocket.wallet.public.address(WalletPath(0, 9)), "--fee", "2sat/vB", fails=9)
    pocket.node.send = send
    pocket(*PAY)
    assert len(pocket.node.pool) == 2, "the parent is broadcast first"
    assert paid(pocket) == [30_000]


def test_nobody_is_asked_for_what_cannot_be_sent(pocket: Pocket) -> None:
    pocket.node.away = True
    assert pocket(*PAY, fails=9)["error"]["code"] == "backend-unreachable"
    assert pocket.asked == 0


def test_a_fee_that_eats_the_payment_is_no_bug(pocket: Pocket) -> None:
    pocket(*PAY)
    assert pocket("cancel", "--fee", "4000sat/vB", fails=9)["error"]["code"] == "insufficient-funds"
    assert pocket("bump", "--fee", "4000sat/vB", fails=9)["error"]["code"] == "insufficient-funds"


def test_a_wallet_file_that_was_lost(pocket: Pocket) -> None:
    coins = [str(one["coin"]) for one in pocket("coins")["coins"]]
    pocket(*PAY, "--coins", coins[0])
    [first] = pocket.node.pool.values()
    pocket.node.pool.clear()
    for known in Path("client/regtest").glob("coins-*"):
        known.unlink()
    pocket("balance")
    assert pocket(*PAY, "--coins", coins[1])["txid"] == first.txid[::-1].hex()
    pocket("pay", MINER, "30_000sat", "--fee", "5sat/vB")
    pocket.node.confirm(first)
    assert pocket(*PAY)["txid"] == first.txid[::-1].hex()
    assert paid(pocket) == [30_000]


def test_other_commands_work_while_the_chain_is_read(pocket: Pocket, monkeypatch: pytest.MonkeyPatch) -> None:
    follow, codes = pocket.node.follow, list[int]()

    def long() -> Tip:
        if not codes:
            codes.append(run(["receive", "--datadir", "client"]))
            pocket.capsys.readouterr()
        return follow()

    monkeypatch.setattr(pocket.node, "follow", long)
    pocket(*PAY)
    assert codes == [0]


def test_the_change_of_a_payment_that_was_mined_without_evidence_can_be_spent(pocket: Pocket) -> None:
    pocket.without_evidence("pay", MINER, "200_000sat", "--fee", "2sat/vB", passes_on=True)
    pocket.node.confirm()
    pocket(*PAY)
    assert paid(pocket) == [200_000, 30_000]


@pytest.mark.parametrize("command", ["bump", "cancel"])
def test_a_replacement_that_was_dropped_in_silence_is_resent_or_raised(pocket: Pocket, command: str) -> None:
    pocket(*PAY)
    pocket.without_evidence(command, "--fee", "5sat/vB")
    pocket.without_evidence(command, "--fee", "5sat/vB")
    assert pocket.asked == 2
    assert pocket(command, "--fee", "50sat/vB")["fee_sats"] > 4_000
    assert paid(pocket) == ([30_000] if command == "bump" else [])


@pytest.mark.parametrize("first_try", [NoEvidence, KeyboardInterrupt, ChainFault])
def test_a_rejection_ends_only_a_payment_that_no_backend_had_before(pocket: Pocket, first_try: type) -> None:
    def fail(fault: BaseException) -> None:
        def send(raw: bytes) -> None:
            raise fault

        pocket.node.send = send

    fail(first_try("paper"))
    pocket(*PAY, fails=130 if first_try is KeyboardInterrupt else 9)
    fail(NotTaken("the network refuses the transaction: scriptpubkey"))
    pocket(*PAY, fails=9)
    assert ("has paid nothing" in pocket.said) == (first_try is ChainFault)
    assert bool(pocket("history")["unfinished"]) == (first_try is not ChainFault)


def test_the_change_of_a_block_reward_that_left_the_chain_is_not_spent(pocket: Pocket) -> None:
    """This happens after switching from one regtest chain to another."""
    pocket.node.undo(1)
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(0), 100_000)], minted=True))
    for _ in range(100):
        pocket.node.confirm()
    pocket(*PAY)
    pocket.node.confirm()
    assert pocket("balance")["ready_sats"] > 0
    pocket.node.undo(102)
    pocket.node.confirm()
    assert pocket("balance")["ready_sats"] == 0


def test_a_backend_that_dies_during_the_wait_is_reported(pocket: Pocket, monkeypatch) -> None:
    await_block, looks = Wait._await_block, count(1)

    def away_for_three_looks(wait: Wait) -> None:
        pocket.node.away = next(looks) <= 3
        if not pocket.node.away:
            pocket.node.confirm()
        await_block(wait)

    monkeypatch.setattr(Wait, "_await_block", away_for_three_looks)
    pocket(*PAY, "--wait", "5m")
    assert pocket.said.count("lost the chain backend") == 1
