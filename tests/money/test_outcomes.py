"""A script can tell paid now, paid earlier, pending and not paid; keys, retries and withdrawals never pay twice."""

import time
from dataclasses import replace
from pathlib import Path

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home
from worlds.spends import RESCUE, STRANGER

from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.broadcasting import Broadcaster
from assent._client.payments.planning.plan import StalePlan
from assent._client.signing import signing
from assent.cli.commands import run
from assent.events import ignore
from chain.source import ChainFault, ChainTx
from cluster.errors import NoQuorum, PeerError, Refused, Waiting
from taproot import Network, address_to_script, script_to_address

PAYEE = address_to_script(MINER, Network.REGTEST)
NOW = ("--wait", "0s")
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB", *NOW)
OTHER = ("pay", script_to_address(RESCUE, Network.REGTEST), "11_000sat", "--fee", "2sat/vB", *NOW)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(100_000, 90_000, 80_000)
    return made


def mine(pocket, blocks):
    for _ in range(blocks):
        pocket.node.confirm()


def times_paid(pocket):
    pocket.node.confirm()
    return sum(script == PAYEE for _, block in pocket.node.made for tx in block for script, _ in tx.pays)


def waiting(pocket, *command):
    """Run a payment that no owner approves, and return it."""
    pocket.fault = Waiting("for an owner")
    reply = pocket(*(command or PAY), fails=5)
    pocket.fault = None
    return reply["payment"]


def withheld(pocket, *command):
    """Run a payment whose signature the coordinator keeps, and return the payment and the signed transaction."""
    world, kept = pocket.home.world, []

    def ask(client, subject, *arguments, **options):
        view = world.request(pocket.wallet, subject.psbt)
        assert world.run(lambda: view.final is not None)
        pocket.forget_requests()
        kept.append(ChainTx.read(view.final.tx))
        raise NoQuorum("no quorum")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(signing, "ask", ask)
        return pocket(*(command or PAY), fails=6)["payment"], kept[0]


def shown(pocket, payment):
    return pocket("payments", payment["id"])["payment"]


@pytest.mark.parametrize(
    ("fault", "outcome", "status"),
    [
        (Waiting("for an owner"), "pending", "awaiting_approval"),
        (NoQuorum("too few"), "pending", "awaiting_approval"),
        (PeerError("no coordinator"), "pending", "awaiting_approval"),
        (Refused("by the owners"), "not_paid", "failed"),
    ],
)
def test_an_error_has_the_payment_and_the_outcome(pocket, fault, outcome, status):
    pocket.fault = fault
    reply = pocket(*PAY, fails=fault.exit_code)
    assert (reply["outcome"], reply["payment"]["status"]) == (outcome, status)
    assert ("`assent cancel" in reply["error"]["text"]) == (outcome == "pending")
    assert bool(pocket("balance")["reserved_sats"]) == (outcome == "pending")


def test_a_refusal_that_only_the_coordinator_claims_stops_nothing(pocket):
    pocket.fault = Refused("so it says", code="refusal-unproven")
    assert pocket(*PAY, fails=6)["outcome"] == "pending"


@pytest.mark.parametrize(
    ("command", "exit_code"),
    [
        (("pay", MINER, "5", "BTC"), 9),
        (("pay", MINER, "5", "--key", "unused"), 2),
    ],
)
def test_a_payment_that_was_never_created_is_not_paid(pocket, command, exit_code):
    reply = pocket(*command, fails=exit_code)
    assert (reply["outcome"], reply["payment"], pocket("payments")["payments"]) == ("not_paid", None, [])


def test_a_wrong_passphrase_on_a_repeat_does_not_call_the_payment_unpaid(pocket, tmp_path):
    pocket(*PAY)
    (tmp_path / "wrong").touch(0o600)
    (tmp_path / "wrong").write_text("not the passphrase")
    assert run([*PAY, "--datadir", "client", "--json", "--passphrase-file", str(tmp_path / "wrong")]) == 7
    assert '"outcome": "already_paid"' in pocket.capsys.readouterr().out


def test_a_key_means_the_same_payment_for_ever(pocket):
    first = pocket(*PAY, "--key", "order-1")
    mine(pocket, 10)
    for more in ((), ("--again",), ("--fee", "9sat/vB")):
        repeat = pocket(*PAY, "--key", "order-1", *more)
        assert (repeat["outcome"], repeat["txid"], repeat["payment"]["final"]) == (
            "already_paid",
            first["txid"],
            True,
        )
    assert pocket(*OTHER, "--key", "order-1", fails=2)["error"]["code"] == "key-reused"
    assert times_paid(pocket) == 1


def test_equal_payments_with_different_keys_are_both_paid(pocket):
    waiting(pocket, *PAY, "--key", "order-1")
    assert [pocket(*PAY, "--key", key)["outcome"] for key in ("order-2", "order-1")] == ["paid", "paid"]
    assert times_paid(pocket) == 2


def test_the_key_of_a_stopped_payment_stays_stopped(pocket):
    waiting(pocket, *PAY, "--key", "order-1")
    pocket("cancel", "order-1")
    assert pocket(*PAY, "--key", "order-1", fails=4)["outcome"] == "not_paid"
    assert times_paid(pocket) == 0


@pytest.mark.parametrize("mined", ["before", "after"])
def test_a_named_retry_is_not_paid_if_the_first_is_mined(pocket, mined):
    first, kept = withheld(pocket, *PAY, "--key", "try-1")
    retry = (*PAY, "--key", "try-2", "--replaces", "try-1")
    assert pocket(*retry, fails=2)["error"]["code"] == "payment-still-open"
    pocket("cancel")
    if mined == "after":
        assert waiting(pocket, *retry)["replaces"] == first["id"]
    pocket.node.confirm(kept)
    assert pocket(*retry, fails=11)["outcome"] == "already_paid"
    assert [p["reason"] for p in pocket("payments")["payments"]] == [None, "duplicate"][
        : 1 + (mined == "after")
    ]
    assert times_paid(pocket) == 1


def test_a_withdrawal_frees_the_coins_and_the_next_payment_makes_it_final(pocket):
    payment, kept = withheld(pocket)
    reply = pocket("cancel")
    assert (reply["outcome"], reply["payment"]["status"], reply["payment"]["final"]) == (
        "not_paid",
        "withdrawn",
        False,
    )
    assert "can still be mined" in pocket.said
    assert pocket("balance")["available_sats"] == 270_000
    pocket(*OTHER)
    [other] = pocket.node.pool.values()
    assert set(other.spends) & set(kept.spends)
    mine(pocket, 5)
    assert not shown(pocket, payment)["final"]
    mine(pocket, 1)
    assert shown(pocket, payment)["final"]


def test_cancel_on_chain_makes_a_withdrawal_final(pocket):
    payment, kept = withheld(pocket)
    pocket("cancel")
    assert pocket("cancel", "--on-chain", *NOW)["payment"]["status"] == "cancelling"
    [cancel] = pocket.node.pool.values()
    assert set(cancel.spends) == set(kept.spends)
    mine(pocket, 6)
    assert (shown(pocket, payment)["status"], shown(pocket, payment)["final"]) == ("cancelled", True)


def test_a_repeated_cancel_does_not_hit_an_older_payment(pocket):
    older = pocket(*OTHER)["payment"]
    waiting(pocket)
    pocket("cancel")
    assert pocket("cancel", fails=2)["error"]["code"] == "no-unconfirmed-payment"
    assert shown(pocket, older)["status"] == "broadcast"


def test_cancel_without_a_fee_pays_the_least_that_replaces(pocket):
    original = pocket(*PAY[:3], "--fee", "20sat/vB", *NOW)
    cancel = pocket("cancel", *NOW)
    [tx] = pocket.node.pool.values()
    assert 0 <= cancel["fee_sats"] - original["fee_sats"] - tx.vsize <= 2


def test_cancelling_a_confirmed_payment_is_too_late(pocket):
    payment = pocket(*PAY)["payment"]
    mine(pocket, 1)
    assert pocket("cancel", payment["id"][:8], fails=11)["outcome"] == "already_paid"


def test_a_refused_bump_leaves_the_payment_standing(pocket):
    first = pocket(*PAY)
    pocket.fault = Refused("fee too high")
    assert pocket("bump", "--fee", "90sat/vB", fails=4)["payment"]["status"] == "broadcast"
    assert pocket(*PAY)["txid"] == first["txid"]


def test_a_waiting_bump_does_not_suggest_cancelling_the_payment(pocket):
    pocket(*PAY)
    pocket.fault = Waiting("for an owner")
    text = pocket("bump", "--fee", "9sat/vB", *NOW, fails=5)["error"]["text"]
    assert ("earlier transaction stands" in text, "assent cancel" in text) == (True, False)


@pytest.mark.parametrize("is_elsewhere", [False, True])
def test_a_broadcast_is_reported_once_whichever_process_makes_it(pocket, monkeypatch, is_elsewhere):
    def elsewhere(wallet, **options):
        return Broadcaster(replace(wallet, progress=ignore), **options)

    if is_elsewhere:
        monkeypatch.setattr("assent._client.payments.driving.rounds.Broadcaster", elsewhere)
        monkeypatch.setattr(
            Broadcaster, "reported", property(lambda _: set(), lambda *_: None), raising=False
        )
    txid = pocket(*PAY)["txid"]
    assert pocket.said.count(f"broadcast: {txid}") == 1
    pocket(*PAY)
    assert "broadcast: " not in pocket.said


def test_a_refused_cancellation_does_not_lock_the_coins_for_ever(pocket):
    coin = pocket("coins")["coins"][0]["coin"]
    pocket(*PAY, "--coins", coin)
    pocket.fault = Refused("by the owners")
    assert pocket("cancel", fails=4)["payment"]["status"] == "cancelling"
    pocket.fault = None
    pocket.node.pool.clear()
    pocket("history")
    assert pocket.node.pool == {}, "a stopped payment is not broadcast again"
    pocket(*OTHER, "--coins", coin)


def test_chosen_coins_withdraw_the_unsigned_payment_that_reserves_them(pocket):
    coin = pocket("coins")["coins"][0]["coin"]
    unsigned = waiting(pocket, *PAY, "--coins", coin)
    pocket(*OTHER, "--coins", coin)
    assert unsigned["id"][:12] in pocket.said
    assert shown(pocket, unsigned)["status"] == "withdrawn"


def test_a_cancelled_payment_cannot_be_mined_once_a_conflict_is_confirmed(pocket, monkeypatch):
    monkeypatch.setattr("assent._client.payments.results.results.RULED_OUT", "in other words")

    def listed():
        assert run(["payments", unsigned["id"], "--datadir", "client"]) == 0
        return pocket.capsys.readouterr().out

    coin = pocket("coins")["coins"][0]["coin"]
    unsigned = waiting(pocket, *PAY, "--coins", coin)
    pocket("cancel")
    pocket(*OTHER, "--coins", coin)
    assert "cancelled, not sent (can still be mined)" in listed()
    pocket.node.confirm()
    assert "cancelled, not sent (not final yet)" in listed()
    assert shown(pocket, unsigned)["condition"] == "ruled_out"
    assert shown(pocket, unsigned)["status"] == "withdrawn"


def test_an_unapproved_payment_expires_after_a_day(pocket, monkeypatch):
    payment, clock = waiting(pocket, *PAY, "--key", "order-1"), time.time
    monkeypatch.setattr(time, "time", lambda: clock() + 23 * 3600)
    assert shown(pocket, payment)["status"] == "awaiting_approval"
    monkeypatch.setattr(time, "time", lambda: clock() + 25 * 3600)
    reply = pocket(*PAY, "--key", "order-1", fails=6)
    assert (reply["outcome"], reply["payment"]["reason"]) == ("not_paid", "expired")


def test_a_spend_by_another_client_fails_the_payment(pocket):
    payment = pocket(*PAY)["payment"]
    [ours] = pocket.node.pool.values()
    pocket.node.confirm(pocket.node.tx(ours.spends, [(STRANGER, 70_000)]))
    assert (shown(pocket, payment)["status"], shown(pocket, payment)["reason"]) == ("failed", "conflict")


def test_each_coin_counts_once_in_the_balance(pocket):
    first, second, _ = (
        coin["coin"] for coin in sorted(pocket("coins")["coins"], key=lambda coin: -coin["sats"])
    )
    waiting(pocket, *PAY, "--coins", first)
    for coin in (first, second):
        pocket("label", coin, "--freeze")
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(5), 7_000)], minted=True))
    sums = {
        name.removesuffix("_sats"): sats for name, sats in pocket("balance").items() if name.endswith("_sats")
    }
    assert sums == {
        "channel_reserve": 0,
        "ready": 270_000,
        "waiting": 7_000,
        "reserved": 100_000,
        "frozen": 90_000,
        "available": 80_000,
        "unconfirmed": 7_000,
        "in_swaps": 0,
    }


def test_an_unknown_balance_is_an_error_and_a_stale_one_has_its_age(pocket):
    pocket.node.away = True
    assert pocket("balance", fails=9)["error"]["code"] == "never-synced"
    pocket.node.away = False
    pocket("balance")
    pocket.node.away = True
    stale = pocket("balance")
    assert (stale["available_sats"], stale["online"], stale["synced_time"]) == (
        270_000,
        False,
        pocket.node.time_at(1),
    )
    assert " old, which may be out of date" in pocket.said


def test_the_request_carries_the_note_and_the_names(pocket, monkeypatch):
    notes, ask = [], signing.ask

    def noting(client, subject, *arguments, **options):
        notes.append((subject.note, [claim.name for claim in subject.names]))
        return ask(client, subject, *arguments, **options)

    monkeypatch.setattr(signing, "ask", noting)
    pocket("label", MINER, "Acme")
    payment = pocket(*PAY, "--note", "rent\x1b[2J")["payment"]
    pocket("bump", "--fee", "9sat/vB", *NOW)
    assert notes == [("rent\x1b[2J", ["Acme"])] * 2
    for name in ((), (payment["txid"],)):
        assert run(["payments", *name, "--datadir", "client"]) == 0
        text = pocket.capsys.readouterr().out
        assert ("Acme" in text, "rent\\x1b" in text, "\x1b" in text) == (True, True, False)


def test_a_bump_does_not_lift_the_users_choice_of_coins(pocket):
    parent = pocket(*OTHER)
    [first] = pocket.node.pool.values()
    pocket("bump", "--fee", "4sat/vB", *NOW)
    change = next(coin["coin"] for coin in pocket("coins")["coins"] if not coin["confirmations"])
    child = pocket(*PAY, "--coins", change)["payment"]
    pocket("bump", "--fee", "9sat/vB", *NOW)
    pocket.node.confirm(first)
    assert (shown(pocket, parent["payment"])["status"], shown(pocket, child)["reason"]) == (
        "confirmed",
        "conflict",
    )


@pytest.mark.parametrize(
    ("second", "outcome", "times"), [((), "paid", 2), (("--replaces", "a"), "already_paid", 1)]
)
def test_a_named_retry_is_not_answered_by_another_order_of_the_same_amount(pocket, second, outcome, times):
    waiting(pocket, *PAY, "--key", "a")
    pocket("cancel", "a")
    pocket(*PAY, "--key", "b", *second)
    mine(pocket, 1)
    assert pocket(*PAY, "--key", "a-2", "--replaces", "a", fails=11 if second else 0)["outcome"] == outcome
    assert times_paid(pocket) == times


def test_a_payment_that_a_block_has_had_does_not_expire_after_a_reorg(pocket, monkeypatch):
    pocket.without_evidence(*PAY, passes_on=True)
    mine(pocket, 1)
    [payment], clock = pocket("payments")["payments"], time.time
    monkeypatch.setattr(time, "time", lambda: clock() + 25 * 3600)
    pocket.node.undo(1)
    mine(pocket, 2)
    assert shown(pocket, payment)["status"] == "broadcast"


@pytest.mark.parametrize(
    ("command", "exit_code"),
    [
        (("pay", "--batch", "gone.csv"), 3),
        (("pay", "nobody", "5000sat"), 2),
        (("pay", MINER, "5001sat"), 2),
        ((*PAY, "--fee", "2"), 2),
    ],
)
def test_a_mistake_never_calls_a_paid_key_not_paid(pocket, command, exit_code):
    pocket(*PAY, "--key", "wages")
    assert pocket(*command, "--key", "wages", fails=exit_code)["outcome"] is None


def test_a_mistake_with_an_unused_key_is_not_paid(pocket):
    assert pocket("pay", "nobody", "5000sat", "--key", "unused", fails=2)["outcome"] == "not_paid"


def test_a_command_that_is_always_overtaken_gives_up(pocket, monkeypatch):
    def overtaken(*_, **__):
        raise StalePlan("the wallet has changed")

    monkeypatch.setattr(PaymentCommand, "_instruct_once", overtaken)
    reply = pocket(*PAY, fails=3)
    assert (reply["error"]["code"], reply["outcome"]) == ("concurrent-payment", "not_paid")


def test_a_retry_that_is_not_stored_reports_the_payment_that_can_still_pay(pocket):
    first = pocket(*PAY, "--key", "old")["payment"]["id"]
    early = pocket(*PAY, "--key", "new", "--replaces", "old", fails=2)
    assert (early["error"]["code"], early["outcome"]) == ("payment-still-open", "pending")
    assert early["payment"]["id"] == first
    stopped = waiting(pocket, *OTHER, "--key", "stopped")["id"]
    pocket("cancel", "stopped")
    large = pocket("pay", MINER, "5 BTC", "--key", "new", "--replaces", "stopped", fails=9)
    assert (large["outcome"], large["payment"]["id"], large["payment"]["final"]) == (None, stopped, False)


def test_a_mistake_never_calls_a_repeat_or_a_retry_not_paid(pocket):
    pocket(*PAY, "--key", "old")
    for words, exit_code in (
        ((*PAY, "--fee", "x"), 2),
        ((*PAY, "--key", ""), 2),
        ((*PAY, "--wallet", "nowhere"), 3),
        ((*PAY, "--key", "new", "--replaces", "odl"), 2),
        (("pay", MINER, "30000"), 2),
        (("pay", MINER, "30000", "--key", "new", "--replaces", "old"), 2),
        (("pay", "--batch", "gone.csv"), 3),
    ):
        assert pocket(*words, fails=exit_code).get("outcome") is None, words


def test_a_wallet_that_could_never_read_the_chain_does_not_call_a_bill_unpaid(pocket, monkeypatch):
    def unreachable(*_):
        raise ChainFault("down")

    for file in Path("client/regtest").glob("coins-*"):
        file.unlink()
    monkeypatch.setattr("assent._client.syncing.state.connect_backends", unreachable)
    new_bill = ("pay", MINER, "33_333sat", "--fee", "2sat/vB", *NOW)  # other tests leave PAY open
    assert pocket(*new_bill, fails=9)["outcome"] is None


@pytest.mark.parametrize("words", [("cancel",), ("bump", "--fee", "20sat/vB")])
def test_a_replacement_that_a_freeze_stops_says_that_the_payment_is_on_its_way(pocket, words):
    payment = pocket(*OTHER)["payment"]["id"]
    pocket.fault = Refused("the wallet is frozen", code="policy-frozen")
    reply = pocket(words[0], payment, *words[1:], fails=4)
    assert "can still be mined" in reply["error"]["text"]
