# tier: all
"""The members of a batch have their own rows in the books, and their own events in a new epoch."""

import pytest
from money.test_export import books, cells
from worlds.paper_money import a_home
from worlds.paper_queue import QueuePocket, submission


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    pocket = QueuePocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(1_000_000)
    pocket("balance")
    pocket.configure("batch_size: 2")
    return pocket


def test_each_member_has_a_row_and_the_batch_has_none(pocket):
    token = pocket.token()
    pocket.submit(
        *(submission(7, token, sats=n * 1_000, key=f"w{n}", note=f"no. {n}x", batch=True) for n in (1, 2))
    )
    with pocket.serving():
        assert pocket.serve(20, pocket.payees)
        pocket.mine()
        pocket.submit(submission(3, token, batch=True), submission(4, token, batch=True))
        assert pocket.serve(20, pocket.payees)
    pocket.submit(submission(5, token, batch=True))
    cancel = pocket("cancel", pocket.info(3).batch, "--wait", "0s")
    pocket.node.confirm()
    rows, fee_sats = books(pocket, "--all")[1:], pocket.info(1).attempts[0].fee_sats
    assert cells(rows, "key", "status", "sats", "fee", "note", "unpaid_sats") == [
        ("w1", "confirmed", "-1000", str(fee_sats), "no. 1x", ""),
        ("w2", "confirmed", "-2000", "", "no. 2x", ""),
        ("w3", "cancelled", "0", str(cancel["fee_sats"]), "", ""),
        ("w3", "cancelled", "0", "", "", "10000"),
        ("w4", "cancelled", "0", "", "", "10000"),
        ("w5", "queued", "0", "", "", "10000"),
    ]
    assert cells(rows[:2], "id", "origin") == [(pocket.info(n).id, "token: shop") for n in (1, 2)]

    for file in pocket.datadir.path.glob("coins-*"):
        file.unlink()
    pocket("balance")
    stories = [pocket.story(f"w{n}") for n in range(1, 6)]
    assert stories == [["confirmed"]] * 2 + [["cancelled"]] * 2 + [["queued"]]
