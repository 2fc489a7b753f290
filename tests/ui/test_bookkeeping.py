# tier: all
"""The ready company keeps payees, pays a batch and lists its coins in Chromium. The tests are one story, in order."""

import os
import re
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from handset.browser import Browser, missing
from worlds.btcd import program
from worlds.desks import a_company
from worlds.waiting import eventually

from curve import tagged_hash
from taproot import Network, script_to_address

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]

MARKUP = "<img src=x onerror=window.hit=1>"


def address(name, network=Network.REGTEST):
    return script_to_address(b"\x00\x14" + tagged_hash("payee", name.encode())[:20], network)


STAFF = {"Ada Byron": 410_000, "Grace Hopper": 385_000, MARKUP: 120_000}
ROWS = [f"{name},{address(name)},{sats}" for name, sats in STAFF.items()]


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with a_company(tmp_path_factory.mktemp("company")) as made:
        for label, sats in (("Order 1036", 61_900_000), ("Order 1041", 27_400_000), ("", 3_000_000)):
            to = made("home", "receive")["address"]
            made("home", "label", to, label)
            made.btcd.give(to, sats, 1)
            made.btcd.mine(1)
        made.btcd.mine(6)
        made("home", "label", address("Hosting"), "Hosting")
        yield made


@pytest.fixture(scope="module")
def pages(company):
    """Return each device's page, opened at its first use."""
    opened = {}
    with closing(Browser(is_light=True)) as browser, ExitStack() as stack:

        def page_of(name):
            if name not in opened:
                page = browser.phone(company.desk(name).link(), width=1440, height=900)
                opened[name] = stack.enter_context(closing(page))
                if name in ("anna", "ben"):
                    page.at("locked")
                    confirms(page, name)
                page.at("home")
            return opened[name]

        yield page_of


def look(page, name):
    """Check a view on a narrow and a wide screen for overflow, accessibility, errors and markup from a name."""
    assert page.terminal_text() == [], name
    for width, height in ((390, 844), (1440, 900)):
        page.resize(width, height, dark=width < 1000)
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / f"desk-{name}-{width}.png")
        assert (page.misfits(), page.unfit()) == ([], []), f"{name} at {width}"
    assert page.faults()[0] == [], name
    assert page.run("[window.hit, document.querySelector('main img')]") == [None, None]


def confirms(page, name):
    """Press the view's button that needs the passphrase, and type that."""
    press = (
        "(() => { const key = document.querySelector('main .key:enabled'); key?.click(); return !!key; })()"
    )
    eventually(lambda: page.run(press))
    page.type("Passphrase of", f"the passphrase of {name}")
    page.keys("Enter")


def chooses(page, company, *rows):
    file = company.devices.root / "payroll.csv"
    file.write_text("\n".join(["name,address,amount (sat)", *rows]))
    page.choose("CSV file", file)
    page.press("Review")


def rows_of(page, selector):
    return page.run(f"[...document.querySelectorAll('{selector}')].map((row) => row.innerText.trim())")


def test_a_node_pays_by_name_at_a_fee_rate_of_its_own(company, pages):
    office = pages("office")
    office.press("Send")
    for label, text in {"To": "Hostin", "Amount": "1850000", "Note": "Invoice 2291"}.items():
        office.type(label, text)
    office.press("Continue")
    office.reads("neither an address nor the name of a known payee")
    look(office, "send")
    office.type("To", "hosting")
    office.press("Continue")
    office.at("review")
    office.type("Own fee rate", "seven")
    office.keys("Enter")
    office.reads("Enter a number of sat/vB")
    office.type("Own fee rate", "7")
    office.run("document.querySelector('main .key').click()")
    office.reads("does not have that rate yet")
    office.press("Use")
    office.reads("This draft pays 7 sat/vB")
    look(office, "review")
    confirms(office, "office")
    office.at("payment")
    look(office, "payment")
    [payment] = company("home", "payments")["payments"]
    assert [(out["address"], out["name"]) for out in payment["outputs"]] == [(address("Hosting"), "Hosting")]
    assert payment["attempts"][-1]["rate_kvb"] == 7_000


def test_a_batch_is_corrected_reviewed_and_sent(company, pages):
    home = pages("home")
    home.press("Batch")
    home.type("Note", "Payroll, December")
    chooses(home, company, ROWS[0], f"Grace,{address('Grace', Network.MAINNET)},385000")
    home.reads("payroll.csv, line 3: ")
    look(home, "batch")
    assert len(company("home", "payments")["payments"]) == 1
    chooses(home, company, *ROWS)
    home.sees("Send 915\u202f000 sat to 3 payees?")
    rows = rows_of(home, ".payees li")
    for name in STAFF:
        [row] = [row for row in rows if f"The file says: “{name}”" in row]
        assert "New address" in row and address(name) in "".join(row.split())
    home.tick("Fast", "radio")
    home.idle()
    look(home, "batch-review")
    confirms(home, "home")
    home.at("payment")
    home.press("Overview")
    home.reads("3 payees")
    home.reads("Last payments")
    look(home, "waiting")


def test_a_treasurer_sees_first_what_waits_and_then_payees_and_coins(company, pages):
    anna = pages("anna")
    anna.reads("3 payees")
    anna.reads("Last payments")
    assert rows_of(anna, "main h2")[0] == "Open requests"
    assert sorted(rows_of(anna, ".requests .payee b")) == ["Check 3 of 3 payees: New address", "New address"]
    assert "The requester says: “Hosting" in anna.text
    assert "Payments and batches are started on “home”" in anna.text
    assert "Batch" not in anna.run("document.querySelector('nav').innerText")
    look(anna, "treasurer-waiting")
    anna.press("Coins")
    anna.reads("Order 1036")
    assert len(rows_of(anna, "tbody tr")) == 3 and "Held for a payment" in anna.text
    assert len(re.findall(r"[0-9a-f]{64}:\d", anna.text)) == 3
    look(anna, "coins")
    anna.press("Payees")
    anna.reads("Name from “home”")
    assert "Order 1036" not in anna.text
    refused = company.desk("anna")("draft-batch", wallet="savings", file="", file_name="")
    assert refused["code"] == "not-in-dashboard"


def test_an_approved_batch_is_not_paid_twice(company, pages):
    anna, home = pages("anna"), pages("home")
    [batch] = [one for one in company("home", "payments")["payments"] if len(one["outputs"]) == 3]
    anna.press("Overview")
    anna.reads("3 payees")
    anna.run(
        "[...document.querySelectorAll('.requests li')].find((row) => /^Check/.test(row.innerText)).lastChild.click()"
    )
    anna.at("approval")
    look(anna, "batch-approval")
    confirms(anna, "anna")
    anna.at("payment")
    company("ben", "approve", batch["request_id"], "--yes", unlocks=True)
    eventually(lambda: company("home", "payments", batch["id"])["payment"]["status"] == "broadcast")
    home.press("Batch")
    chooses(home, company, *reversed(ROWS))
    home.sees("You sent this batch already")
    look(home, "batch-repeat")
    assert company.btcd("getrawmempool") == [batch["txid"]]


def test_a_wrong_address_or_a_taken_name_proposes_nothing(company, pages):
    anna = pages("anna")
    anna.press("Payees")
    anna.press("Propose a payee")
    for name, to, text in (
        ("Acme", address("Acme", Network.MAINNET), "for another network"),
        ("Acme", address("Acme")[:-2] + "qq", "may have a typo"),
        ("5 btc", address("Acme"), "looks like an address or an amount"),
        ("hosting", address("Acme"), f"is taken by {address('Hosting')}"),
    ):
        anna.type("Name", name)
        anna.type("Address", to)
        anna.press("Continue")
        anna.reads(text)
    look(anna, "new-payee")
    payee = {"wallet": "savings", "to": address("Acme"), "name": "Acme"}
    for name in ("anna", "office"):
        assert company.desk(name)("propose-payee", **payee)["code"] == "passphrase-required"
    assert company.desk("home")("payee-proposals", wallet="savings")["proposals"] == []


def test_a_treasurer_and_an_owner_propose_payees(company, pages):
    for who, name, missing_names in (("anna", "Acme", "ben"), ("office", "Courier", "anna and ben")):
        page = pages(who)
        page.press("Payees")
        page.press("Propose a payee")
        page.type("Name", name)
        page.type("Address", f"bitcoin:{address(name)}")
        page.press("Continue")
        page.sees("Propose this payee?")
        assert address(name) in "".join(page.text.split())
        look(page, f"check-payee-{who}")
        confirms(page, who)
        page.sees("The payee is proposed")
        look(page, f"payee-proposed-{who}")
        assert f"{missing_names} must consent" in page.text
        page.press("Done")
        page.reads(f"“{name}”")
        page.reads("Hosting")
        look(page, f"payees-{who}")
    assert (
        company.desk("office")("draft", wallet="savings", to="Acme", amount="9000 sat")["code"]
        == "unknown-payee"
    )


def test_after_one_consent_and_the_cooldown_the_supplier_is_paid_by_name_unasked(company, pages):
    [acme] = [one for one in company("ben", "pending", unlocks=True)["pending"] if one.get("name") == "Acme"]
    ben = pages("ben")
    ben.press("anna proposes a payee")
    ben.reads("The proposer calls it “Acme”")
    assert address("Acme") in "".join(ben.text.split())
    confirms(ben, "ben")
    ben.reads("No consent is missing now")
    look(ben, "payee-consented")

    def has_consents(name):
        proposals = company.desk(name)("payee-proposals", wallet="savings")["proposals"]
        return any(one["id"] == acme["id"] and not one["missing"] for one in proposals)

    eventually(lambda: all(map(has_consents, company.devices.names)))
    company.btcd.mine(1)
    company.restart_later(49 * 3_600, "anna")
    home = pages("home")
    home.go(company.desk("home").link())
    home.press("Payees")
    home.reads("On a list")
    look(home, "payees-added")
    home.press("Pay Acme")
    home.type("Amount", "700000")
    home.press("Continue")
    home.at("review")
    assert "also needs the approval" not in home.text
    confirms(home, "home")
    [txid] = eventually(lambda: company.btcd("getrawmempool"))
    paid = company.btcd("getrawtransaction", txid, 1)["vout"]
    assert address("Acme") in [out["scriptPubKey"]["address"] for out in paid if out["value"] == 0.007]


def test_the_suppliers_name_on_another_address_is_not_offered_for_sending(company, pages):
    before, office = len(company("home", "payments")["payments"]), pages("office")
    office.go(company.desk("office").link())
    office.press("Batch")
    chooses(office, company, f"Acme,{address('Not Acme')},50000")
    office.at("batch-review")
    office.reads("This puts a listed payee's name on another address")
    assert rows_of(office, "main .key") == [] and address("Acme") in "".join(office.text.split())
    look(office, "name-moved")
    assert len(company("home", "payments")["payments"]) == before


def test_a_treasurer_removes_the_supplier_from_the_list_of_payees(company, pages):
    home, anna = pages("home"), pages("anna")
    home.press("Payees")
    home.press("Remove Acme")
    home.sees("Remove this payee?")
    home.press("Cancel")
    anna.go(company.desk("anna").link())
    anna.at("locked")
    anna.faults()  # her earlier dashboard was stopped while its page was open
    confirms(anna, "anna")
    anna.press("Payees")
    eventually(lambda: anna.run("!!document.querySelector('[aria-label=\"Remove Acme\"]')"))
    look(anna, "payees-treasurer")
    anna.press("Remove Acme")
    anna.sees("Remove this payee?")
    assert address("Acme") in "".join(anna.text.split())
    confirms(anna, "anna")
    anna.reads("No device lists the payee any more")
    look(anna, "payee-removed")
    for name in company.devices.names:
        assert address("Acme") not in company.desk(name).ask("policy")["policies"][0]["text"]
