"""A rescue through a coordinator is a payment, and it takes precedence over all others."""

import pytest
from money.test_invoice_records import unsent, unsigned
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home
from worlds.spends import RESCUE

from assent._client.signing.signing import SigningResult
from assent._client.signing.verdicts import Verdicts
from chain.source import NotTaken
from taproot import Network, script_to_address


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(300_000, 200_000)
    return made


def rescue(rate=5):
    return "rescue", "--to", script_to_address(RESCUE, Network.REGTEST), "--fee-rate", f"{rate}sat/vB", *PASS


def as_options(pocket):
    return [("--coin", f"{c['coin']},{c['address']},{c['sats']}sat") for c in pocket("coins")["coins"]]


def pool(pocket):
    return [tx.txid[::-1].hex() for tx in pocket.node.pool.values()]


def test_a_rescue_withdraws_unsigned_payments_and_takes_frozen_coins(pocket):
    large, small = sorted(pocket("coins")["coins"], key=lambda coin: -coin["sats"])
    pocket("label", small["coin"], "--freeze")
    waiting = unsigned(pocket, "pay", MINER, "10_000sat", "--coins", large["coin"])
    result = pocket(*rescue())
    assert (result["coins"], result["outcome"], result["payment"]["kind"]) == (2, "paid", "rescue")
    assert pool(pocket) == [result["txid"]]
    assert pocket("payments", waiting["id"])["payment"]["status"] == "withdrawn"


def test_a_signed_payment_is_held_back_and_fails_once_the_rescue_is_mined(pocket, monkeypatch):
    signed = unsent(pocket, monkeypatch, "pay", MINER, "10_001sat")
    unsigned(pocket, *rescue())
    assert (pocket("payments", signed["id"])["payment"]["status"], pool(pocket)) == ("signed", [])
    result = pocket(*rescue())
    pocket("payments")
    assert pool(pocket) == [result["txid"]]
    pocket.node.confirm()
    assert pocket("payments", signed["id"])["payment"]["reason"] == "conflict"


def test_a_rescue_of_listed_coins_replaces_a_broadcast_payment_for_good(pocket):
    first, second = as_options(pocket)
    pocket("pay", MINER, "10_002sat")
    result = pocket(*rescue(), *first, *second)
    pocket.node.mine([])
    assert pocket("balance")["ready_sats"] == 0
    assert pool(pocket) == [result["txid"]]


def test_an_interrupted_rescue_is_listed_and_can_be_cancelled_or_corrected(pocket):
    first = unsigned(pocket, *rescue(50))
    assert [(p["id"], p["status"]) for p in pocket("payments", "--most", "0")["payments"]] == [
        (first["id"], "awaiting_approval")
    ]
    pocket("cancel")
    assert pocket("balance")["available_sats"] == 500_000
    second = unsigned(pocket, *rescue(50))
    result = pocket(*rescue(5))["payment"]
    assert first["id"] != second["id"] == result["id"]
    assert [(a["rate_kvb"], a["stopped"]) for a in result["attempts"]] == [
        (50_000, "withdraw"),
        (5_000, None),
    ]
    assert pocket("payments", first["id"])["payment"]["status"] == "withdrawn"


def test_a_repeat_follows_a_broadcast_rescue_and_a_higher_rate_replaces_it(pocket):
    listed = sum(as_options(pocket), ())
    first, again, faster = pocket(*rescue()), pocket(*rescue()), pocket(*rescue(9))
    assert (again["txid"], again["outcome"]) == (first["txid"], "already_paid")
    assert (faster["payment"]["id"], pool(pocket)) == (first["payment"]["id"], [faster["txid"]])
    pocket.node.confirm()
    assert pocket(*rescue(), fails=2)["error"]["code"] == "wallet-empty"
    mined = pocket(*rescue(9), *listed)
    assert (mined["transaction"], mined["outcome"], pocket.asked) == (
        faster["transaction"],
        "already_paid",
        2,
    )


def test_the_remaining_coins_are_a_rescue_of_their_own(pocket):
    results = [pocket(*rescue(), "--most", "1") for _ in range(2)]
    assert pool(pocket) == [result["txid"] for result in results]
    assert results[0]["payment"]["id"] != results[1]["payment"]["id"]


def test_without_a_backend_each_list_is_signed_and_printed_and_broadcast_later(pocket):
    options = as_options(pocket)
    pocket.node.away = True
    results = [pocket(*rescue(), *option) for option in options]
    assert [(result["state"], result["outcome"]) for result in results] == [("final", "pending")] * 2
    assert "Broadcast this transaction" in pocket.said
    assert f"transaction {results[-1]['txid']} is printed above; broadcast it" in pocket.said
    pocket.node.away = False
    pocket("payments")
    assert [tx.raw.hex() for tx in pocket.node.pool.values()] == [result["transaction"] for result in results]


def test_a_backend_that_rejects_a_rescue_neither_stops_nor_hides_it(pocket):
    def reject(_):
        raise NotTaken("no")

    pocket.node.send = reject
    result = pocket(*rescue())
    assert (result["outcome"], result["payment"]["status"]) == ("pending", "signed")
    del pocket.node.send
    assert pocket(*rescue())["transaction"] == result["transaction"]
    assert pool(pocket) == [result["txid"]]


@pytest.mark.parametrize("earlier_rate", [None, 5, 3])
def test_a_client_records_a_rescue_that_it_gathered_without_a_coordinator(pocket, monkeypatch, earlier_rate):
    def gather(datadir, unlock, rescued, psbt, *more):
        world = pocket.home.world
        view = world.request(pocket.wallet, psbt)
        assert world.run(lambda: view.final is not None)
        pocket.forget_requests()
        return SigningResult.of(view, Verdicts(world.roster))

    monkeypatch.setattr("assent.cli.emergency.rescue.sign_without_coordinator", gather)
    monkeypatch.setattr("assent._client.rescue.without_coordinator.connect_backends", lambda *_: pocket.node)
    pocket.node.sender = lambda *, is_urgent: pocket.node if is_urgent else pytest.fail("it would wait")
    if earlier_rate is not None:
        unsigned(pocket, *rescue(earlier_rate))
    result = pocket(*rescue(), "--listen", "tcp://127.0.0.1:7400")
    assert (result["outcome"], result["payment"]["status"]) == ("paid", "broadcast")
    assert f"transaction {result['txid']} is broadcast" in pocket.said
    assert "without --rescue" in pocket.said
    pocket.node.pool.clear()
    still_open = [payment["id"] for payment in pocket("payments", "--most", "0")["payments"]]
    assert still_open == [result["payment"]["id"]]
    assert pool(pocket) == [result["txid"]]
