# tier: all
"""The page never signs an intent. Under a policy that demands one, it says so and names the way that works."""

import json

import pytest
from handset.browser import missing
from ui.test_bookkeeping import address, chooses, confirms, look, pages  # noqa: F401
from worlds.btcd import program
from worlds.desks import a_company
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with a_company(tmp_path_factory.mktemp("company")) as made:
        made.btcd.give(made("home", "receive")["address"], 2_000_000, 3)
        made.btcd.mine(1)
        for desk in map(made.desk, ("home", "office", "vault")):
            rules = desk.ask("policy")["policies"][0]["text"].partition("\ntests:\n")[0]
            desk.ask("set-policy", desk.secret(), text=f"{rules}\nintents: required\n", base="", wallet="")
        yield made


def test_a_sender_is_told_before_and_after_and_the_advice_works(company, pages):  # noqa: F811
    page, to = pages("home"), address("Rent")
    page.press("Batch")
    chooses(page, company, f"Ada,{address('Ada')},50000", f"Rent,{to},250000")
    page.at("batch-review")
    assert "demand a signed intent" in page.text
    page.press("Cancel")
    page.at("home")
    page.press("Send")
    page.type("To", to)
    page.type("Amount", "250000")
    page.press("Continue")
    page.at("review")
    page.reads("demand a signed intent")
    look(page, "intent-review")
    assert company("home", "payments")["payments"] == []
    confirms(page, "home")
    page.sees("Refused, not sent")
    page.reads("demand a signed intent")
    look(page, "intent-refused")
    page.unfold("On the computer")
    page.reads("--sign-intent")

    paid = company("home", "pay", to, "250000sat", "--sign-intent", "--wait", "0s", unlocks=True, exits=5)
    for name in ("anna", "ben"):
        company(name, "approve", paid["payment"]["request_id"], "--yes", unlocks=True)
    eventually(lambda: company.btcd("getrawmempool"))
    state = json.dumps({"name": "payment", "args": {"wallet": "savings", "id": paid["payment"]["id"]}})
    page.run(f"void dispatchEvent(new PopStateEvent('popstate', {{ state: {state} }}))")
    page.press("Speed up")
    page.reads("needs a new signed intent")
    look(page, "intent-bump")
