"""`assent pay` avoids another client's coins and payments, and no other client can keep the owner from paying."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import Home
from worlds.paper_money import Pocket, a_home
from worlds.world import World

from assent._client.session import ClientSession
from assent._client.signing.verdicts import Verdicts
from chain.source import ChainTx
from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.service.payment_results import NodeVerdict
from cluster.protocol.requests.service.wallet_payloads import DraftTransfer, Payee
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

PAID = address_to_script(MINER, Network.REGTEST)
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB", "--wait", "0s")


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Home:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(World, "clients", ("client", "laptop"))
        home = a_home(tmp_path_factory.mktemp("home"))
    home.world.seats["laptop"].disk += home.world.seats["client"].disk
    home.world.restart("laptop")
    return home


class Pair:
    """Our client's commands, and a second client that makes its requests directly."""

    def __init__(self, pocket: Pocket) -> None:
        self.pocket, self.world, self.views = pocket, pocket.home.world, list[SigningView]()
        self.coins = []
        for index, sats in enumerate((100_000, 90_000)):
            deposit = pocket.node.tx([], [(pocket.own(index), sats)])
            pocket.node.confirm(deposit)
            self.coins.append(Coin(OutPoint(deposit.txid, 0), sats, WalletPath(0, index)))

    @contextmanager
    def line(self) -> Iterator[SimpleNamespace]:
        def wait(until: Callable[[], bool], timeout_s: float) -> bool:
            return self.world.run(until, ms=int(timeout_s * 1000))

        world = self.world
        yield SimpleNamespace(
            client=world.client,
            send=lambda step: world.perform("client", step),
            wait=wait,
            may_answer=lambda key: True,
        )

    def laptop_requests(self, coins: list[Coin], sats: int, *, signed: bool = False) -> ChainTx | None:
        world, wallet, laptop = self.world, self.pocket.wallet, self.world.seats["laptop"].machine
        psbt = build_psbt(
            wallet.public, coins=coins, payments=[Payment(PAID, sats)], fee_sats=400, change=WalletPath(1, 1)
        )
        request_id, step = laptop.request(wallet, psbt, "", world.now, world.entropy())
        held = Kind.PROPOSE if not signed else None
        world.hook = lambda e: [] if e.kind is held and request_id in e.letter else [e]
        world.perform("laptop", step)
        world.run(ms=300)
        self.views.append(view := laptop.signing[request_id])
        return ChainTx.read(view.final.tx) if signed else None

    def laptop_withdraws(self) -> None:
        world, ids = self.world, [view.subject.request_id for view in self.views]
        laptop = world.seats["laptop"].machine
        world.perform(
            "laptop", laptop.close_requests(self.pocket.wallet.wallet_id, ids, world.now, world.entropy())
        )
        world.run(ms=300)

    def spent(self) -> set[OutPoint]:
        return {point for tx in self.pocket.node.pool.values() for point in tx.spends}


@pytest.fixture
def pair(home: Home, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Pair]:
    made = Pair(Pocket(home, monkeypatch, capsys))
    monkeypatch.setattr(ClientSession, "line", lambda _: made.line())
    for clock in ("assent._client.requests.activity.system_clock", "assent._client.signing.closing.now"):
        monkeypatch.setattr(clock, lambda: home.world.now)
    yield made
    made.laptop_withdraws()


@pytest.mark.parametrize("taken", [0, 1])
def test_a_payment_avoids_the_coin_of_another_client(pair: Pair, taken: int) -> None:
    pair.laptop_requests([pair.coins[taken]], 10_000, signed=bool(taken))
    assert pair.pocket(*PAY, "--dry-run")["coins"] == [str(pair.coins[1 - taken].outpoint)]
    assert pair.pocket(*PAY)["outcome"] == "paid"
    assert pair.spent() == {pair.coins[1 - taken].outpoint}


@pytest.mark.parametrize(
    ("signed", "exit_code", "code"),
    [(False, 5, "requested-at-other-client"), (True, 9, "signed-at-other-client")],
)
def test_an_equal_payment_of_another_client_is_pending(
    pair: Pair, signed: bool, exit_code: int, code: str
) -> None:
    pair.laptop_requests(pair.coins[:1], 30_000, signed=signed)
    for more in ((), ("--coins", str(pair.coins[1].outpoint))):
        result = pair.pocket(*PAY, *more, fails=exit_code)
        assert (result["error"]["code"], result["outcome"], result["payment"]) == (code, "pending", None)
        assert (result["other_client"]["client"], result["other_client"]["signed"]) == ("laptop", signed)
        assert ("`assent refuse " in result["error"]["text"]) is not signed
    assert pair.pocket.asked == 0


@pytest.mark.parametrize("more", [("--again",), ("--key", "rent"), ("--coins",)])
def test_the_owner_can_pay_in_spite_of_an_equal_payment(pair: Pair, more: tuple[str, ...]) -> None:
    pair.laptop_requests(pair.coins[:1], 30_000)
    coin = (str(pair.coins[0].outpoint),) if more == ("--coins",) else ()
    assert pair.pocket(*PAY, *more, *coin)["outcome"] == "paid"


def test_a_client_that_requests_every_coin_locks_none(pair: Pair) -> None:
    pair.laptop_requests(pair.coins, 150_000)
    error = pair.pocket(*PAY, fails=9)["error"]
    assert error["code"] == "insufficient-funds"
    assert "laptop" in error["text"]
    pair.pocket(*PAY, "--coins", str(pair.coins[0].outpoint))
    pair.pocket("bump", "--fee", "5sat/vB", "--wait", "0s")
    pair.pocket("cancel", "--fee", "9sat/vB", "--wait", "0s")


def test_a_withdrawn_or_ruled_out_payment_counts_for_nothing(pair: Pair) -> None:
    pair.laptop_requests(pair.coins[1:], 30_000)
    pair.laptop_withdraws()
    parent = pair.laptop_requests(pair.coins[:1], 10_000, signed=True)
    pair.laptop_requests([Coin(OutPoint(parent.txid, 1), 89_600, WalletPath(1, 1))], 30_000, signed=True)
    pair.pocket(*PAY, fails=9)
    pair.pocket.node.confirm(pair.laptop_requests(pair.coins[:1], 20_000, signed=True))
    assert pair.pocket(*PAY)["outcome"] == "paid"


@pytest.mark.parametrize(
    ("mined_sats", "exit_code", "outcome"), [(30_000, 0, "already_paid"), (1_000, 9, "not_paid")]
)
def test_a_waiting_command_follows_the_other_payment_and_never_pays(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, mined_sats: int, exit_code: int, outcome: str
) -> None:
    equal = pair.laptop_requests(pair.coins[:1], 30_000, signed=True)
    mined = equal if mined_sats == 30_000 else pair.laptop_requests(pair.coins[:1], mined_sats, signed=True)
    clock = SimpleNamespace(monotonic=time.monotonic, sleep=lambda _: pair.pocket.node.confirm(mined))
    monkeypatch.setattr("assent._client.payments.commands.command.time", clock)
    result = pair.pocket(*PAY[:-1], "1m", fails=exit_code)
    assert (result["outcome"], pair.pocket.asked) == (outcome, 0)


def test_a_phones_payment_follows_the_same_rules(pair: Pair) -> None:
    pair.laptop_requests(pair.coins[:1], 30_000)
    for sats, code in ((30_000, "requested-at-other-client"), (95_000, "insufficient-funds")):
        with pytest.raises(ClusterError, check=lambda error, code=code: error.code == code):
            Counter(pair.pocket)(DraftTransfer((Payee(MINER, sats),), rate_kvb=2_000))


def test_without_the_list_it_warns_and_pays(pair: Pair) -> None:
    pair.world.hook = lambda envelope: [] if envelope.kind is Kind.ACTIVITY else [envelope]
    assert pair.pocket(*PAY)["outcome"] == "paid"
    assert pair.pocket.said.count("cannot see the other clients' payments") == 1


def test_a_payments_approvals_name_the_approvers(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    node = NodeVerdict("node0", "online", "approve", ())
    approver = NodeVerdict("ann", "", "approve", (), approver=True)
    monkeypatch.setattr(Verdicts, "answers", lambda _: (node, approver))
    result = pair.pocket(*PAY)
    assert [said["node"] for said in result["verdicts"]] == ["node0"]
    assert [(said["node"], said.get("approver")) for said in result["payment"]["approvals"]] == [
        ("node0", None),
        ("ann", True),
    ]
