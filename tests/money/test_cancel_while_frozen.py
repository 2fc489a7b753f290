"""`assent cancel` outbids a payment while every node is frozen."""

import re

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import a_home
from worlds.paper_queue import QueuePocket
from worlds.two_offices import PAID, Offices

from assent.cli.commands import run
from cluster.signer.node.owner_commands import Freeze

NOW = ("--wait", "0s")


def freeze(pocket):
    pocket.world.answer("node0", Freeze(pocket.wallet.wallet_id, 72 * 3_600_000))
    pocket.world.run(ms=5_000)


def approve(pocket):
    [request_id] = pocket.questions()
    pocket.answer(request_id)


def only_tx(pocket):
    [tx] = pocket.node.pool.values()
    return tx


@pytest.fixture
def robbed(tmp_path, monkeypatch, capsys):
    pocket = QueuePocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(50_000_000)
    pocket("pay", MINER, "30_000sat", "--fee", "2sat/vB", "--key", "theft", *NOW)
    freeze(pocket)
    return pocket


def test_a_cancellation_and_its_bump_wait_for_the_owners(robbed):
    for command, rate in (("cancel", "5sat/vB"), ("bump", "9sat/vB")):
        before = only_tx(robbed)
        robbed(command, "theft", "--fee", rate, *NOW, fails=5)
        assert only_tx(robbed) == before
        approve(robbed)
        robbed(command, "theft", "--fee", rate, *NOW)
        after = only_tx(robbed)
        assert (after.txid != before.txid, after.spends, PAID in dict(after.pays)) == (
            True,
            before.spends,
            False,
        )
    robbed.node.confirm()
    assert robbed("payments", "theft")["payment"]["status"] == "cancelled"


def test_the_service_sends_a_cancellation_once_it_is_approved(robbed):
    robbed("cancel", "theft", "--fee", "5sat/vB", *NOW, fails=5)
    with robbed.serving():
        robbed.serve(3)
        approve(robbed)
        assert robbed.serve(30, lambda: PAID not in dict(only_tx(robbed).pays))


def test_the_payment_itself_cannot_be_bumped(robbed):
    robbed("bump", "theft", "--fee", "5sat/vB", *NOW, fails=4)
    assert not robbed.questions()


def test_the_payment_of_a_stolen_client_is_cancelled_from_another(tmp_path, monkeypatch, capsys):
    offices = Offices(tmp_path, monkeypatch, capsys, pocket=QueuePocket)
    pocket, theft = offices.pocket, offices.signed(0, 30_000)
    offices.chain.pool[theft.txid] = theft
    freeze(pocket)
    pocket("payments", "--ask-coordinators", *PASS)
    cancel = ("cancel", theft.txid[::-1].hex(), "--fee", "9sat/vB", *NOW)
    pocket(*cancel, fails=5)
    approve(pocket)
    pocket(*cancel)
    assert PAID not in dict(only_tx(pocket).pays)


def shown(pocket, *words):
    pocket.capsys.readouterr()
    assert run(["payments", *words, "--datadir", "client"]) == 0
    return pocket.capsys.readouterr()


@pytest.mark.parametrize("words", [(), ("theft",)])
def test_the_terminal_says_which_transaction_waits_and_for_whom(robbed, words):
    assert "not signed yet" not in shown(robbed, *words).out
    for command, rate, change in (("cancel", 5, "its cancellation"), ("bump", 9, "only a higher fee")):
        robbed(command, "theft", "--fee", f"{rate}sat/vB", *NOW, fails=5)
        assert re.search(f"{change} is not signed yet: .*node0", shown(robbed, *words).out)
        approve(robbed)
        robbed(command, "theft", "--fee", f"{rate}sat/vB", *NOW)
        assert "not signed yet" not in shown(robbed, *words).out


def test_without_the_service_a_waiting_request_may_be_out_of_date(robbed):
    assert "service is not running" not in shown(robbed).err
    robbed("cancel", "theft", "--fee", "5sat/vB", *NOW, fails=5)
    assert "service is not running" in shown(robbed).err
