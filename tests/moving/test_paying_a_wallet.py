"""A payment names another wallet of the client, and pays one of its change addresses, once."""

import csv
import io
from pathlib import Path

import pytest
from money.test_names_at_a_partner import GROWING
from worlds.btcd import MINER
from worlds.suppliers import ACME, Proposing

import assent
from assent.ui.dashboard import Dashboard
from cluster.errors import PeerError
from taproot import CHANGE, Network, address_to_script

FROM = ("--wallet", "savings", "--fee", "2sat/vB")


@pytest.fixture
def both(solo):
    solo.earn(900_000)
    solo.create(name="hot")
    return solo


def paid(result) -> str:
    return result["payment"]["outputs"][0]["address"]


def test_a_wallet_is_paid_at_a_change_address_and_a_repeat_pays_nothing(both):
    first = both("pay", "hot", "9_000sat", *FROM)
    assert "our wallet hot" in both.said and "unverified" not in both.said
    path = both.wallets["hot"].public.find_own(address_to_script(paid(first), Network.REGTEST))
    assert path.branch == CHANGE
    assert both("balance", "--wallet", "hot")["available_sats"] == 9_000
    repeated = both("pay", "wallet:hot", "9_000sat", *FROM)
    assert (repeated["outcome"], repeated["payment"]["id"]) == ("already_paid", first["payment"]["id"])

    Path("refill.csv").write_text(f"name,address,amount\nrefill,wallet:hot,9000sat\nann,{MINER},8000sat\n")
    assert both("pay", "--batch", "refill.csv", *FROM, fails=2)["error"]["code"] == "missing-option"
    keyed = both("pay", "--batch", "refill.csv", "--key", "may", *FROM)
    assert paid(keyed) != paid(first)
    assert both("balance", "--wallet", "hot")["available_sats"] == 18_000
    assert both("pay", "--batch", "refill.csv", "--key", "may", *FROM)["outcome"] == "already_paid"
    assert both("pay", "hot", "9_000sat", *FROM)["outcome"] == "already_paid"

    with assent.Wallet.open("client", name="savings") as wallet:
        wallet.export(file := io.StringIO(newline=""))
        entry = next(entry for entry in wallet.history() if entry.payee)
    assert (entry.payee, entry.payee_status, entry.is_payee_claimed) == ("hot", "ours", False)
    rows = [row for row in csv.DictReader(io.StringIO(file.getvalue())) if row["address"] == paid(first)]
    assert [(row["payee_status"], row["known_name"]) for row in rows] == [("ours", "hot")]


def test_a_wallets_name_is_never_guessed(both):
    def code(name):
        return both("pay", name, "9_000sat", *FROM, fails=2)["error"]["code"]

    assert {code(name) for name in ("wallet:cold", "wallet:savings", "savings", "wallet:", "Hot")} == {
        "unknown-payee"
    }
    both("label", MINER, "H0T", "--wallet", "savings")
    assert code("hot") == code("H0T") == "ambiguous-payee"
    [payee] = both("pay", "wallet:hot", "9_000sat", *FROM, "--dry-run")["payees"]
    assert (payee["status"], payee["name"]) == ("ours", "hot")
    [payee] = both("pay", f"bitcoin:{MINER}?label=wallet:hot", "9_000sat", *FROM, "--dry-run")["payees"]
    assert (payee["status"], payee["unverified_name"]) == ("contact", "wallet:hot")


def test_a_program_names_a_wallet_only_with_its_prefix(both):
    with assent.Wallet.open("client", name="savings", passphrase="correct horse") as wallet:
        [payee] = wallet.preview("wallet:hot", 9_000, fee="2sat/vB").payees
        assert (payee.status, payee.name) == (assent.PayeeStatus.OURS, "hot")
        with pytest.raises(assent.UsageError):
            wallet.preview("hot", 9_000, fee="2sat/vB")


@pytest.mark.parametrize("name", ["hot", "wallet:hot"])
def test_the_dashboard_drafts_a_payment_to_a_wallet_by_its_name(both, name):
    form = {"act": "draft", "wallet": "savings", "to": name, "amount": "9000 sat", "rate": "2"}
    [payee] = Dashboard(both.datadir, print).act(form)["reply"]["payments"]
    assert (payee["status"], payee["name"], payee.get("unverified_name")) == ("ours", "hot", None)


def list_payee(world, to, name):
    world.approving = set()
    for node in world.node_names:
        world.adopt(node, GROWING)
    proposer, *others = world.node_names
    Proposing.reply(world, Proposing.propose_payee(world, proposer, to, name), *others)
    world.run(ms=5_000)


def test_a_wallet_never_takes_the_payment_of_a_listed_payee_with_its_name(both):
    list_payee(both, ACME, "hot")
    assert both("pay", "hot", "9_000sat", *FROM, fails=2)["error"]["code"] == "ambiguous-payee"


def test_a_wallet_that_is_listed_under_its_name_is_paid_by_it(both):
    list_payee(both, "wallet:hot", "hot")
    both("pay", "hot", "9_000sat", *FROM)
    assert both("balance", "--wallet", "hot")["available_sats"] == 9_000


def test_a_wallet_that_a_suspended_node_can_spend_is_not_paid_by_name(solo, monkeypatch):
    solo.earn(900_000)
    solo.create(name="hot", threshold=1)
    barred = frozenset({solo.seats["phone"].identity.public})
    monkeypatch.setattr("assent._client.members.roster_stores.barred_parties", lambda *_: barred)
    assert solo("pay", "hot", "9_000sat", *FROM, fails=2)["error"]["code"] == "invalid-payee"


def test_no_listed_name_holds_up_a_move(solo):
    solo.earn(900_000)
    list_payee(solo, ACME, "wallet savings 2")
    assert solo("wallet", "move", "--fee", "2sat/vB")["done"]


def test_without_the_listed_names_only_the_prefix_pays_a_wallet(both, monkeypatch):
    def unreachable(*_):
        raise PeerError("no coordinator")

    monkeypatch.setattr("assent.cli.money.paying.learn_from_cluster", unreachable)
    assert both("pay", "hot", "9_000sat", *FROM, fails=2)["error"]["code"] == "ambiguous-payee"
    assert both("pay", "wallet:hot", "9_000sat", *FROM)["outcome"] == "paid"
