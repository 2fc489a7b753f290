"""Payments keep their amounts, results and exit codes when commands, rescans and failures come in rare orders."""

from contextlib import contextmanager
from pathlib import Path

import pytest
from money.test_invoices import SWAPS, fresh, later
from money.test_outcomes import NOW, OTHER, PAY, PAYEE, mine, shown, waiting
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home
from worlds.provider import Provider

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.syncing.state import KnownWallet, synced_wallet
from assent.cli.commands import run
from chain.source import ChainFault
from cluster.errors import Refused, Waiting
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.records.client.payments import PaymentKind

SWEEP = ("pay", MINER, "--all", "--fee", "2sat/vB", *NOW)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(1_000_000)
    return made


@pytest.fixture
def wallet(pocket):
    with second_process() as synced:
        yield synced


@contextmanager
def second_process():
    """Open the client's wallet beside its commands."""
    with opened(DataDir(Path("client").absolute(), "regtest"), "client") as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), ""))
        with synced_wallet(lambda event: None, party.datadir, known, party) as synced:
            yield synced


def lose_database():
    for file in Path("client/regtest").glob("coins-*"):
        file.unlink()


def received_sats(pocket):
    pocket.node.confirm()
    return sum(sats for _, block in pocket.node.made for tx in block for to, sats in tx.pays if to == PAYEE)


def test_a_sweep_does_not_grow_when_its_parent_is_cancelled(pocket):
    parent = pocket("pay", OTHER[1], "900_000sat", *OTHER[3:])["payment"]
    sweep = waiting(pocket, *SWEEP, "--key", "rest")
    pocket("cancel", parent["id"], *NOW)
    reply = pocket(*SWEEP, "--key", "rest", fails=9)
    assert (reply["outcome"], shown(pocket, sweep)["reason"]) == ("not_paid", "conflict")
    assert received_sats(pocket) == 0


def test_a_sweep_is_drafted_again_when_its_parent_is_bumped(pocket):
    parent = pocket("pay", OTHER[1], "900_000sat", *OTHER[3:])["payment"]
    sweep = waiting(pocket, *SWEEP)
    pocket("bump", parent["id"], "--fee", "9sat/vB", *NOW)
    assert pocket(*SWEEP)["payment"]["id"] == sweep["id"]
    assert 0 < received_sats(pocket) < sweep["outputs"][0]["sats"]


def test_a_sweep_of_a_reserved_coin_is_no_repeat_of_an_old_sweep(pocket):
    pocket(*SWEEP)
    mine(pocket, 6)
    pocket.earn(500_000)
    holder = waiting(pocket, *OTHER)
    [coin] = pocket("coins")["coins"]
    assert pocket(*SWEEP, "--coins", coin["coin"])["outcome"] == "paid"
    assert shown(pocket, holder)["status"] == "withdrawn"
    mine(pocket, 6)
    pocket(*SWEEP, "--coins", coin["coin"], fails=11)


def test_a_refused_bump_does_not_fail_a_repeat_of_the_payment(pocket):
    pocket(*PAY)
    waiting(pocket, "bump", "--fee", "9sat/vB", *NOW)
    pocket.fault = Refused("by the owners")
    assert pocket(*PAY)["outcome"] == "already_paid"


def test_the_key_of_a_payment_whose_cancellation_waits_exits_as_withdrawn(pocket):
    pocket(*PAY, "--key", "rent")
    waiting(pocket, "cancel", *NOW)
    pocket.fault = Waiting("for an owner")
    reply = pocket(*PAY, "--key", "rent", fails=4)
    assert (reply["outcome"], reply["error"]["code"]) == ("pending", "payment-withdrawn")
    assert "can still be mined" in reply["error"]["text"]
    assert "nothing was paid" not in reply["error"]["text"]


def test_an_expired_payment_that_may_be_in_a_mempool_is_not_called_unpaid(pocket, monkeypatch):
    pocket.without_evidence(*PAY, "--key", "late", passes_on=True)
    later(monkeypatch, 25 * 3600)
    text = pocket(*PAY, "--key", "late", fails=6)["error"]["text"]
    assert "can still be mined" in text
    assert "nothing was paid" not in text
    assert received_sats(pocket) == 30_000


def test_a_final_payment_stays_final_during_a_rescan(pocket, monkeypatch):
    payment = pocket(*PAY)["payment"]
    mine(pocket, 6)
    pocket(*PAY, fails=11)

    def broken(*_):
        raise ChainFault("paper: no answer")

    monkeypatch.setattr(pocket.node, "blocks", broken)
    pocket("rescan", fails=9)
    assert shown(pocket, payment)["final"]
    pocket(*PAY, fails=11)


def test_a_final_payment_stays_final_with_a_lost_database_and_a_backend_that_is_behind(pocket):
    payment = pocket(*PAY)["payment"]
    mine(pocket, 6)
    pocket(*PAY, fails=11)
    lose_database()
    pocket.node.undo(6)
    pocket(*PAY, fails=11)
    assert (shown(pocket, payment)["status"], pocket.node.pool) == ("confirmed", {})


def test_two_commands_that_plan_at_once_use_different_change_addresses(pocket, wallet):
    pocket.earn(700_000, 800_000)
    wallet.sync()
    _, one, other = (held.coin.outpoint for held in wallet.book.coins())
    order = Order(PaymentKind.PAY, (output_of(PAYEE, 30_000),), Fee(2_000), coins=frozenset({one}))
    planner = PaymentPlanner(wallet, order)
    earlier = planner()
    waiting(pocket, *OTHER, "--coins", str(other))
    [[taken]] = (payment.attempts for payment in wallet.ledger.state().holders())
    assert earlier.attempt.change_index == taken.record.change_index
    assert planner(earlier).attempt.change_index != taken.record.change_index


def test_a_failed_broadcast_does_not_undo_what_another_process_learned(pocket, wallet):
    txid = bytes.fromhex(pocket(*PAY)["txid"])[::-1]
    wallet.ledger.index.store_offered(txid, was_offered=False)
    assert wallet.ledger.state().attempt(txid).was_offered


def test_a_repeated_consolidation_names_no_option_that_it_lacks(pocket):
    pocket.earn(500_000)
    pocket("consolidate", "--below", "1BTC", *NOW)
    mine(pocket, 6)
    assert "--" not in pocket("consolidate", "--below", "1BTC", *NOW, fails=11)["error"]["text"]
    assert pocket("consolidate", "--fee", "much", fails=2)["outcome"] == "not_paid"


def test_a_signed_rescue_with_a_coin_that_never_existed_can_be_cancelled(pocket):
    [coin] = pocket("coins")["coins"]
    listed = (
        f"--coin={point},{coin['address']},{coin['sats']}sat" for point in (coin["coin"], f"{'ab' * 32}:0")
    )
    code = run(["rescue", "--to", OTHER[1], "--fee-rate", "5sat/vB", *listed, "--datadir", "client", *PASS])
    [rescue] = pocket("payments")["payments"]
    assert (rescue["status"], pocket("balance")["available_sats"]) == ("signed", 0), code
    pocket("cancel", *NOW)
    pocket.node.confirm()
    assert shown(pocket, rescue)["status"] == "cancelled"


def test_a_cancelled_payment_stays_cancelled_with_a_lost_database_and_a_backend_that_is_behind(pocket):
    payment = pocket(*PAY)["payment"]
    pocket("cancel", *NOW)
    mine(pocket, 6)
    assert shown(pocket, payment)["final"]
    lose_database()
    pocket.node.undo(6)
    assert shown(pocket, payment)["status"] == "cancelled"


def test_a_restart_of_the_service_does_not_give_up_a_broadcast_lockup(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path, policy=SWAPS), monkeypatch, capsys)
    pocket.earn(300_000)
    with Provider(lambda: pocket.node.follow().height) as provider:
        payment = pocket("pay", fresh(), "--provider", provider.url, *NOW, fails=5)["payment"]
    with second_process() as wallet:
        wallet.ledger.index.mark_unchecked(pocket.node.pool)
    later(monkeypatch, 86_401)
    assert shown(pocket, payment)["status"] == "broadcast"


def test_a_broadcast_payment_is_not_called_withdrawn_while_its_coins_are_unknown(pocket):
    payment = pocket(*PAY)["payment"]
    lose_database()
    pocket.node.away = True
    assert pocket("cancel", *NOW, fails=9)["outcome"] == "pending"
    pocket.node.away = False
    assert shown(pocket, payment)["status"] == "broadcast"
