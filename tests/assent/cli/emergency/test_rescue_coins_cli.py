# tier: all
"""`assent rescue` with a list of coins: which are swept, which are left out and why, and that a repeat is one
request.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from worlds.homely import PASS, Home
from worlds.spends import RESCUE

from assent.cli.commands import run
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from taproot import Network, WalletPath, read_spend, script_to_address

POLICY = "schema: 1\nname: any\nnetwork: regtest\nlimits: {amount: {sent: unlimited}, velocity: unlimited}\n"
RATE = ("--to", str(script_to_address(RESCUE, Network.REGTEST)), "--fee-rate", "30sat/vB")


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Home:
    monkeypatch.chdir(tmp_path)
    made = Home.make(tmp_path, POLICY)
    made.lay_down_client()
    return made


def scan(home: Home, file: Path, *coins: tuple[str, int, bool], **more: object) -> None:
    """Write `scantxoutset` output as Bitcoin Core 30 prints it. Each coin is (amount, height, is coinbase)."""
    script = home.wallet.public.script(WalletPath(0, 0)).hex()
    unspents = [
        {"txid": f"{i:02x}" * 32, "vout": 0, "scriptPubKey": script, "desc": "", "amount": amount}
        | {"coinbase": mined, "height": height, "confirmations": 302 - height}
        for i, (amount, height, mined) in enumerate(coins)
    ]
    text = json.dumps({"success": True, "height": 301, "unspents": unspents, **more})
    file.write_text(text.replace('"amount": "', '"amount": ').replace('", "coinbase"', ', "coinbase"'))


def rescue(capsys: pytest.CaptureFixture[str], *words: str) -> tuple[int, dict[str, object], str]:
    capsys.readouterr()
    code = run(["rescue", "--datadir", "client", *words, "--json"])
    out, err = capsys.readouterr()
    return code, json.loads(out), err


def test_what_cannot_go_stays_and_is_named(
    home: Home, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    coins = [("0.50000000", 201, False), ("50.00000000", 203, True), ("50.00000000", 202, True)]
    scan(home, tmp_path / "coins.json", *coins, *[("0.00001725", 250, False)] * 30, ("0.00001726", 9, False))
    code, facts, said = rescue(capsys, "--coins", "coins.json", *RATE, "--out", "x.psbt")
    assert code == 0, said
    assert (facts["coins"], facts["left"], len(facts["left_out"]), facts["stay"]) == (3, 0, 31, 31)
    spend = read_spend(Path("x.psbt").read_bytes(), home.wallet.public)
    assert {coin.outpoint.txid[0] for coin in spend.inputs} == {0, 2, 33}
    assert f"left out: {'01' * 32}:0 is an immature coinbase output, spendable from block 303" in said
    assert f"left out: {'03' * 32}:0 holds 1_725sat, but spending it costs 1_725sat" in said
    assert "and 11 more are left out" in said


@pytest.mark.parametrize(
    ("coins", "more", "code", "named"),
    [
        ([], {}, "wallet-empty", "block 301"),
        ([], {"success": False}, "scan-aborted", "scan"),
        ([("50.00000000", 300, True)], {}, "coins-unspendable", "coins"),
    ],
)
def test_a_list_of_which_nothing_can_go_says_why(
    home: Home,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    coins: list[tuple[str, int, bool]],
    more: dict[str, object],
    code: str,
    named: str,
    last_error,
) -> None:
    scan(home, tmp_path / "coins.json", *coins, **more)
    exit_code, _, err = rescue(capsys, "--coins", "coins.json", *RATE)
    assert (exit_code, last_error()) == (2, code), err
    assert named in err


def test_the_scan_goes_as_far_as_addresses_were_handed_out(
    home: Home, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["address", "--datadir", "client", "--index", "950"]) == 0
    code, _, said = rescue(capsys, *RATE)
    assert code == 2
    command = said.partition("scantxoutset start '")[2].partition("'")[0]
    public = home.wallet.public
    assert json.loads(command) == [
        {"desc": public.descriptor(branch=branch), "range": 50_951} for branch in (0, 1)
    ]


def test_the_same_command_again_is_the_same_request(
    home: Home, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    address = home.wallet.public.address(WalletPath(0, 0))
    for amount in ("50_000sat", "0.0005btc"):
        coin = f"{'07' * 32}:0,{address},{amount}"
        code, _, said = rescue(capsys, "--coin", coin, *RATE, *PASS, "--timeout", "1s")
        assert code == 7, said  # no coordinator runs here
    assert "asking again for the same request" in said
    with opened(DataDir(tmp_path / "client", "regtest"), "client") as party:
        assert [record.kind for record in party.records].count("request") == 1
