# tier: all
"""The default set-up adds a payee, lowers a limit and removes the payee in Chromium. One story, in order."""

from contextlib import ExitStack, closing

import pytest
from e2e.joined import Devices
from handset.browser import Browser, missing
from ui.test_bookkeeping import address, confirms, look
from worlds.btcd import FAUCET, Btcd, program
from worlds.desks import Company
from worlds.waiting import eventually

from assent_migrations.ready_policies import as_in_15

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]

LANDLORD = address("Landlord")


@pytest.fixture(scope="module")
def solo(tmp_path_factory):
    root = tmp_path_factory.mktemp("solo")
    devices = Devices(root, names=("home", "laptop", "spare"))
    with Btcd(root / "btcd", FAUCET) as btcd, closing(devices), ExitStack() as stack:
        btcd.mine(450)
        btcd.give(devices.all_the_way(), 50_000_000, 1)
        btcd.mine(1)
        for person in devices.people.values():
            person.is_warm = True
        made = Company(devices, btcd, stack)
        made("home", "chain", "use", btcd.where)
        yield made


@pytest.fixture(scope="module")
def browser():
    with closing(Browser(is_light=True)) as made:
        yield made


@pytest.fixture
def opens(solo, browser):
    with ExitStack() as stack:

        def open_from_overview(name, button):
            page = stack.enter_context(closing(browser.phone(solo.desk(name).link(), width=1440, height=900)))
            page.at("home")
            page.press(button)
            return page

        yield open_from_overview


def shows_on(page, text, *views):
    for view in views:
        page.press(view)
        page.reads(text)
        page.idle()
        yield view.lower()


def test_one_proposal_lists_the_payee_by_name_while_it_waits(solo, opens):
    home = opens("home", "Payees")
    home.press("Propose a payee")
    home.type("Name", "Landlord")
    home.type("Address", LANDLORD)
    home.press("Continue")
    home.sees("Propose this payee?")
    confirms(home, "home")
    home.sees("The payee is proposed")
    look(home, "solo-proposed")
    home.press("Done")
    for view in shows_on(home, "It still waits on “home” and “laptop”", "Overview", "Limits", "Payees"):
        assert "Landlord" in home.text
        look(home, f"solo-waiting-{view}")
    laptop = opens("laptop", "home proposes a payee")
    laptop.reads("The wait on this device begins when you approve")
    look(laptop, "solo-asked")
    confirms(laptop, "laptop")
    home.reads("No consent is missing now")


def test_two_days_later_it_is_paid_by_name_without_a_question(solo, opens):
    solo.restart_later(49 * 3_600, "laptop")
    eventually(lambda: solo.desk("home").ask("payees")["payees"] == [])
    [payee] = solo.desk("home")("payee-list", wallet="savings", fresh=True)["payees"]
    assert (payee["to"], payee["name"], payee["rules"]) == (LANDLORD, "Landlord", "listed")
    home = opens("home", "Send")
    home.at("send")
    home.type("To", "landlord")
    home.type("Amount", "500000")
    home.press("Continue")
    home.at("review")
    confirms(home, "home")
    home.sees("Sent, not confirmed yet")
    solo.btcd.mine(1)


def test_a_refusal_frees_the_coins_without_a_dialog(solo, opens):
    desk = solo.desk("home")
    draft = desk("draft", wallet="savings", to=address("Stranger"), amount="1200000 sat")
    desk("pay", spend=draft["spend"], secret=desk.secret())
    laptop = opens("laptop", "Review")
    laptop.at("approval")
    laptop.press("Refuse")
    laptop.sees("Cancelled, not sent")
    look(laptop, "solo-refused")
    assert desk("holdings", wallet="savings", fresh=True)["reserved_sats"] == 0


def test_a_lower_limit_stays_in_view_while_another_device_keeps_the_old_one(opens):
    home = opens("home", "Limits")
    home.press("Change limits")
    home.at("edit-limits")
    home.type("Largest payment", "50000")
    home.press("Review the change")
    home.sees("Propose these amounts?")
    assert "Small payments: a payment up to" in home.text and "ocket-money" not in home.text
    look(home, "solo-review-amounts")
    confirms(home, "home")
    home.sees("home proposes other amounts")
    for view in shows_on(home, "It still waits on “laptop”", "Overview", "Limits"):
        assert "The new amounts are in force on “home”" in home.text
        look(home, f"solo-lowered-{view}")


def test_a_removal_stays_in_view_while_a_device_is_off(solo, opens):
    solo("laptop", "stop")
    home = opens("home", "Payees")
    home.press("Remove Landlord")
    home.sees("Remove this payee?")
    confirms(home, "home")
    home.sees("home removes a payee")
    for view in shows_on(home, "It may still be listed on “laptop”.", "Overview", "Limits", "Payees"):
        look(home, f"solo-removed-{view}")


def test_the_rules_of_release_15_are_offered_the_upgrade_that_takes_proposals(solo, opens, tmp_path):
    [policy] = solo.desk("home").ask("policy")["policies"]
    (tmp_path / "old.yaml").write_text(as_in_15({"solo": policy["text"]})["solo"])
    solo("home", "policy", "set", str(tmp_path / "old.yaml"), unlocks=True)
    home = opens("home", "Payees")
    home.reads("Newer rules are available")
    look(home, "solo-upgrade")
    home.press("Review the new rules")
    home.at("review-rules")
    look(home, "solo-upgrade-review")
    confirms(home, "home")
    eventually(lambda: solo.desk("home").ask("changes")["changes"])
    assert solo.desk("home")("upgrades", wallet="savings") == {"upgrades": []}
