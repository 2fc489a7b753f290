# tier: all
"""Whoever pays sees who is paid, by what the client knows itself. A name from outside stays a claim."""

import csv
import hashlib
import io
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from money.test_names_at_a_partner import GROWING, add_acme
from worlds.paper_money import a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.suppliers import ACME, OTHER, Proposing

from assent import Wallet
from assent._client.payees.history import PaidPayees
from assent._client.payments.order import output_of
from assent.cli.commands import run
from cluster.admin.control.payee_requests import PayeeNames
from cluster.errors import UsageError
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.inputs.likeness import address_looks
from cluster.protocol.records.client.payments import Origin
from cluster.protocol.requests.changes.payee_proposals import Action
from taproot import Network, address_to_script, script_to_address

FEE = ("--fee", "2sat/vB")


def stranger(number: int) -> str:
    return str(script_to_address(b"\x00\x14" + hashlib.sha256(b"%d" % number).digest()[:20], Network.REGTEST))


def script(address: str) -> bytes:
    return address_to_script(address, Network.REGTEST)


GARAGE = stranger(0)
FORGED = str(script_to_address(script(GARAGE)[:10] + bytes(12), Network.REGTEST))


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    made = QueuePocket(a_home(tmp_path, policy=GROWING), monkeypatch, capsys)
    made.earn(9_000_000, 9_000_000)
    made("balance")
    return made


def previewed(pocket, to: str, amount: str = "9_000sat") -> dict:
    [payee] = pocket("pay", to, amount, "--dry-run", *FEE)["payees"]
    return payee


def books() -> list[dict[str, str]]:
    with Wallet.open("client") as wallet:
        wallet.export(file := io.StringIO(newline=""))
    return [row for row in csv.DictReader(io.StringIO(file.getvalue())) if row["kind"] == "pay"]


def printed(pocket, *words: str) -> str:
    pocket.capsys.readouterr()
    assert run([*words, "--datadir", "client"]) == 0
    return " ".join(pocket.capsys.readouterr().out.split())


def test_a_links_name_stays_a_claim_in_the_draft_the_history_and_the_books(pocket):
    pocket("label", GARAGE, "garage")
    link = f"bitcoin:{stranger(1)}?label=garage"
    payee = previewed(pocket, link)
    assert (payee["status"], payee["unverified_name"], payee["namesake"]["to"]) == ("new", "garage", GARAGE)
    assert f"OTHER ADDRESS: your contact “garage” has {GARAGE}" in pocket.said
    pocket("pay", link, "9_000sat", *FEE)
    assert "OTHER ADDRESS" in pocket.said and "payee “garage” (unverified)" in pocket.said
    pocket("pay", "garage", "8_000sat", *FEE)
    assert f"to {GARAGE}\n  your contact “garage”\n" in pocket.said
    assert pocket("payees")["names"] == [{"address": GARAGE, "name": "garage"}]
    assert (
        printed(pocket, "history").count("to “garage” (unverified)")
        == printed(pocket, "history").count("to garage")
        == 1
    )
    claimed, own = (payment["id"] for payment in pocket.payments())
    assert printed(pocket, "payments").count("(unverified name)") == 1
    assert "“garage” (unverified)" in printed(pocket, "payments", claimed)
    assert "unverified" not in printed(pocket, "payments", own)
    known = {row["address"]: (row["name"], row["payee_status"], row["known_name"]) for row in books()}
    assert known == {stranger(1): ("garage", "", ""), GARAGE: ("garage", "contact", "garage")}


@pytest.mark.parametrize("known_by", [("label", GARAGE, "garage"), ("pay", GARAGE, "9_000sat", *FEE)])
def test_a_look_alike_is_marked_even_after_it_has_sent_dust(pocket, known_by):
    pocket(*known_by)
    funding = pocket.node.tx([], [(script(FORGED), 2_000)])
    pocket.node.confirm(funding, pocket.node.tx([], [(pocket.own(0), 600), (script(FORGED), 1_000)]))
    payee = previewed(pocket, FORGED)
    assert (payee["status"], payee["resembles"]["to"]) == ("look-alike", GARAGE)
    assert "LOOK-ALIKE" in pocket.said and GARAGE in pocket.said
    assert previewed(pocket, stranger(1))["status"] == "new"


def test_the_one_changed_row_of_a_payroll_comes_first_and_the_rest_is_summed_up(pocket):
    def pay(addresses, *more):
        rows = "".join(f"worker {'abcdefghjk'[n % 10]}{n},{to},9000sat\n" for n, to in enumerate(addresses))
        Path("wages.csv").write_text("name,address,amount\n" + rows)
        pocket("pay", "--batch", "wages.csv", *FEE, *more)
        return pocket.said.splitlines()

    staff = [stranger(number) for number in range(200)]
    pay(staff)
    changed = [*staff[:137], stranger(999), *staff[138:]]
    assert sum(line.startswith("pay ") for line in pay(changed, "--dry-run", "--verbose")) == 200
    for more in (["--dry-run"], []):
        lines = pay(changed, *more)
        assert len(lines) < 24
        assert lines[0].startswith("CHECK 1 of these 200") and lines[1].endswith(stranger(999))
        assert lines[4].startswith("  OTHER ADDRESS") and staff[137] in lines[4]
        assert "199 paid before" in lines[5]


def test_payments_count_once_sent_also_after_the_database_is_rebuilt_until_they_are_forgotten(pocket):
    def rebuild():
        for file in pocket.datadir.path.glob("coins-*"):
            file.unlink()

    for amount in ("9_000sat", "10_000sat"):
        pocket("pay", f"bitcoin:{GARAGE}?label=garage", amount, *FEE)
        assert ("paid once" in pocket.said) == (amount == "10_000sat")
    pocket.node.confirm()
    rebuild()
    payee = previewed(pocket, GARAGE, "90_000sat")
    assert (payee["status"], payee["times_paid"], payee["last_sats"]) == ("paid", 2, 10_000)
    pocket("label", GARAGE, "garage")
    assert pocket("payees", "--forget", "garage")["address"] == GARAGE
    for _ in range(2):
        assert previewed(pocket, GARAGE, "7_000sat")["status"] == previewed(pocket, FORGED)["status"] == "new"
        rebuild()
    assert pocket("pay", "garage", "9_000sat", *FEE, fails=2)["error"]["code"] == "unknown-payee"
    assert len(books()) == 2
    pocket("pay", GARAGE, "7_000sat", *FEE)
    assert previewed(pocket, GARAGE, "6_000sat")["times_paid"] == 1
    with Wallet.open("client") as wallet:
        assert wallet.forget_payee(GARAGE) == GARAGE
        with pytest.raises(UsageError) as raised:
            wallet.forget_payee(GARAGE)
    assert raised.value.code == "unknown-payee"


def test_a_payment_that_was_not_sent_makes_no_address_known(pocket):
    assert pocket.codes(named(GARAGE, "garage", "first")) == ["new"]
    assert previewed(pocket, FORGED)["status"] == "new"


def named(to: str, name: str, key: str, token=None, **more):
    plain = submission(1, token, key=key, **more)
    return replace(plain, order=replace(plain.order, outputs=(output_of(script(to), 10_000, name),)))


@pytest.mark.parametrize("origin", [Origin.TOKEN, Origin.DEVICE])
def test_an_unasked_payment_of_a_token_or_another_device_only_warns(pocket, origin):
    first = named(GARAGE, "garage", "first", pocket.token() if origin is Origin.TOKEN else None)
    by_device = replace(first, order=replace(first.order, origin=origin, device="node1"))
    pocket.submit(first if origin is Origin.TOKEN else by_device)
    with pocket.serving():
        pocket.serve(12)
    assert pocket.info("first").status == "broadcast"
    assert previewed(pocket, GARAGE)["status"] == "new"
    assert previewed(pocket, FORGED)["status"] == "look-alike"
    assert previewed(pocket, f"bitcoin:{stranger(1)}?label=Garage")["namesake"]["to"] == GARAGE


def test_a_program_is_refused_a_listed_name_unless_its_address_is_new_which_outlasts_a_batch(
    pocket, monkeypatch
):
    add_acme(pocket.world, ACME)
    node = SimpleNamespace(_call=lambda *_: PayeeNames({ACME: "acme"}))
    monkeypatch.setattr("assent._client.addresses.payee_names._own_node", lambda _: node)
    pocket.configure("batch_size: 2\n")
    moved = named(GARAGE, "acme", "moved", batch=True, new_addresses=(script(GARAGE),))
    others = named(stranger(1), "bob", "bob", batch=True), moved, named(GARAGE, "Acme", "plain")
    assert pocket.codes(*others) == ["new", "new", "payee-name-taken"]
    with pocket.serving():
        pocket.serve(12)
    assert pocket.info("moved").status == "broadcast"
    assert pocket.info("moved").txid == pocket.info("bob").txid


def test_a_removed_payee_loses_its_name_until_another_address_is_listed_under_it(pocket):
    add_acme(pocket.world, ACME)
    pocket("pay", "acme", "9_000sat", *FEE)
    assert "the listed payee “acme”" in pocket.said
    assert pocket("payees", "--forget", "acme", fails=2)["error"]["code"] == "invalid-payee"
    removal = Proposing.propose_to_all(pocket.world, "node0", Draft(Action.REMOVE, (ACME,), ""))
    Proposing.reply(pocket.world, removal, "node1", "node2")
    for _ in range(2):  # the client learns of it, and then knows
        error = pocket("pay", "acme", "8_000sat", *FEE, fails=2)["error"]
        assert error["code"] == "unknown-payee" and "removed" in error["text"]
    assert len(pocket.payments()) == 1
    assert previewed(pocket, ACME, "8_000sat")["status"] == "removed"
    assert pocket("payees")["names"] == []
    assert "the removed payee" in printed(pocket, "history")
    add_acme(pocket.world, OTHER)
    assert previewed(pocket, "acme")["to"] == OTHER


def test_looking_a_payee_up_costs_the_same_after_many_payments(pocket):
    def steps(wallet) -> int:
        history, count = PaidPayees.of(wallet.book), []
        wallet.book._db.set_progress_handler(lambda: count.append(1), 1)
        assert list(history.payments_to(script(GARAGE))) and history.named("garage")
        assert list(history.alike(address_looks(FORGED)))
        wallet.book._db.set_progress_handler(None, 1)
        return len(count)

    def pay_more(wallet, numbers):
        rows = [(to, number) for number in numbers for to in (script(GARAGE), b"%d" % number)]
        with wallet.book.writing() as db:
            db.executemany("INSERT INTO paid_payee VALUES (?, 1, ?, 0, 9000, 'garage', 'garage')", rows)

    pocket("pay", GARAGE, "9_000sat", *FEE)
    with pocket.program() as (wallet, _):
        pay_more(wallet, range(100, 110))
        few = steps(wallet)
        pay_more(wallet, range(110, 5_000))
        assert steps(wallet) <= few


def test_a_bare_address_takes_the_name_whose_address_is_new_and_its_summary_keeps_that_a_name(pocket):
    add_acme(pocket.world, ACME)
    payment = pocket("pay", GARAGE, "9_000sat", "--new-address", "acme", *FEE)["payment"]
    assert payment["summary"] == f"9_000sat to {GARAGE} (named “acme”)"
