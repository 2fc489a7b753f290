# tier: all
"""Members keep the coins of a signed funding for 2,016 blocks, so the client must keep the funding too."""

import time

import pytest
from worlds.homely import PASS
from worlds.nested import number, scalar
from worlds.paper_host import PaperHost
from worlds.paper_money import Pocket, a_home
from worlds.started import RESCUE

from chain.source import NotTaken
from cluster.protocol.records.client.payments import PaymentRecord


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    """A wallet of two coins, with a signed funding that the backend has rejected once."""

    def full(raw):
        raise NotTaken("the network refuses the transaction: mempool min fee not met")

    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(3_000_000, 3_000_000)
    PaperHost(pocket, monkeypatch)
    peer = f"{scalar(number()).point().to_bytes().hex()}@peer.invalid:9735"
    with monkeypatch.context() as patch:
        patch.setattr(pocket.node, "send", full)
        result = pocket(
            "channel", "open", peer, "1000000sat", "--fee", "2sat/vB", "--wait", "0s", *PASS, fails=9
        )
    assert result["error"]["code"] == "broadcast-uncertain"
    assert "assent bump" not in pocket.said
    return pocket


def test_a_signed_funding_is_sent_again_after_one_rejection(pocket):
    pocket.node.confirm()
    [funding] = pocket("payments")["payments"]
    assert (funding["status"], len(pocket.node.pool)) == ("broadcast", 1)


def test_a_rescue_never_takes_the_coins_of_a_signed_funding(pocket):
    result = pocket("rescue", "--to", RESCUE, "--fee-rate", "9sat/vB", "--replace-payments", *PASS)
    assert [payment["replaced"] for payment in result["unconfirmed_payments"]] == [False]
    assert [payment["status"] for payment in pocket("payments")["payments"]] == ["broadcast"] * 3


def test_a_rescue_takes_the_coins_of_an_overdue_funding(pocket):
    for _ in range(2_200):
        pocket.node.mine([])
    pocket("payments")
    result = pocket("rescue", "--to", RESCUE, "--fee-rate", "9sat/vB", *PASS)
    assert [payment["replaced"] for payment in result["unconfirmed_payments"]] == [True]
    pocket.node.confirm()
    assert sorted(payment["status"] for payment in pocket("payments")["payments"]) == [
        "confirmed",
        "confirmed",
        "failed",
    ]


def test_a_funding_without_a_stored_height_is_overdue_after_three_weeks(pocket, monkeypatch):
    monkeypatch.setattr(PaymentRecord, "overdue_height", property(lambda _: None))
    cancel, now_ns = ("cancel", "--fee", "9sat/vB", "--wait", "0s", *PASS), time.time_ns
    assert "21 days" in pocket(*cancel, fails=2)["error"]["text"]
    monkeypatch.setattr(time, "time_ns", lambda: now_ns() + 21 * 86_400 * 10**9)
    monkeypatch.setattr(time, "time", lambda: time.time_ns() / 10**9)
    pocket(*cancel)
