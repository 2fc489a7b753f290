"""A payment that only waits for approval cannot keep the coins from moving, and `--all` names what it leaves."""

import pytest
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home
from worlds.spends import RESCUE

from assent.cli.commands import run
from cluster.errors import Waiting
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee
from taproot import Network, script_to_address

AWAY = ("pay", "--all", script_to_address(RESCUE, Network.REGTEST), "--fee", "2sat/vB")
REST = ("--wait", "1s", "--datadir", "client", *PASS)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


def moved(pocket):
    return sum(sats for one in pocket.node.pool.values() for script, sats in one.pays if script == RESCUE)


def test_one_stolen_phone_does_not_keep_the_coins_from_moving(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(60_000_000, 40_000_000)
    thief = Counter(pocket)
    thief(ConfirmDraft(thief(DraftTransfer((Payee(MINER, 99_000_000),))).token))  # no other node approves
    coins = ",".join(one["coin"] for one in pocket("coins")["coins"])
    for words in (("cancel",), AWAY, (*AWAY, "--coins", coins)):
        run([*words, *REST])
    assert moved(pocket) > 99_000_000, capsys.readouterr().err


def test_all_is_all_or_says_what_stays(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(99_000_000, 20_000)
    large = max(pocket("coins")["coins"], key=lambda one: one["sats"])["coin"]
    pocket.fault = Waiting("waiting for phone")
    pocket("pay", MINER, "500_000sat", "--fee", "2sat/vB", "--coins", large, fails=5)
    pocket.fault = None
    code = run([*AWAY, *REST])
    said = "".join(capsys.readouterr())
    assert code != 0 or moved(pocket) > 99_000_000 or "99_000_000" in said, said
