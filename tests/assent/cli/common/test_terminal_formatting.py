# tier: quick
"""Amounts in BTC and colour appear on a terminal, and nowhere else."""

import io

import pytest
from hypothesis import given
from hypothesis import strategies as st

from assent.cli.common.output import Output, btc_and_sat, coloured, foreign, with_btc
from assent.events import Level
from cluster.protocol.inputs.amounts import amount_sats


class Terminal(io.StringIO):
    def isatty(self):
        return True


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("pay 5_000_000sat to bob", "pay 0.05 BTC (5,000,000 sat) to bob"),
        ("fee: 1sat, -100_000_000sat.", "fee: 0.00000001 BTC (1 sat), -1 BTC (100,000,000 sat)."),
        ("0sat", "0 BTC (0 sat)"),
        ("1_000_000_000sat", "10 BTC (1,000,000,000 sat)"),
    ],
)
def test_amounts_read_in_btc_on_a_terminal_only(text, shown):
    assert with_btc(text, Terminal()) == shown
    assert with_btc(text, io.StringIO()) == text


@pytest.mark.parametrize(
    "text",
    [
        "3sat/vB and 1.5sat/vB",
        "write `200_000sat`",
        "run assent pay bob 5_000sat --again",
        "bcrt1q5sat and /tmp/5sat",
        foreign("for 5_000sat” and 7sat"),
    ],
)
def test_rates_commands_names_and_other_peoples_text_stay_as_they_are(text):
    assert with_btc(text, Terminal()) == text


@given(st.integers(1, 21 * 10**14))
def test_either_half_of_an_amount_can_be_typed_back(sats):
    btc, sat = btc_and_sat(sats).removesuffix(")").split(" (")
    assert amount_sats(btc, "amount") == amount_sats(sat, "amount") == sats


@pytest.mark.parametrize(("level", "code"), [(Level.APPROVAL, 32), (Level.WARNING, 33), (Level.REFUSAL, 31)])
def test_colour_needs_a_terminal_and_honours_no_color(level, code, monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    assert coloured("text", level, Terminal()) == f"\x1b[{code}mtext\x1b[0m"
    assert coloured("text", level, io.StringIO()) == "text"
    monkeypatch.setenv("NO_COLOR", "1")
    assert coloured("text", level, Terminal()) == "text"


@pytest.mark.parametrize(("verbose", "shown"), [(False, "sent\n"), (True, "input 1\nsent\n")])
def test_details_need_verbose(verbose, shown, capsys):
    output = Output(as_json=False, verbose=verbose)
    output.talk("input 1", Level.DETAIL)
    output.talk("sent")
    assert capsys.readouterr().err == shown
