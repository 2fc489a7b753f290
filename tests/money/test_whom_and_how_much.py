# tier: all
"""No file, label or unusual block can change a payment's payee or fee by itself."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from worlds.btcd import MINER
from worlds.homely import Home
from worlds.paper_money import Pocket, a_home

from chain.source import ChainFault
from taproot import WalletPath


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Home:
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home: Home, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Pocket:
    made = Pocket(home, monkeypatch, capsys)
    made.earn(100_000, 90_000, 400)
    return made


def test_a_label_that_is_written_as_an_address_redirects_nothing(pocket: Pocket) -> None:
    thief = pocket.wallet.public.address(WalletPath(0, 5))
    Path("labels.jsonl").write_text(json.dumps({"type": "addr", "ref": thief, "label": MINER}))
    pocket("labels", "--take", "labels.jsonl")
    assert pocket("pay", MINER, "30_000sat", "--fee", "1sat/vB")["sent_sats"] == 30_000


def test_a_name_of_two_addresses_pays_nobody(pocket: Pocket) -> None:
    for index in (5, 6):
        pocket("label", pocket.wallet.public.address(WalletPath(0, index)), "bob")
    assert pocket("pay", "bob", "30_000sat", fails=2)["error"]["code"] == "ambiguous-payee"


@pytest.mark.parametrize(
    "text",
    [
        f'name,address,amount\n"ann,{MINER},10_000sat\nbob,{MINER},20_000sat\n',  # the quote hides bob
        f"address,amount,Amount\n{MINER},1btc,10_000sat\n",
        "address,amount\n" + "x" * 200_000,
        "",
    ],
    ids=["open-quote", "two-amounts", "long-cell", "empty"],
)
def test_a_batch_that_can_be_misread_is_not_read(pocket: Pocket, text: str) -> None:
    Path("batch.csv").write_text(text)
    assert "batch.csv" in str(pocket("pay", "--batch", "batch.csv", fails=2))


def test_a_batch(pocket: Pocket) -> None:
    Path("batch.csv").write_text(
        f'Name;Address;Amount\n"ann; b";{MINER};10_000sat\n\nbob;{MINER};0.0002 btc\n'
    )
    assert pocket("pay", "--batch", "batch.csv", "--fee", "1sat/vB")["sent_sats"] == 30_000


def test_a_batch_is_previewed_and_then_paid_once_by_a_script(pocket: Pocket) -> None:
    Path("wages.csv").write_text(f"name,address,amount\nann,{MINER},10_000sat\nbob,{MINER},20_000sat\n")
    batch = ("pay", "--batch", "wages.csv", "--fee", "1sat/vB")
    assert len(pocket(*batch, "--dry-run")["payees"]) == 2
    assert (pocket.asked, len(pocket.node.pool)) == (0, 0)
    outcomes = [pocket(*batch, "--key", "wages-2027-01", "--wait", "0s")["outcome"] for _ in range(2)]
    assert (outcomes, len(pocket.node.pool)) == (["paid", "already_paid"], 1)


def test_dust_is_named_before_anybody_is_asked(pocket: Pocket) -> None:
    assert "330sat or more" in str(pocket("pay", MINER, "329sat", "--fee", "1sat/vB", fails=2))
    assert pocket.asked == 0


def test_a_rate_that_no_person_said_has_an_end(pocket: Pocket) -> None:
    pocket.node.paid = 2_767.0
    assert "--fee" in str(pocket("pay", MINER, "30_000sat", fails=2))
    pocket.node.paid = 3.0
    pocket("pay", MINER, "30_000sat")


def test_all_leaves_what_costs_more_than_it_brings(pocket: Pocket) -> None:
    pocket("pay", "--all", MINER, "--fee", "10sat/vB")
    assert [one["sats"] for one in pocket("coins")["coins"]] == [400]


def test_a_node_that_hangs_up_is_no_bug(pocket: Pocket, monkeypatch: pytest.MonkeyPatch) -> None:
    def hung_up() -> float:
        raise ChainFault("paper: hung up")

    monkeypatch.setattr(pocket.node, "rate", hung_up)
    assert pocket("pay", MINER, "30_000sat", fails=9)["error"]["code"] == "backend-unreachable"
