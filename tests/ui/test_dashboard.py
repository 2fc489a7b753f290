# tier: all
"""A company uses the dashboard in Chromium, with real processes on btcd. The tests are one story, in order."""

import os
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from e2e.joined import FRIEND
from handset.browser import Browser, missing
from worlds.btcd import MINER, program
from worlds.desks import a_company
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]

NAME, NOTE = "<img src=x onerror=window.hit=1>", '=cmd("<b>March</b>")'
SIZES = ((390, 844, True), (1280, 800, False))
EVERY_SIZE = ((360, 640, False), (1280, 800, True), *SIZES)

KEEP_DOWNLOADS = """
URL.createObjectURL = (blob) => { window.saved = blob; return "#"; };
HTMLAnchorElement.prototype.click = () => {};
"""
SAVED = "saved.arrayBuffer().then((bytes) => new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes))"


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with a_company(tmp_path_factory.mktemp("company")) as made:
        made.add_viewer()
        for name in made.devices.names:  # a tighter policy, which applies at once
            text = made(name, "policy", "show")["text"].partition("\ntests:")[0]
            file = made.devices.root / f"{name}.yaml"
            file.write_text(
                text.replace(
                    "ask: {people: {treasurer: 2}", "ask: {owner: true, match: true, people: {treasurer: 2}"
                )
            )
            made(name, "policy", "set", str(file), unlocks=True)
        yield made


@pytest.fixture(scope="module")
def pages(company):
    """Return each device's page, opened at its first use."""
    opened = {}
    with closing(Browser(is_light=True)) as browser, ExitStack() as stack:

        def page_of(name, link=""):
            if link or name not in opened:
                page = browser.phone(
                    link or company.desk(name).link(), width=1280, height=800, script=KEEP_DOWNLOADS
                )
                opened[name] = stack.enter_context(closing(page))
            return opened[name]

        yield page_of


def look(page, name, sizes=SIZES):
    """Check a view for terminal text, overflow, accessibility, console errors and markup from a name."""
    assert page.terminal_text() == [], name
    for width, height, dark in sizes:
        page.resize(width, height, dark=dark)
        assert (page.misfits(), page.unfit()) == ([], []), f"{name} at {width}"
        if folder := os.environ.get("ASSENT_PICTURES"):
            page.picture(Path(folder) / f"desk-{name}-{width}-{'dark' if dark else 'light'}.png")
    faults, hosts = page.faults()
    assert ([fault for fault in faults if "401" not in fault], len(hosts)) == ([], 1), name
    assert page.run("[window.hit, document.querySelector('main img')]") == [None, None]


def confirms(page, name, passphrase=""):
    """Press the view's button that needs the passphrase, and type that."""
    eventually(
        lambda: page.run(
            "(() => { const key = document.querySelector('main .key:enabled'); key?.click(); return !!key; })()"
        )
    )
    page.type("Passphrase of", passphrase or f"the passphrase of {name}")
    page.keys("Enter")


def test_a_link_opens_once_and_a_reload_keeps_the_session(company, pages):
    link = company.desk("home").link()
    home = pages("home", link)
    home.reads("No payments yet")
    assert "#" not in home.run("location.href")
    home.reload()
    home.reads("No payments yet")
    look(home, "empty")
    second = pages("second", link)
    second.reads("This link was used already")
    look(second, "used-link")


def test_the_viewer_receives_and_cannot_send(company, pages):
    desk = company.desk("till")  # the first device may not have known it when it first asked for addresses
    eventually(
        lambda: desk("live", secret=desk.secret()) and "index" in desk("new-address", wallet="savings")
    )
    till = pages("till")
    till.press("Receive")
    till.reads("Give this address")
    till.press("Add an amount or label")
    till.type("Label", "Order 1041")
    till.press("Show the QR code")
    till.at("receive")
    company.btcd.give(till.run("document.querySelector('.address').textContent"), 2_000_000, 3)
    company.btcd.mine(1)
    till.press("Overview")
    till.reads("Last payments")
    assert "Order 1041" in till.text
    confirms(till, "till")
    till.reads("Checked just now")
    look(till, "viewer")
    assert "Online" in till.text and "Send" not in till.run("document.querySelector('nav').innerText")
    assert desk("draft", wallet="savings", to=FRIEND, amount="9000 sat")["code"] == "not-in-dashboard"
    assert desk.ask("freeze", desk.secret(), wallet="savings")["code"] == "not-in-dashboard"
    till.press("Coins")
    till.reads("1 confirmation")
    assert "in a terminal on “home”" in till.text
    till.press("Payees")
    till.reads("No payee is known yet")
    assert "is proposed by a treasurer" in till.text and "Propose a payee" not in till.text
    look(till, "viewer-payees")


def test_a_payment_needs_each_passphrase_and_the_number(company, pages):
    home, office, anna = pages("home"), pages("office"), pages("anna")
    home.press("Send")
    for label, text in {"To": FRIEND, "Amount": "250000", "Payee's name": NAME, "Note": NOTE}.items():
        home.type(label, text)
    home.press("Continue")
    home.reads("This device also needs the approval of 2 treasurers")
    home.reads("These are only this device's rules")
    confirms(home, "home", "a wrong guess")
    home.reads("not this device's passphrase")
    look(home, "wrong-passphrase")
    assert company("home", "payments")["payments"] == []
    company.desk("home").secret()  # returns once the pause after the wrong try is over
    home.type("Passphrase of", "the passphrase of home")
    home.keys("Enter")
    home.sees("Waiting for approval")
    [payment] = company("home", "payments")["payments"]
    assert company("home", "pending")["pending"] == [], "sending was this owner's approval"
    home.reads(payment["number"][3:])

    office.reads(NAME)
    look(office, "overview", EVERY_SIZE)
    assert company.desk("office")("payment", wallet="savings", payment=payment["id"])["number"] is None
    office.press("Review")
    office.at("approval")
    look(office, "approval")
    office.press("Approve")
    office.type("Number", payment["number"])
    confirms(office, "office")
    office.at("payment")

    anna.at("locked")
    look(anna, "locked")
    confirms(anna, "anna")
    anna.reads("Last payments")
    look(anna, "treasurer")
    assert "Send" not in anna.run("document.querySelector('nav').innerText")
    answer = {"id": payment["request_id"], "yes": True}
    assert company.desk("anna").ask("answer", **answer)["code"] == "passphrase-required"
    anna.press("Review")
    anna.at("approval")
    confirms(anna, "anna")
    anna.at("payment")
    home.reads("Approved by anna")
    assert company.btcd("getrawmempool") == []
    company("ben", "approve", payment["request_id"], "--yes", unlocks=True)
    assert eventually(lambda: company.btcd("getrawmempool")) == [payment["txid"]]
    company.btcd.mine(1)
    eventually(lambda: company("home", "payments", payment["id"])["payment"]["status"] == "confirmed")
    approvals = company("home", "payments", payment["id"])["payment"]["approvals"]
    assert [said["node"] for said in approvals if said.get("approver")] == ["anna", "ben"]
    assert "the passphrase of" not in company.desk("home").terminal.screen
    assert "the passphrase of" not in home.run(
        "JSON.stringify([localStorage, sessionStorage, history.state])"
    )


@pytest.mark.parametrize("name", ["home", "anna"])
def test_the_history_is_searched_and_exported(company, pages, name):
    page, file = pages(name), company.devices.root / f"{name}.csv"
    page.press("History")
    page.reads("4 entries")
    look(page, f"history-{name}", EVERY_SIZE)
    page.type("Search", "march 250000")
    page.reads("1 entry")
    assert NOTE in page.text and "+2" not in page.text
    page.press("Export CSV")
    eventually(lambda: page.run("Boolean(window.saved)"))
    company("home", "export", "--out", str(file))
    assert page.run(SAVED).encode() == file.read_bytes()
    page.press("Members")
    page.reads("till")
    look(page, f"members-{name}")


def test_a_node_sends_through_the_first_device_whose_owner_can_cancel(company, pages):
    office, home = company.desk("office"), pages("home")
    draft = office("draft", wallet="savings", to=MINER, amount="70000 sat", name="Courier")
    paid = office("pay", spend=draft["spend"], secret=office.secret())
    assert paid["id"] and company("office", "pending")["pending"] == []
    assert [one["id"] for one in eventually(lambda: company("home", "pending")["pending"])] == [paid["id"]]
    assert company.desk("home")("payment", wallet="savings", payment=paid["payment"])["number"] is None
    home.press("History")
    home.type("Search", "")
    home.press("Courier")
    home.press("Cancel payment")
    home.at("cancel")
    confirms(home, "home")
    eventually(lambda: office("payment", wallet="savings", payment=paid["payment"])["status"] == "withdrawn")


def test_a_refused_payment_that_is_signed_raises_an_alarm(company, pages):
    home, vault = company.desk("home"), company.desk("vault")
    draft = home("draft", wallet="savings", to=MINER, amount="80000 sat")
    paid = home("pay", spend=draft["spend"], secret=home.secret())
    number = home("payment", wallet="savings", payment=paid["payment"])["number"]
    eventually(lambda: vault.ask("answer", id=paid["id"], yes=False).get("about"))
    company("office", "approve", paid["id"], "--number", number, unlocks=True, exits=5)
    for name in ("anna", "ben"):  # the dashboard leaves the data directory to commands
        company(name, "approve", paid["id"], "--yes", unlocks=True)
    eventually(lambda: company.btcd("getrawmempool"))
    page = pages("vault")
    page.reads("you refused")
    look(page, "alarm")
    assert [alarm["txid"] for alarm in vault("alarms")["alarms"]] == [draft["txid"]]


def test_the_treasurer_freezes_and_locks(company, pages):
    anna, home = pages("anna"), company.desk("home")
    anna.press("Freeze")
    anna.press("Freeze on all devices")
    anna.press("Yes, freeze")
    eventually(lambda: home.ask("wallets")["wallets"][0]["frozen"])
    assert home("draft", wallet="savings", to=MINER, amount="90000 sat")["code"] == "wallet-frozen"
    anna.press("Overview")
    anna.reads("is frozen")
    look(anna, "frozen")
    ben = pages("ben")
    ben.at("locked")
    confirms(ben, "ben")
    ben.reads("Frozen by anna until about")
    look(ben, "frozen-by-another")
    ben.press("is frozen")
    ben.reads("Frozen by anna until about")
    look(ben, "frozen-by-another-details")
    anna.press("Lock")
    anna.at("locked")
    assert company.desk("anna")("holdings", wallet="savings")["code"] == "dashboard-locked"


def test_the_page_says_what_is_not_running(company, pages):
    home, office = pages("home"), pages("office")
    for page in (home, office):
        page.press("Overview")
    company("home", "stop")
    home.reads("cannot approve or sign until you start it")
    home.reads("Last payments")
    look(home, "node-stopped")
    office.reads("Cannot reach")
    look(office, "first-device-stopped")
    company("office", "stop")
    office.reads("cannot approve or sign until you start it")
    terminal = company.desk("home").terminal
    terminal.type("", end="\x03")
    assert terminal.end() == 0
    home.reads("The dashboard does not answer")
