# tier: all
"""A payment names every approver who answered it, also the one whose reply completed or ended it."""

import csv
from pathlib import Path

import pytest
from service.test_worker import pay
from worlds.homely import Home
from worlds.paper_money import POLICY
from worlds.paper_service import ServedPocket

TWO_TREASURERS = POLICY.replace("then: approve", "then: {ask: {people: {treasurer: 2}}}")


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, TWO_TREASURERS, people={"ann": ("treasurer",), "ben": ("treasurer",)})
    home.lay_down_client()
    made = ServedPocket(home, monkeypatch, capsys)
    made.earn(1_000_000)
    return made


def replies(pocket, payment_id):
    approvals = pocket("payments", payment_id)["payment"]["approvals"]
    return {said["node"]: said["decision"] for said in approvals if said.get("approver")}


def request_of(pocket, payment_id):
    return bytes.fromhex(pocket("payments", payment_id)["payment"]["request_id"])


def exported_approvers(pocket):
    pocket("export", "--out", "books.csv")
    rows = csv.DictReader(Path("books.csv").read_text(encoding="utf-8-sig").splitlines())
    [paid] = (row for row in rows if row["kind"] == "pay")
    return paid["approvers"].split(", ")


@pytest.mark.parametrize("last", ["approve", "refuse"])
def test_the_service_stores_the_reply_that_decides(pocket, last):
    payment_id = pay(pocket, 30_000)
    request_id = request_of(pocket, payment_id)
    with pocket.serving():
        for name, yes in (("ann", True), ("ben", last == "approve")):
            pocket.serve(3)
            pocket.world.says(name, request_id, yes)
        pocket.world.run(ms=1_000)  # the reply and the outcome arrive together
        pocket.serve(5)
    assert replies(pocket, payment_id) == {"ann": "approve", "ben": last}
    if last == "approve":
        assert exported_approvers(pocket)[-2:] == ["ann", "ben"]


@pytest.mark.parametrize("collector", ["service", "same command", "other command"])
def test_replies_are_stored_with_a_signature_that_is_collected_later(pocket, collector):
    payment_id = pay(pocket, 30_000, "--key", "rent")
    request_id = request_of(pocket, payment_id)
    for name in ("ann", "ben"):
        pocket.world.says(name, request_id, True)
    pocket.world.run(ms=5_000)
    if collector == "service":
        with pocket.serving():
            pocket.serve(5)
    elif collector == "same command":
        pay(pocket, 30_000, "--key", "rent", fails=0)
    else:
        pay(pocket, 40_000)
    assert replies(pocket, payment_id) == {"ann": "approve", "ben": "approve"}
