# tier: all
"""What a batch, the history, the export and a dry run tell their reader."""

import csv
from pathlib import Path

import pytest
from worlds.homely import AT_NODE, PASS
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of

import assent
from assent._client.session import ClientSession
from assent.cli.commands import run
from assent.phone.instructions import DeviceInstructions
from assent.phone.reports import HERE
from cluster.protocol.requests.service.wallet_payloads import DraftTransfer, Payee
from taproot import Network, script_to_address

ONE, TWO, THREE = (script_to_address(script_of(number), Network.REGTEST) for number in (1, 2, 3))
NOW = ("--fee", "2sat/vB", "--wait", "0s")
BATCH = ("pay", "acme", "10_000sat", TWO, "20_000sat", THREE, "30_000sat", "--note", "wages", *NOW)
TOTAL = "60_000sat to 3 payees"


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def made(policy=POLICY):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(1_000_000, 1_000_000, 1_000_000)
        pocket("label", ONE, "acme")
        return pocket

    return made


def printed(pocket, *words, at=("--datadir", "client")) -> str:
    pocket.capsys.readouterr()
    assert run([*words, *at]) == 0
    return pocket.capsys.readouterr().out


def test_a_batch_shows_its_total_and_its_payees_everywhere(make):
    pocket = make(POLICY.replace("then: approve", "then: ask"))
    payment = pocket(*BATCH, fails=5)["payment"]
    assert f"total: {TOTAL}" in pocket.said
    assert f"{TOTAL}: acme" in printed(pocket, "payments")
    assert TOTAL in printed(pocket, "payments", payment["id"])
    with pocket.home.running():
        assert TOTAL in printed(pocket, "pending", at=AT_NODE)
    pocket.answer(bytes.fromhex(payment["request_id"]))
    pocket(*BATCH)
    assert f"{TOTAL}: acme and 2 more  “wages”" in printed(pocket, "history")


def test_the_history_names_the_payee_and_the_note_but_no_payee_of_a_cancellation(make):
    pocket = make()
    pocket("pay", "acme", "10_000sat", "--note", "rent\x1b[2J", *NOW)
    pocket.node.confirm()
    pocket("pay", TWO, "20_000sat", *NOW)
    assert f"to {TWO}" in printed(pocket, "history")
    pocket("cancel", "--wait", "0s")
    *deposits, rent, cancellation = pocket("history")["history"]
    assert (rent["payee"], rent["payees"], rent["paid_sats"]) == ("acme", 1, 10_000)
    assert {entry["payee"] for entry in (*deposits, cancellation)} == {""}
    text = printed(pocket, "history")
    assert "to acme  “rent" in text
    assert "\x1b" not in text


def test_the_export_tells_the_front_ends_apart(make):
    pocket = make()
    pocket("pay", ONE, "10_000sat", *NOW)
    with assent.Wallet.open("client", passphrase="correct horse") as wallet:
        paid = wallet.pay(TWO, 10_000, key="bill", fee="2sat/vB").payment
    assert (paid.origin, paid.front_end) == ("terminal", "python")
    with pocket.program() as (wallet, _):
        wallet.sync()
        dashboard = DeviceInstructions()
        drafted = dashboard.draft_payment(
            wallet, HERE, DraftTransfer((Payee(THREE, 10_000),), rate_kvb=2_000)
        )
        client = ClientSession(
            print, wallet.ledger.party, pocket.world.keys["client"], wallet.ledger.client_wallets()
        )
        dashboard.confirm(wallet, HERE, drafted.token, client)
    pocket("pay", THREE, "10_000sat", *NOW)
    pocket("export", "--out", "books.csv")
    rows = csv.DictReader(Path("books.csv").read_text(encoding="utf-8-sig").splitlines())
    origins = {row["address"]: row["origin"] for row in rows if row["kind"] == "pay"}
    assert origins == {ONE: "terminal", TWO: "python", THREE: "dashboard"}


@pytest.mark.parametrize("refusing", [0, 1, 2])
def test_a_dry_run_says_if_too_many_nodes_would_refuse(make, refusing):
    pocket = make()
    for name in pocket.world.node_names[:refusing]:
        pocket.world.adopt(name, POLICY.replace("sent: unlimited", "sent: 5_000sat"))
    assert pocket(*BATCH, "--dry-run")["refused"] is (refusing == 2)
    assert ("WOULD REFUSE" in printed(pocket, *BATCH, "--dry-run", *PASS).splitlines()[-1]) is (refusing == 2)


def test_a_dry_run_does_not_count_the_intent_that_the_payment_would_sign(make):
    pocket = make(POLICY + "intents: required\n")
    assert "WOULD REFUSE it without --sign-intent" in printed(pocket, *BATCH, "--dry-run", *PASS)
    assert pocket(*BATCH, "--dry-run", "--sign-intent")["refused"] is False
