# tier: all
"""Paying, bumping and cancelling under policies that demand an intent, as `configs/enterprise/base.yaml` does."""

import re
import shlex
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.http_api import PaperApi
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of, submission

import assent
from assent._client.payments.order import Intending
from cluster.admin.control.payee_requests import PayeeNames
from taproot import Network, script_to_address

INTENTS = POLICY.replace("max_share: unlimited", "max_share: 1%") + "intents: {from: [client]}\n"
ONE, TWO, THREE = (script_to_address(script_of(number), Network.REGTEST) for number in (1, 2, 3))
NOW = ("--fee", "2sat/vB", "--wait", "0s")
PAY = ("pay", ONE, "500_000sat", *NOW)


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    made = QueuePocket(a_home(tmp_path, policy=INTENTS), monkeypatch, capsys)
    made.node.paid = 2.0
    made.earn(1_000_000, 2_000_000, 3_000_000)
    made("balance")
    return made


def make(pocket, file, *words, fails=0):
    return pocket("intent", "make", *words, "--out", file, *PASS, fails=fails)


def advised(reply) -> list[str]:
    """Return the arguments of the `assent intent make` that an error advises."""
    command = re.search(r"`assent intent make (.*?) --out FILE`", reply["error"]["text"])[1]
    return shlex.split(command.replace("AMOUNT", "4_000sat"))


def coins(pocket) -> dict[int, str]:
    return {coin["sats"]: coin["coin"] for coin in pocket("coins")["coins"]}


def test_one_flag_signs_the_intent_and_a_repeat_pays_nothing_more(pocket):
    refused = pocket(*PAY, fails=4)
    assert "--sign-intent" in refused["error"]["text"]
    assert pocket(*PAY, "--sign-intent")["outcome"] == "paid"
    assert pocket(*PAY, "--sign-intent")["outcome"] == "already_paid"
    assert (pocket.payees(), pocket.count_requests()) == ([1], 2)


def test_the_advice_of_a_refusal_pays_a_bill_with_a_key(pocket):
    refused = pocket(*PAY, "--key", "bill", fails=4)
    make(pocket, "bill.intent", *advised(refused))
    assert "--replaces" not in refused["error"]["text"]
    retry = (*PAY, "--key", "bill", "--intent", "bill.intent")
    assert pocket(*retry)["outcome"] == "paid"
    pocket.node.confirm()
    pocket.skip(3)
    assert pocket(*retry)["outcome"] == "already_paid"  # although the intent is spent and has expired


def test_a_key_that_was_refused_for_want_of_an_intent_pays_once_with_one(pocket):
    pay = (*PAY, "--key", "bill")
    first = pocket(*pay, fails=4)["payment"]["id"]
    assert pocket(*pay, fails=4)["payment"]["id"] == first
    paid = pocket(*pay, "--sign-intent")["payment"]
    assert (paid["replaces"], pocket.info("bill").id) == (first, paid["id"])
    pocket.node.confirm()
    for database in Path("client").rglob("coins-*"):
        database.unlink()
    for words in (pay, (*pay, "--sign-intent")):
        assert pocket(*words)["outcome"] == "already_paid"
    assert pocket(*PAY, "--key", "new", "--replaces", first, "--sign-intent", fails=11)
    assert pocket.count_requests() == 2


@pytest.mark.parametrize("retry", [("--replaces", "bill"), ()], ids=["named", "equal"])
def test_such_a_key_stays_stopped_once_another_has_paid_its_bill(pocket, retry):
    pocket(*PAY, "--key", "bill", fails=4)
    pocket(*PAY, "--key", "bill-2", *retry, "--sign-intent")
    pocket(*PAY, "--key", "bill", "--sign-intent", fails=4)
    assert (len(pocket.payments()), pocket.payees()) == (2, [1])


def test_a_key_stays_stopped_after_any_other_refusal(pocket):
    for name in pocket.world.node_names:
        pocket.world.adopt(name, INTENTS + f"deny: [{{name: blocked, when: {{pays_any: [{ONE}]}}}}]\n")
    refused = pocket(*PAY, "--key", "bill", fails=4)
    assert "--replaces" in refused["error"]["text"]
    pocket(*PAY, "--key", "bill", "--sign-intent", fails=4)
    assert (len(pocket.payments()), pocket.count_requests()) == (1, 1)


def test_a_queue_with_an_intent_is_refused_with_what_to_do(pocket):
    error = pocket(*PAY, "--queue", "--sign-intent", fails=2)["error"]
    assert "repeat the command without --queue" in error["text"]


def test_intents_by_name_get_coins_of_their_own_which_other_payments_leave_alone(pocket):
    pocket("label", ONE, "acme")
    first = make(pocket, "1.intent", "acme", "500,000", "sat")
    second = make(pocket, "2.intent", "--to", "acme", "--amount", "600_000sat")
    assert first["coin"] != second["coin"]
    pocket("pay", THREE, "500_000sat", *NOW, "--sign-intent")
    pocket("pay", "acme", "600_000sat", *NOW, "--intent", "2.intent")
    pocket("pay", "acme", "500_000sat", *NOW, "--intent", "1.intent")
    assert pocket.payees() == [1, 1, 3]


def test_an_intent_that_does_not_fit_stores_nothing(pocket):
    make(pocket, "i", ONE, "500_000sat", "--max-fee", "400sat")
    make(pocket, "gone", ONE, "500_000sat", "--coin", "ab" * 32 + ":0")
    for words, status, code in (
        (("pay", TWO, "500_000sat", *NOW, "--intent", "i"), 2, "intent-mismatch"),
        (("pay", ONE, "500_001sat", *NOW, "--intent", "i"), 2, "intent-mismatch"),
        (("pay", ONE, "500_000sat", "--fee", "9sat/vB", "--intent", "i"), 2, "intent-fee-too-low"),
        ((*PAY, "--intent", "gone"), 9, "intent-coin-unavailable"),
        ((*PAY, "--intent", "pass"), 2, "invalid-intent"),
        ((*PAY, "--intent", "i", "--sign-intent"), 2, "invalid-intent"),
    ):
        assert pocket(*words, fails=status)["error"]["code"] == code
    pocket.skip(3)
    assert "expired" in pocket(*PAY, "--intent", "i", fails=2)["error"]["text"]
    assert pocket.payments() == []


def test_a_bump_and_a_cancellation_each_need_a_new_intent(pocket):
    make(pocket, "pay", ONE, "500_000sat")
    pocket(*PAY, "--intent", "pay")
    bump = ("bump", "--fee", "5sat/vB", "--wait", "0s")
    assert pocket(*bump, "--intent", "pay", fails=2)["error"]["code"] == "intent-needed"
    make(pocket, "bump", *advised(pocket(*bump, fails=2)))
    bumped = pocket(*bump, "--intent", "bump")["txid"]
    assert pocket(*bump, "--intent", "bump")["txid"] == bumped
    assert pocket("bump", "--fee", "7sat/vB", "--wait", "0s", "--sign-intent")["txid"] != bumped
    assert pocket.payees() == [1]
    make(pocket, "cancel", *advised(pocket("cancel", "--wait", "0s", fails=2)))
    assert pocket("cancel", "--wait", "0s", "--intent", "cancel")["payment"]["status"] == "cancelling"
    assert pocket.payees() == []


def test_a_bump_conflicts_with_its_payment_whichever_coin_its_intent_names(pocket):
    named = coins(pocket)
    pocket(*PAY, "--coins", named[1_000_000], "--sign-intent")
    make(pocket, "bump", ONE, "500_000sat", "--coin", named[3_000_000], "--max-fee", "3_000sat")
    pocket("bump", "--fee", "5sat/vB", "--wait", "0s", "--intent", "bump")
    [replacement] = pocket.node.pool.values()
    assert set(map(str, replacement.spends)) == {named[1_000_000], named[3_000_000]}


def test_a_new_intent_replaces_the_request_that_waits_with_an_older_one(pocket):
    for name in pocket.world.node_names:
        pocket.world.adopt(name, INTENTS.replace("then: approve", "then: ask"))
    everything = ("pay", "--all", MINER, *NOW)  # without change, both attempts have the same txid
    sats = pocket(*everything, "--dry-run")["fee_sats"]
    for file, life in (("short", "1h"), ("long", "2d")):
        make(
            pocket,
            file,
            MINER,
            f"{6_000_000 - sats}sat",
            "--coin",
            coins_of(pocket),
            "--max-fee",
            "900sat",
            "--expires",
            life,
        )
        pocket(*everything, "--intent", file, fails=5)
    pocket.skip(2)
    pocket.answer(bytes.fromhex(pocket.payments()[-1]["request_id"]))
    assert pocket(*everything, "--intent", "long")["outcome"] == "paid"


def coins_of(pocket) -> str:
    return coins(pocket)[1_000_000]


def displace(pocket, child):
    """Have a payment's change spent by `child`, and then replace that payment."""
    first = pocket(
        "pay", TWO, "5_000_000sat", "--coins", ",".join(coins(pocket).values()), *NOW, "--sign-intent"
    )
    child()
    pocket("cancel", first["payment"]["id"], "--wait", "0s", "--sign-intent")
    pocket.node.confirm()


def test_a_displaced_payment_waits_for_a_new_intent_under_its_key(pocket, monkeypatch):
    pay = (*PAY, "--key", "bill")

    def wait_for_owners():
        with monkeypatch.context() as patch:
            patch.setattr("assent._client.payments.driving.signer.Signer.request", lambda *_: None)
            pocket(*pay, "--sign-intent", fails=5)

    displace(pocket, wait_for_owners)
    with pocket.serving():
        pocket.serve(10)
    assert (pocket.info("bill").status, pocket.payees()) == ("queued", [])
    assert pocket(*pay, fails=5)["error"]["code"] == "intent-needed"
    assert pocket(*pay, "--sign-intent")["outcome"] == "paid"
    assert pocket.payees() == [1]


def test_a_token_brings_its_intents_and_the_service_signs_none(pocket):
    make(pocket, "pay", ONE, "500_000sat")
    with PaperApi(pocket).running() as api, pocket.serving():
        shop, intent = api.client(), Path("pay").read_text()
        assert shop.pay("wrong", 500_000, TWO, intent=intent).error == (422, "intent-mismatch")
        assert shop.pay("junk", 500_000, ONE, intent="junk").error == (422, "invalid-intent")
        assert shop.pay("bare", 500_000, TWO).status == 201
        paid = shop.pay("meant", 500_000, ONE, intent=intent, batch=True)["payment"]["id"]
        assert pocket.serve(30, lambda: pocket.payees() == [1] and pocket.info("bare").status == "failed")
        assert shop.payment(paid)["batch"] is None
        assert shop.pay("meant", 500_000, ONE, intent=intent).status == 200
        assert shop.post(f"payments/{paid}/bump", {"fee_rate": 5}).error == (422, "intent-needed")
        make(pocket, "bump", *advised(pocket("bump", paid, "--fee", "5sat/vB", fails=2)))
        shop.post(f"payments/{paid}/bump", {"fee_rate": 5, "intent": Path("bump").read_text()})
        assert pocket.serve(30, lambda: [a.broadcast for a in pocket.info("meant").attempts] == [False, True])
    assert pocket.codes(submission(3, intent=Intending(signs=True))) == ["invalid-payment"]


def test_a_repeat_of_its_own_token_brings_a_new_intent_for_a_queued_payment(pocket):
    make(pocket, "gone", ONE, "500_000sat", "--coin", "ab" * 32 + ":0")
    make(pocket, "good", ONE, "500_000sat")
    with PaperApi(pocket).running() as api, pocket.serving():
        shop, good = api.client(), Path("good").read_text()
        shop.pay("bill", 500_000, ONE, intent=Path("gone").read_text())
        api.client().pay("bill", 500_000, ONE, intent=good)
        pocket.serve(70)
        assert "make a new intent" in pocket.info("bill").explanation
        assert shop.pay("bill", 500_000, ONE, intent=good).status == 200
        assert pocket.serve(90, lambda: pocket.payees() == [1])


def test_python_previews_pays_bumps_and_cancels_with_intents(pocket):
    make(pocket, "pay", ONE, "500_000sat")
    intent = Path("pay").read_text()
    with assent.Wallet.open("client", passphrase="correct horse") as wallet:
        assert {v.decision for v in wallet.preview(ONE, 500_000, intent=intent).verdicts} == {"approve"}
        assert wallet.pay(ONE, 500_000, key="bill", intent=intent).outcome == "paid"
        assert wallet.pay(TWO, 500_000, key="other", sign_intent=True).outcome == "paid"
        wallet.bump_fee("bill", fee="6sat/vB", sign_intent=True)
        wallet.cancel("other", sign_intent=True)
    assert pocket.payees() == [1]


@pytest.mark.parametrize("words", [("acme", "500_000sat"), ("--to", "acme", "--amount", "500_000sat")])
def test_an_intent_knows_the_name_that_a_proposal_has_added(pocket, monkeypatch, words):
    node = SimpleNamespace(_call=lambda *_: PayeeNames({ONE: "acme"}))
    monkeypatch.setattr("assent._client.addresses.payee_names._own_node", lambda _: node)
    make(pocket, "pay", *words)
    assert pocket(*PAY, "--intent", "pay")["outcome"] == "paid"
