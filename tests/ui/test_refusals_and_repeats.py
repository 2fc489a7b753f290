# tier: all
"""A refusal and a repeated bill, as the ready company sees them in terminals and in Chromium. One story, in order."""

import re
from contextlib import closing

import pytest
from e2e.joined import FRIEND
from handset.browser import Browser, missing
from ui.test_bookkeeping import address, chooses
from ui.test_dashboard import confirms, look
from worlds.btcd import program
from worlds.desks import a_company
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with a_company(tmp_path_factory.mktemp("company")) as made:
        made.btcd.give(made("home", "receive")["address"], 2_000_000, 3)
        made.btcd.mine(1)
        yield made


def pay(company, *more):
    words = ("pay", FRIEND, "250000sat", "--fee", "2sat/vB", "--wait", "0s", *more)
    return company("home", *words, unlocks=True, exits=5)["payment"]["request_id"]


def screens(company, request_id):
    """Return the terminal of a node's owner and of each treasurer."""
    commands = {"office": ("explain", request_id), "anna": ("requests",), "ben": ("requests",)}
    return {
        name: company.devices.run(name, *words, *unlocking(company, name)).stdout
        for name, words in commands.items()
    }


def unlocking(company, name):
    file = company.devices.root / f"{name}.pass"
    file.touch(0o600)
    file.write_text(f"the passphrase of {name}")
    return () if name == "office" else ("--passphrase-file", str(file))


def test_the_same_command_after_a_refusal_warns_everybody_and_needs_her(company):
    company("anna", "refuse", pay(company), unlocks=True)
    eventually(lambda: company("home", "payments")["payments"][0]["status"] == "failed")
    again = pay(company)
    shown = screens(company, again)
    assert "REFUSED BEFORE: you refused" in shown["anna"]
    assert all("REFUSED BEFORE: anna refused" in shown[name] for name in ("office", "ben"))
    assert "will sign this only with the approval of anna" in shown["ben"]
    for name in ("ben", "anna"):
        company(name, "approve", again, "--yes", unlocks=True)
    eventually(lambda: company.btcd("getrawmempool"))
    company.btcd.mine(1)


def test_the_same_bill_under_another_key_warns_everybody(company):
    second = pay(company, "--key", "second")
    shown = screens(company, second)
    assert all("REPEAT: you approved" in shown[name] for name in ("anna", "ben"))

    def at_node():  # if it was not among the signers, it learns of the repeat from their verdicts
        [request] = company.desk("office").ask("open")["open"]
        return [line.partition(":")[0] for line in request["warnings"]]

    eventually(lambda: at_node() == ["REFUSED BEFORE", "REPEAT"])


def test_the_clerk_is_told_of_the_repeat_and_of_who_must_act(company):
    words = ("pay", FRIEND, "250000sat", "--fee", "2sat/vB", *unlocking(company, "home"))
    again = company.devices.run("home", *words, "--key", "second", "--wait", "0s")
    assert "REPEAT: the same amount went to this payee" in again.stderr
    assert "still needs, by 20" in company.devices.run("home", "payments").stdout
    assert (
        "anna refused this payee lately"
        in company.devices.run("home", *words, "--key", "other", "--dry-run").stderr
    )


@pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}")
def test_the_page_shows_both(company):
    link = company.desk("ben").link()
    with (
        closing(Browser(is_light=True)) as browser,
        closing(browser.phone(link, width=1280, height=800)) as page,
    ):
        page.at("locked")
        confirms(page, "ben")
        page.press("Review")
        page.at("approval")
        page.reads("REFUSED BEFORE: anna refused")
        page.reads("REPEAT: you approved")
        look(page, "refused-and-repeated")


@pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}")
def test_a_sender_reads_of_the_refusal_before_approving(company):
    with (
        closing(Browser(is_light=True)) as browser,
        closing(browser.phone(company.desk("office").link(), width=1280, height=800)) as page,
    ):
        page.at("home")
        page.press("Batch")
        chooses(page, company, f"Ada,{address('Ada')},50000", f"Friend,{FRIEND},240000")
        page.reads("REFUSED BEFORE: anna refused 250")
        look(page, "batch-refused")
        page.press("Cancel")
        page.at("home")
        page.press("Send")
        page.type("To", FRIEND)
        page.type("Amount", "240000")
        page.press("Continue")
        page.reads("REFUSED BEFORE: anna refused 250")
        page.reads("will sign this only with the approval of anna")
        look(page, "draft-refused")


@pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}")
def test_both_forms_last_a_weekend_and_a_batch_names_the_address_that_it_leaves_out(company):
    def check_review(page, name, days):
        page.reads("Expires")
        day = page.run(f"new Date(Date.now() + {days} * 864e5).toLocaleString('en', {{day: 'numeric'}})")
        assert re.search(rf"Expires\s+\D*{day}\b", page.text)
        look(page, name)
        page.press("Cancel")
        page.at("home")

    with (
        closing(Browser(is_light=True)) as browser,
        closing(browser.phone(company.desk("office").link(), width=1280, height=800)) as page,
    ):
        page.at("home")
        page.press("Batch")
        look(page, "batch-form-expiry")
        chooses(page, company, f"Ada,{address('Ada')},51000,Bo,{address('Bo')},6000")
        page.reads(f"line 2 leaves out {address('Bo')}")
        check_review(page, "batch-expiry", 4)
        page.press("Send")
        page.type("To", address("Ada"))
        page.type("Amount", "52000")
        look(page, "send-form-expiry")
        assert page.run("document.getElementById('days').value") == "4"
        page.run("document.getElementById('days').value = '7'")
        page.press("Continue")
        page.at("review")
        check_review(page, "draft-expiry", 7)


def test_a_refused_key_names_who_refused_and_the_way_on(company):
    [waiting] = [one for one in company("home", "payments")["payments"] if one["key"] == "second"]
    company("ben", "refuse", waiting["request_id"], unlocks=True)
    eventually(lambda: company("home", "payments", "second")["payment"]["status"] == "failed")
    words = ("pay", FRIEND, "250000sat", "--fee", "2sat/vB", "--wait", "0s", *unlocking(company, "home"))
    refused = company.devices.run("home", *words, "--key", "second")
    assert "as ben rejected it" in refused.stderr
    assert f"a new --key and --replaces {waiting['id'][:12]}" in refused.stderr
    assert "still needed" not in company.devices.run("office", "explain", waiting["request_id"]).stdout
    assert (
        company.devices.run("home", *words, "--key", "third", "--replaces", waiting["id"][:12]).returncode
        == 5
    )
