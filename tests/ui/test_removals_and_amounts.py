# tier: all
"""The ready company removes a payee and proposes amounts in Chromium. One story, in order."""

import pytest
from handset.browser import missing
from ui.test_bookkeeping import address, confirms, look, pages  # noqa: F401
from ui.test_inbox_on_the_page import company, opens, shows  # noqa: F401
from worlds.btcd import program
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]


def test_a_removal_needs_the_passphrase_and_says_if_no_device_listed_the_address(company, opens):  # noqa: F811
    for who in ("anna", "office"):
        page, to = opens(who, "Payees"), address(f"supplier of {who}")
        unproven = company.desk(who).ask("remove-payee", addresses=to, name="", wallet="")
        assert unproven["code"] == "passphrase-required"
        page.press("Remove a payee")
        page.type("Name or address", to)
        page.press("Continue")
        page.sees("Remove this payee?")
        assert shows(page, to)
        look(page, f"check-removal-{who}")
        confirms(page, who)
        page.sees(f"{who} removes a payee")
        page.reads("No device listed this address")
        assert "may now show a warning" in page.text
        look(page, f"removed-{who}")


def test_an_owner_proposes_amounts_and_a_treasurer_consents(company, opens):  # noqa: F811
    office = opens("office", "Limits")
    office.press("Change limits")
    office.at("edit-limits")
    office.type("This device's limit in 7 days", "900000000")
    office.press("Review the change")
    office.sees("Propose these amounts?")
    look(office, "review-amounts")
    confirms(office, "office")
    office.sees("office proposes other amounts")
    anna = opens("anna", "office proposes other amounts")
    anna.reads("Raised from")
    look(anna, "amounts-treasurer")
    confirms(anna, "anna")
    eventually(lambda: "anna" in company.desk("home").ask("payees")["payees"][0]["consents"])
    anna.press("Rules")
    anna.reads("office proposes other amounts")
    look(anna, "amounts-under-rules")
