# tier: all
"""The ready company approves proofs in Chromium and in its treasurers' terminals."""

import pytest
from handset.browser import missing
from ui.test_bookkeeping import confirms, look, pages  # noqa: F401
from worlds.btcd import program
from worlds.desks import a_company
from worlds.proof_texts import PLAIN, WORST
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
        yield made


def asks(company, text):
    words = ("prove", company("home", "receive")["address"], "--message", text)
    company("home", *words, "--timeout", "2s", unlocks=True, exits=5)
    return words


def review(page):
    page.press("Overview")
    page.at("home")
    page.reads("Moves no coins")
    page.run(
        "[...document.querySelectorAll('.requests button')].find((it) => it.textContent === 'Review').click()"
    )
    page.at("approval")


def test_treasurers_and_owners_approve_two_requests_with_one_text_together(company, pages):  # noqa: F811
    commands = [asks(company, PLAIN) for _ in range(2)]
    first, second = (request["id"] for request in company("office", "pending")["pending"])
    desk = company.desk("office")
    assert (
        desk("approve-proofs", ids=[first, second], secret="a session alone")["code"] == "passphrase-required"
    )
    assert desk.ask("answer", id=first, yes=True)["code"] == "passphrase-required"

    ben = company.devices.begin("ben", "approve", first[:16])
    ben.answer("Passphrase: ", "the passphrase of ben")
    ben.answer("Type all for these 2 requests.*: ", "all")
    assert ben.end() == 0 and f"“{PLAIN}”" in ben.screen and f"approved {second}" in ben.screen, ben.screen
    pages("anna").reads("Sign a text for 1 address")
    look(pages("anna"), "proof-rows")
    for name in ("anna", "office", "home"):
        review(page := pages(name))
        page.reads("Approve all 2")
        look(page, f"proof-short-{name}")
        confirms(page, name)
        page.at("proof")
    page.sees("The text is signed")
    for words in commands:
        assert company("home", *words, unlocks=True)["signature"].startswith("smp")


def test_a_treasurer_sees_a_thousand_bytes_whole_and_refuses_them(company, pages):  # noqa: F811
    asks(company, WORST["short lines"])
    review(page := pages("anna"))
    assert page.run("document.querySelector('blockquote').textContent") == WORST["short lines"]
    look(page, "proof-worst")
    page.press("Refuse")
    page.at("proof")
    eventually(lambda: not company("office", "pending")["pending"])
