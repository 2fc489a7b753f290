"""A reported payment's condition is a field, and never read from its text."""

from types import SimpleNamespace

import pytest
from msgspec import msgpack
from msgspec.structs import replace
from worlds.first_device import PAYMENT

from assent._client.payment_state.database.unrecorded import verdicts_in
from assent._client.payments.results import confirming
from assent._client.payments.results.unkept import Unkept
from assent._client.signing.awaited_words import awaited_condition, awaited_text
from assent.cli.money.payments import _attempt, _status
from assent.phone.reports import shown_info
from cluster.features.phone.device.wallet.payment_facts import payment_facts
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.payment_terms import PaymentCondition, Status
from cluster.protocol.records.journal import FrozenRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import read
from cluster.protocol.requests.service.payment_results import AttemptInfo, NodeVerdict, PaymentInfo


@pytest.mark.parametrize("condition", [*PaymentCondition, None])
@pytest.mark.parametrize("text", ["in other words", "the policy's delay ends at 10:00"])
def test_terminals_and_pages_get_the_condition_whatever_the_explanation(condition, text):
    info = replace(PAYMENT, explanation=text, condition=condition, perhaps_paid=True)
    sent = decode(encode(shown_info(info, "phone")), PaymentInfo)
    assert (sent.condition, sent.perhaps_paid) == (condition, True)
    assert (payment_facts(sent)["condition"], payment_facts(sent)["perhaps_paid"]) == (condition, True)


def test_verdicts_that_release_14_stored_are_understood():
    delay = NodeVerdict("home", "online", "wait", (), waits_for=("the policy's delay ends at 10:00",))
    owner = replace(delay, node="phone", waits_for=("the owner of phone must approve",))
    delay, owner = verdicts_in(msgpack.encode([delay, owner]))
    assert awaited_condition([delay]) is PaymentCondition.ONLY_DELAY
    assert awaited_condition([delay, owner]) is None
    assert awaited_text([delay, owner]).startswith("the owner")


@pytest.mark.parametrize(
    ("why", "by_rule"), [("a rule of the policy froze it", True), ("its owner froze it", False)]
)
def test_a_freeze_that_release_15_stored_says_whether_a_rule_made_it(why, by_rule):
    assert read(Record("frozen", bytes(32), msgpack.encode([7, why]))) == FrozenRecord(7, why, by_rule)


def test_a_payment_that_the_store_lacks_is_listed_so_whatever_the_explanation(monkeypatch):
    monkeypatch.setattr(confirming, "NOT_KEPT", "in other words")
    info = replace(PAYMENT, status=Status.QUEUED)
    unkept = Unkept(payments={info.id})
    assert _status(confirming._as_kept(info, unkept)) == "pending (not in the state store)"


def test_another_device_shows_the_rate_that_is_paid_or_none():
    attempt = AttemptInfo("ab" * 32, "pay", "", 4_359, 2_000, True, True, 0, None)
    unknown, output = replace(PAYMENT, attempts=(attempt,)), SimpleNamespace(amounts=str)
    assert "sat/vB" not in _attempt(output, unknown.attempts[0])
    info = replace(unknown, attempts=(replace(unknown.attempts[0], paid_rate_kvb=44_030),))
    [received] = decode(encode(shown_info(info, "phone")), PaymentInfo).attempts
    assert "fee 4_359sat at 44.03sat/vB" in _attempt(output, received)
