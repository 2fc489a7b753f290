# tier: all
"""At a terminal, the summary comes first and the passphrase confirms it. No script meets a new prompt."""

import re
import sys

import click
import pytest
from e2e.terminals import Terminal
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home
from worlds.spends import RESCUE

from assent.cli.commands import run
from taproot import Network, script_to_address

PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB", "--wait", "0s")
OTHER = ("pay", script_to_address(RESCUE, Network.REGTEST), "11_000sat", "--fee", "2sat/vB", "--wait", "0s")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(100_000)
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    return made


def typing(pocket, command, *replies):
    """Run a command at a terminal. Return its exit code, and what was on the screen before each prompt."""
    screens, waiting = [], list(replies)

    def prompt(text, **options):
        screens.append(pocket.capsys.readouterr().err + text)
        reply = waiting.pop(0)
        return reply() if callable(reply) else reply

    pocket.capsys.readouterr()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(click, "prompt", prompt)
        return run([*command, "--datadir", "client"]), screens


def interrupt():
    raise click.Abort


def test_the_summary_comes_before_the_passphrase(pocket):
    exit_code, [screen] = typing(pocket, (*PAY, "--note", "rent"), "correct horse")
    assert (exit_code, len(pocket.node.pool)) == (0, 1)
    for part in (f"pay 30_000sat to {MINER}", "fee: 308sat", "note: rent", "2 of: node0, node1, node2"):
        assert part in screen
    assert screen.endswith("Passphrase")


def test_without_the_passphrase_nothing_is_stored(pocket):
    assert typing(pocket, PAY, interrupt)[0] == 130
    assert (pocket("payments")["payments"], pocket.asked) == ([], 0)


def test_a_repeat_says_before_the_passphrase_that_it_does_not_pay_again(pocket):
    pocket(*PAY)
    exit_code, [screen] = typing(pocket, PAY, "correct horse")
    assert "so going ahead does not pay it again" in screen
    assert (exit_code, len(pocket.node.pool), len(pocket("payments")["payments"])) == (0, 1, 1)


def test_a_cancellation_names_its_payment_before_the_passphrase(pocket):
    payment = pocket(*PAY)["payment"]
    _, [screen] = typing(pocket, ("cancel",), interrupt)
    assert f"cancel payment {payment['id'][:12]} (30_000sat to {MINER})" in screen
    assert pocket("payments")["payments"][0]["status"] == "broadcast"


@pytest.mark.parametrize(("reply", "exit_code", "sent"), [("yes", 0, 2), ("no", 4, 1)])
def test_a_summary_that_changes_during_the_prompt_is_confirmed_again(pocket, reply, exit_code, sent):
    def after_another_payment():
        pocket(*OTHER)
        return "correct horse"

    code, screens = typing(pocket, PAY, after_another_payment, reply)
    assert (code, len(pocket.node.pool)) == (exit_code, sent)
    assert ["spends unconfirmed change" in screen for screen in screens] == [False, True]


def test_payees_at_one_address_keep_their_own_names(pocket, tmp_path):
    (tmp_path / "two.csv").write_text(f"name,address,amount\nAda,{MINER},5000sat\nBen,{MINER},6000sat\n")
    pocket("pay", "--batch", str(tmp_path / "two.csv"), *PAY[3:])
    assert re.findall(r"pay (\d)_000sat|“(\w+)”", pocket.said) == [
        ("6", ""),
        ("", "Ben"),
        ("5", ""),
        ("", "Ada"),
    ]


def test_only_a_command_that_is_typed_into_a_shell_counts_as_started_by_hand(tmp_path):
    (tmp_path / "probe.py").write_text(
        "from assent.cli.money.paying import is_started_by_hand\nprint('by hand:', is_started_by_hand())\n"
    )
    probe = f"{sys.executable} {tmp_path / 'probe.py'}"
    shell, alone = Terminal(program=["/bin/sh", "-i"]), Terminal(program=probe.split())
    try:
        assert alone.see("by hand: (True|False)")[1] == "False"
        for line, expected in (
            (probe, "True"),
            (f"sh -c '{probe}; :'", "False"),
            (f"{probe} & wait", "False"),
        ):
            shell.type(line)
            assert shell.see("by hand: (True|False)")[1] == expected, line
    finally:
        shell.kill()
        alone.kill()
