"""The payment screen in every state that the first device reports, at three sizes, light and dark."""

from contextlib import closing
from typing import get_args

import pytest
from handset import reports
from handset.reports import ENTRIES, STATES
from handset.viewer import Viewer
from msgspec.structs import replace

from assent._client.payment_state.model import InvoiceStage
from cluster.records.payments import StopReason
from cluster.requests.wallet_payloads import OutputShown, Status, VerdictShown

pytestmark = pytest.mark.slow

HOSTILE = '<img src=x onerror="window.ran=1">”\u202e{text}' + "x" * 150


@pytest.fixture(scope="module")
def at(browser):
    viewer = Viewer(browser)
    with closing(viewer.phone):
        yield viewer
    viewer.server.shutdown()


def opens(at, payment, heading):
    at.worker.acts["payment"] = lambda **_: reports.shown(payment)
    at.worker.acts["holdings"] = reports.holdings([payment])
    at.phone.reload()
    at.phone.press((payment.outputs[0].name or payment.note)[:8])
    at.phone.sees(heading)
    at.phone.reads("Requested")


def test_the_states_cover_all_that_a_first_device_can_report():
    payments = [payment for payment, _ in STATES.values()]
    assert {payment.status for payment in payments} == set(get_args(Status))
    assert {payment.reason for payment in payments} >= set(StopReason) - {
        StopReason.WITHDRAW,
        StopReason.CANCEL,
    }
    early = {InvoiceStage.UNFUNDED, InvoiceStage.LOCKUP_BROADCAST}  # shown like a waiting and a locked one
    stages = {payment.with_json_stage().invoice.stage for payment in payments if payment.invoice}
    assert stages == set(InvoiceStage) - early


@pytest.mark.parametrize("name", STATES)
def test_each_state_of_a_payment(at, looked, name):
    payment, heading = STATES[name]
    opens(at, payment, heading)
    if payment.approvals and name != "speeding-up":
        at.phone.reads("of 2 approvals")
    if (facts := reports.shown(payment))["can_cancel"]:
        at.phone.reads("Cancel payment")
    text = at.phone.text
    assert ("Speed up" in text, "Cancel payment" in text) == (facts["can_bump"], facts["can_cancel"])
    assert ("158\u202f243" in text) == bool(payment.number)
    is_struck = (
        at.phone.run("getComputedStyle(document.querySelector('.amount span')).textDecorationLine") != "none"
    )
    assert is_struck == (payment.status in ("failed", "withdrawn", "cancelled"))
    looked(at.phone, f"state-{name}", everywhere=True)


@pytest.mark.parametrize("name", ENTRIES)
def test_each_state_of_a_transaction_without_a_payment(at, looked, name):
    entry, heading = ENTRIES[name]
    at.worker.acts["holdings"] = reports.holdings(history=[entry])
    at.opens("history", wallet="savings")
    at.phone.press(entry.label or "Only a fee")
    at.phone.sees(heading)
    looked(at.phone, f"state-{name}", everywhere=True)


def test_hostile_names_and_notes_stay_text(at, looked):
    output = OutputShown(reports.MINER, 600_000, HOSTILE)
    opens(at, replace(reports.WAITING, outputs=(output,), note=HOSTILE), "Waiting for approval")
    assert at.phone.text.count('“<img src=x onerror="window.ran=1">"\\u{202e}{text}x') == 2
    looked(at.phone, "hostile-payment")
    at.worker.acts["holdings"] = reports.holdings(history=[replace(reports.SALARY, label=HOSTILE)])
    at.opens("history", wallet="savings")
    at.phone.reads("<img src=x")
    looked(at.phone, "hostile-history")
    assert at.phone.run("[window.ran, document.querySelectorAll('main img').length]") == [None, 0]


def test_a_treasurers_refusal_and_a_device_that_is_off_are_named(at):
    said = VerdictShown("home", "online", "refuse", ("policy-person-no",))
    opens(at, replace(reports.REFUSED, approvals=(said,)), "Refused, not sent")
    at.phone.reads("because a treasurer did")
    opens(at, replace(reports.WAITING, approvals=(VerdictShown("home", "unreachable", None, ()),)), "Waiting")
    at.phone.reads("“home” is not connected")
