# tier: all
"""The dashboard offers to cancel a payment that a freeze has stopped, and to send it again."""

import pytest
from handset.browser import missing
from ui.test_bookkeeping import address, confirms, look, pages  # noqa: F401
from worlds.btcd import program
from worlds.desks import a_company
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with a_company(tmp_path_factory.mktemp("company")) as made:
        made.btcd.give(made("home", "receive")["address"], 2_000_000, 3)
        made.btcd.mine(1)
        yield made


def enters(page, to):
    page.press("Send")
    page.type("To", to)
    page.type("Amount", "250000")
    page.press("Continue")


@pytest.mark.parametrize("name", ["home", "office"])
def test_a_payment_is_cancelled_and_sent_again(company, pages, name):  # noqa: F811
    page, desk, to = pages(name), company.desk(name), address(name)
    page.reads("6\u202f000\u202f000")
    enters(page, to)
    page.at("review")
    confirms(page, name)
    page.at("payment")
    desk.ask("freeze", wallet="savings")
    page.reads("The wallet was frozen here")
    desk.ask("thaw", desk.secret(), wallet="savings")
    page.reads("The freeze is over")
    look(page, f"thawed-{name}")
    if name == "home":
        page.press("Cancel and send again")
    else:  # it has only the first device's word that the payment is its own
        enters(page, to)
    page.sees("Cancel it, and send it again?")
    confirms(page, name)
    page.at("review")
    confirms(page, name)
    page.at("payment")
    paying = [it for it in company("home", "payments")["payments"] if it["outputs"][0]["address"] == to]
    assert sorted(payment["status"] for payment in paying) == ["awaiting_approval", "withdrawn"]


def test_a_cancellation_that_only_owners_can_approve_waits_for_no_treasurer(company):
    words = ("--fee", "2sat/vB", "--wait", "0s", "--key", "taken-back")
    paid = company("home", "pay", address("Rent"), "250000sat", *words, unlocks=True, exits=5)["payment"]
    for name in ("anna", "ben"):
        company(name, "approve", paid["request_id"], "--yes", unlocks=True)
    eventually(lambda: company.btcd("getrawmempool"))
    company("anna", "freeze", unlocks=True)
    cancelling = company("home", "cancel", "taken-back", "--wait", "0s", unlocks=True, exits=5)["payment"]
    request_id, desk = cancelling["request_id"], company.desk("ben")
    desk("live", secret=desk.secret())
    eventually(lambda: request_id in [it["id"] for it in company("ben", "pending", unlocks=True)["others"]])
    eventually(lambda: request_id in [it["id"] for it in desk.ask("open")["open"]])
    eventually(lambda: request_id not in [it["id"] for it in desk.ask("pending")["pending"]])


def test_a_treasurer_who_asks_for_the_status_is_told_where_it_is(company):
    done = company.devices.run("ben", "status")
    assert done.returncode == 3 and "`assent ui`" in done.stderr
