"""The advice that the payment commands give when a user is stuck."""

import shutil
import sys
from contextlib import nullcontext

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home

from assent._client.payments.commands.dry_run import Forecast, Preview
from assent._client.syncing import state
from assent._device.checks import doctor
from assent._device.settings.regtest import use_private_chain
from assent.cli.commands import run
from assent.cli.common.output import Output
from assent.cli.money.results import print_preview
from chain.source import ChainFault
from cluster.errors import Refused, Waiting
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends

PAY = ("pay", MINER, "30,000", "sat", "--fee", "2sat/vB")
OTHER = ("pay", MINER, "1,000", "sat", "--fee", "2sat/vB")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    made = a_home(tmp_path_factory.mktemp("home"))
    made.lay_down()
    return made


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(1_250_000_000)
    return made


def leave_unsigned(pocket):
    pocket.fault = Waiting("for an owner")
    return pocket(*PAY, fails=Waiting.exit_code)["payment"]["id"][:12]


@pytest.mark.parametrize(
    ("command", "exit_code"),
    [(OTHER, 9), (("pay", "--all", MINER), 9), (("consolidate",), 2)],
)
def test_an_error_names_the_unsigned_payment_that_reserves_the_coins(pocket, command, exit_code):
    short_id = leave_unsigned(pocket)
    pocket(*command, fails=exit_code)
    assert f"1_250_000_000sat is reserved by payment {short_id} (30_000sat to {MINER})" in pocket.said
    assert f"`assent cancel {short_id}`" in pocket.said


def test_a_refusal_frees_the_coins_once_the_command_is_repeated(pocket):
    leave_unsigned(pocket)
    pocket.fault = Refused("by the owners")
    pocket(*PAY, fails=Refused.exit_code)
    pocket("pay", MINER, "20", "BTC", fails=9)
    assert "reserved" not in pocket.said


def test_history_names_the_payee_and_amount_of_an_unsigned_payment(pocket):
    leave_unsigned(pocket)
    assert [set(payment) for payment in pocket("history")["unfinished"]] == [{"txid", "state", "summary"}]
    assert f"30_000sat to {MINER}" in pocket.said


@pytest.mark.parametrize(("more", "repeat"), [((), "again"), (("--again",), "without --again")])
def test_ctrl_c_says_how_to_resume(pocket, more, repeat):
    pocket.fault = KeyboardInterrupt()
    pocket(*PAY, *more, fails=130)
    assert f"run the same command {repeat}, or" in pocket.said


def test_ctrl_c_does_not_advise_repeating_a_bump_that_was_broadcast(pocket, monkeypatch):
    def interrupt(*arguments):
        raise KeyboardInterrupt

    pocket(*PAY)
    monkeypatch.setattr("assent._client.payments.driving.waiting.Wait._await_block", interrupt)
    pocket.fault = KeyboardInterrupt()
    pocket("bump", "--fee", "9sat/vB", fails=130)
    assert "resume" in pocket.said
    pocket.fault = None
    pocket("bump", "--fee", "9sat/vB", "--wait", "5m", fails=130)
    assert "resume" not in pocket.said


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("command", [("receive",), (*PAY, *PASS), ("regtest",)])
def test_a_node_names_the_client_to_use(pocket, last_error, command, is_running):
    with pocket.home.running() if is_running else nullcontext():
        assert (run([*command, "--datadir", "node0"]), last_error()) == (3, "wrong-role")
    error = pocket.capsys.readouterr().err
    assert (
        error.endswith("run this command on client (or on a standby that has taken over)\n")
        and "`assent client use" in error
    )


def test_a_node_without_a_backend_says_that_its_balance_is_unknown(pocket, monkeypatch):
    monkeypatch.setattr(state, "connect_backends", connect_backends)
    with pocket.home.running():
        assert run(["balance", "--datadir", "node0"]) == 9
    out, err = pocket.capsys.readouterr()
    assert (out, "assent regtest" in err) == ("", False)
    assert all(
        part in err
        for part in (
            "balance is unknown",
            "on client (or on a standby that has taken over),",
            "`assent chain use URL`",
        )
    )


def test_a_stopped_test_chain_is_named(pocket, monkeypatch, tmp_path):
    def refuse(*arguments):
        raise ChainFault("connection refused")

    shutil.copytree("client", tmp_path / "client")
    monkeypatch.chdir(tmp_path)
    shutil.copy(pocket.home.datadir.root.parent / "pass", "pass")
    for module in (state, doctor):
        monkeypatch.setattr(module, "connect_backends", refuse)
    datadir = DataDir(tmp_path / "client", "regtest")
    use_private_chain(datadir, 7713)
    for has_run in (False, True):
        assert ("`assent regtest`" in pocket(*PAY, fails=9)["error"]["text"]) == has_run
        assert ("`assent regtest`" in pocket("doctor", fails=3)["found"][0]["do"]) == has_run
        (datadir.path / "chain-for-trying").mkdir(exist_ok=True)


@pytest.mark.parametrize(
    ("typed", "code", "problem"),
    [
        (f"{MINER} 0.001", "invalid-amount", "`0.001` has no unit;"),
        (f"{MINER} 0.001 BTX", "invalid-amount", "unknown unit `BTX`;"),
        (f"{MINER} 0,001 BTC", "invalid-amount", "use a decimal point and no comma;"),
        (f"{MINER} 5.000 sat", "invalid-amount", "not a whole number of sat"),
        (f"{MINER} 0 sat", "invalid-amount", "more than zero;"),
        (f"{MINER} 1 sat", "dust-output", "dust limit"),
        ("bob 1000 sat", "unknown-payee", "`bob` is not an address or a known label;"),
        ("300sat bob", "unknown-payee", "`300sat` is not"),
        (f"{MINER[:-1]} 1000 sat", "unknown-payee", "not a Bitcoin address"),
        (f"{MINER} 1000 sat --fee 5sat", "invalid-fee-rate", "`--fee 5sat`"),
        ("lnbcrt1" + "q" * 30, "invalid-invoice", "invoice"),
    ],
)
def test_bad_arguments_are_reported_before_the_passphrase(
    pocket, monkeypatch, last_error, typed, code, problem
):
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    assert (run(["pay", *typed.split(), "--datadir", "client"]), last_error()) == (2, code)
    message = pocket.capsys.readouterr().err
    assert problem in message
    assert code != "invalid-amount" or "such as `0.005 BTC` or `5,000 sat`" in message


@pytest.mark.parametrize(
    ("decision", "is_no_stricter", "ending"),
    [
        ("approve", True, "would also approve a second one like it right away"),
        ("approve", False, "would not approve a second one like it right away"),
        ("ask", True, "asks its owner"),
        ("ask", False, "would delay or refuse a second one like it"),
        ("wait", False, "waits"),
    ],
)
def test_a_dry_run_claims_nothing_about_budgets(capsys, decision, is_no_stricter, ending):
    forecast = Forecast("home", decision, (), is_no_stricter)
    print_preview(Output(as_json=False), Preview(("coin",), 1, 1, 1, (forecast,), ""))
    assert capsys.readouterr().err.endswith(f"{ending}\n")


@pytest.mark.parametrize(("command", "field"), [("coins", "coin"), ("history", "txid")])
def test_a_table_fits_80_columns_and_keeps_ids_whole(pocket, monkeypatch, command, field):
    row_id = pocket(command)[command][0][field]
    pocket("label", row_id, "a long label " * 9)
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert run([command, "--datadir", "client"]) == 0
    lines = pocket.capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= 80
    assert "12.5 BTC (1,250,000,000 sat)" in lines[lines.index(row_id) + 1]
    assert " ".join(lines).count("label") == 9
