"""No draft spends the coins that the nodes keep for forced closes, and the balance does not offer them."""

from pathlib import Path

import pytest
from msgspec.structs import replace
from service.test_rounds import drafted
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.nested import number, scalar
from worlds.paper_host import PaperHost
from worlds.paper_money import Pocket, a_home
from worlds.paper_queue import QueuePocket, script_of, submission

from assent._client.rescue.coins import Group, RescueCoins
from assent.cli.money.intents import intending_of
from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from lightning.values import MAX_HTLCS
from lightning.views import ChannelView
from policy.judging.lightning.exit_coins import exit_violations
from taproot import Network, script_to_address

RESERVE_SATS, EARNED_SATS = 170_218, 967_557
FEE = ("--fee", "2sat/vB")


class ProgramPocket(Pocket):
    """Takes a program's payments, but has no service, which a `PaperHost` cannot stand beside."""

    program, submit, codes = QueuePocket.program, QueuePocket.submit, QueuePocket.codes

    def __init__(self, home, *fixtures):
        super().__init__(home, *fixtures)
        self.datadir = DataDir(Path("client"), "regtest")
        self.world = home.world


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def with_channel(*amounts):
        """Return the host of a wallet with one open channel, whose funding left the first of these coins."""
        pocket = ProgramPocket(a_home(tmp_path, coordinators=("coord", "spare")), monkeypatch, capsys)
        pocket.earn(1_000_308 + amounts[0])
        host = PaperHost(pocket, monkeypatch)
        host("open", f"{scalar(number()).point().to_bytes().hex()}@peer.invalid:9735", "1000000sat", *FEE)
        host.confirm()
        pocket.earn(*amounts[1:])
        host("list")
        return host

    return with_channel


def nodes_allow(pocket):
    """Ask the nodes' rule about the confirmed coins that the mempool leaves."""
    left = [coin["sats"] for coin in pocket("coins")["coins"] if coin["confirmations"]]
    return not list(exit_violations(None, [MAX_HTLCS], left, MAX_HTLCS))


@pytest.mark.parametrize("amount", ["100000sat", "900000sat", "--all"])
def test_the_earnings_pay_and_the_reserve_stays(make, amount):
    pocket = make(RESERVE_SATS, EARNED_SATS).pocket
    balance = pocket("balance")
    assert (balance["available_sats"], balance["reserved_sats"]) == (EARNED_SATS, RESERVE_SATS)
    assert balance["channel_reserve_sats"] == RESERVE_SATS
    pocket("pay", MINER, amount, *FEE)
    assert nodes_allow(pocket)


def test_nothing_that_needs_the_reserve_is_drafted_or_queued(make):
    pocket = make(RESERVE_SATS, EARNED_SATS).pocket
    assert pocket("pay", MINER, "1000000sat", *FEE, fails=9)["error"]["code"] == "insufficient-funds"
    assert pocket("consolidate", *FEE, fails=2)["error"]["code"] == "nothing-to-consolidate"
    assert pocket.codes(submission(1, sats=1_000_000)) == ["insufficient-funds"]
    pocket("pay", MINER, f"{EARNED_SATS - 300}sat", *FEE)
    assert pocket("bump", "--fee", "9sat/vB", fails=9)["error"]["code"] == "insufficient-funds"


def test_the_reserve_is_the_least_that_three_coins_can_cover(make):
    pocket = make(900_000, 100_000, 50_000, 20_218, 20_000, 60_000).pocket
    assert pocket("balance")["channel_reserve_sats"] == RESERVE_SATS
    pocket("pay", MINER, "--all", *FEE)
    assert nodes_allow(pocket)


def test_a_frozen_coin_serves_as_the_reserve(make):
    pocket = make(RESERVE_SATS, EARNED_SATS).pocket
    pocket("label", coin_of(pocket, EARNED_SATS), "--freeze")
    assert pocket("balance")["available_sats"] == RESERVE_SATS


def test_the_reserve_follows_the_members_rate_and_ends_with_the_channel(make):
    host = make(RESERVE_SATS, EARNED_SATS)
    host.lie = lambda status: replace(status, exit_rate=50_000)
    host("list")
    balance = host.pocket("balance")
    assert balance["channel_reserve_sats"] == EARNED_SATS
    view = ChannelView(host.log.proposal.channel, funding_height=1, closing_height=balance["height"])
    host.change(view=view)
    host("list")
    assert host.pocket("balance")["channel_reserve_sats"] == EARNED_SATS
    for _ in range(5):
        host.pocket.node.confirm()
    assert host.pocket("balance")["available_sats"] == RESERVE_SATS + EARNED_SATS


def coin_of(pocket, sats):
    [coin] = (coin["coin"] for coin in pocket("coins")["coins"] if coin["sats"] == sats)
    return coin


def withdraw_a_spend_of_the_reserve(pocket):
    pocket.fault = Waiting("for an owner")
    words = ("--coins", coin_of(pocket, RESERVE_SATS), "--key", "first")
    pocket("pay", MINER, "50000sat", *FEE, *words, fails=Waiting.exit_code)
    pocket("cancel")
    pocket.fault = None


def test_a_retry_takes_its_coin_from_the_reserve_once_another_can_stay(make):
    pocket = make(RESERVE_SATS, 100_000).pocket
    withdraw_a_spend_of_the_reserve(pocket)
    retry, coin = ("pay", MINER, "50000sat", *FEE), coin_of(pocket, RESERVE_SATS)
    assert pocket(*retry, fails=9)["error"]["code"] == "earlier-attempt-pending"
    pocket.earn(EARNED_SATS)
    assert pocket("balance")["channel_reserve_sats"] == RESERVE_SATS
    pocket(*retry)
    assert [str(point) for tx in pocket.node.pool.values() for point in tx.spends] == [coin]
    assert nodes_allow(pocket)


def test_a_round_with_such_a_retry_leaves_the_other_reserve(make):
    pocket = make(RESERVE_SATS, 200_000, EARNED_SATS).pocket
    withdraw_a_spend_of_the_reserve(pocket)
    assert drafted(pocket, submission(1, replaces="first"), submission(2)) == [[RESERVE_SATS], [EARNED_SATS]]


@pytest.mark.parametrize("is_queued", [False, True])
def test_the_coin_of_an_intent_is_not_the_reserve_if_another_can_stay(make, is_queued):
    pocket, payee = make(RESERVE_SATS, EARNED_SATS).pocket, script_to_address(script_of(1), Network.REGTEST)
    terms = ("--coin", coin_of(pocket, RESERVE_SATS), "--max-fee", "5000sat")
    pocket("intent", "make", payee, "10000sat", *terms, "--out", "rent.intent", *PASS)
    assert pocket("balance")["available_sats"] == EARNED_SATS
    if is_queued:
        intent = intending_of(Path("rent.intent"), signs=False)
        assert drafted(pocket, submission(1, intent=intent)) == [[RESERVE_SATS]]
    else:
        pocket("pay", payee, "10000sat", *FEE, "--intent", "rent.intent")
        assert nodes_allow(pocket)


def test_a_rescue_asks_for_the_reserve_last_and_apart(make):
    with make(RESERVE_SATS, EARNED_SATS).pocket.program() as (wallet, _):
        wallet.sync()
        coins = RescueCoins(wallet, replaces_payments=False)
        groups = {held.coin.amount_sats: coins.groups[point] for point, held in coins.utxos.items()}
    assert groups == {EARNED_SATS: Group.FREE, RESERVE_SATS: Group.REFUSED}
