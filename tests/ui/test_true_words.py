# tier: all
"""What the dashboard says before an action and after one fails, in Chromium, with fixed replies."""

import json
import os
import threading
from contextlib import closing
from pathlib import Path

import pytest
from handset import reports
from handset.browser import Browser, missing
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.waiting import eventually

from assent.ui.server import DashboardServer, page_files

pytestmark = pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}")

WALLET = {"name": "savings", "t": 2, "n": 3, "scheme": "frost"}
DRAFT = {
    "spend": "ef" * 32, "wallet": "savings", "payments": [{"to": MINER, "amount_sats": 600_000}], "invoices": [],
    "sent_sats": 600_000, "fee_sats": 310, "notices": [], "note": "Rent",
    "needs": {"nodes": 2, "others": ["office", "vault"], "people": [], "people_needed": 0, "own": "approve"},
}  # fmt: skip
ORDER = {"wallet": "savings", "within": 6}
EARLIER = reports.shown(reports.BROADCAST)
DRAFTS = {
    "review": DRAFT | {"order": ORDER},
    "bump": DRAFT | {"earlier": EARLIER, "earlier_fee_sats": 200},
    "cancel": DRAFT | {"earlier": EARLIER, "on_chain": True},
}

# Lose the replies to the next requests that contain a text.
LOSE = """((text, count) => {
  const send = fetch;
  window.lost = 0;
  window.fetch = async (path, how) => {
    const reply = await send(path, how);
    if (how.body.includes(text) && lost++ < count) throw new TypeError("lost");
    return reply;
  };
})"""


@pytest.fixture(scope="module")
def browser():
    with closing(Browser(is_light=True)) as made:
        yield made


@pytest.fixture
def replies():
    """By act, or by the verb of a request. One with a `code` is an error."""
    return {
        "state": {
            "desk": True,
            "role": "node",
            "name": "home",
            "first_device": "home",
            "may": {"send": True},
        },
        "condition": {"line": "up", "devices": [], "faults": [], "wallets": ["savings"], "waiting": 0},
        "status": {"wallets": [WALLET], "heads": {"peers": []}, "policies": [], "policy_changes": []},
        "holdings": reports.holdings()(),
        "balances": {"points": []},
        "history": {"count": 0, "entries": []},
        "prove": {"secret": "proof"},
        "pay": {"id": "", "payment": EARLIER["id"]},
        "fees": {"speeds": []},
        "answer": {},
    }


@pytest.fixture
def page(browser, replies):
    def act(body):
        reply = replies.get(body.get("request", {}).get("do", body["act"]), {"code": "not-running"})
        return {"error": "", **reply} if "code" in reply else {"reply": reply}

    with DashboardServer(0, page_files(), act) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            with closing(browser.phone(server.new_link(), width=1280, height=800)) as opened:
                opened.at("home")
                yield opened
        finally:
            server.shutdown()


def opens(page, view, args):
    state = json.dumps({"name": view, "args": args})
    page.run(
        f"history.pushState({state}, ''), void dispatchEvent(new PopStateEvent('popstate', {{ state: {state} }}))"
    )
    page.at(view)


def confirm(page):
    page.run("document.querySelector('main .key').click()")
    page.type("Passphrase of", "a passphrase")
    page.keys("Enter")


def picture(page, name):
    if folder := os.environ.get("ASSENT_PICTURES"):
        page.picture(Path(folder) / f"desk-{name}.png")


def test_the_review_says_whose_rules_it_gives_and_that_an_address_is_the_wallets_own(page):
    needs = DRAFT["needs"] | {"people": ["anna", "ben"], "people_needed": 2, "is_only_own": True}
    own = [DRAFT["payments"][0] | {"status": "ours", "name": "savings"}]
    opens(page, "review", DRAFTS["review"] | {"needs": needs, "payments": own})
    page.reads("These are only this device's rules")
    assert "This device also needs the approval of 2 treasurers" in page.text
    assert "Our wallet “savings”" in page.text
    picture(page, "own-rules")


@pytest.mark.parametrize(
    ("view", "subject"), [("review", "payment"), ("bump", "higher fee"), ("cancel", "cancellation")]
)
def test_after_a_lost_reply_it_may_have_been_sent(page, view, subject):
    opens(page, view, DRAFTS[view])
    page.run(f"""{LOSE}('"act":"pay"', 1)""")
    confirm(page)
    page.reads(f"The {subject} may have been sent")
    assert "look at the history" in page.text
    picture(page, f"lost-{view}")


def test_after_a_lost_reply_an_approval_may_count(page):
    page.run(f"{LOSE}('answer', 1)")
    approve = "import('/desk/link.mjs').then(({ Link }) => new Link().ask({ do: 'answer', yes: true }))"
    assert "may have been sent" in page.run(f"{approve}.catch((error) => error.message)")


def test_a_freeze_that_stops_a_higher_fee_does_not_say_that_nothing_was_sent(page, replies):
    replies["pay"] = replies["draft-bump"] = {"code": "wallet-frozen"}
    draft = "import('/desk/link.mjs').then(({ Link }) => new Link().act('draft-bump'))"
    assert "still on its way" in page.run(f"{draft}.catch((error) => error.message)")
    opens(page, "bump", DRAFTS["bump"])
    confirm(page)
    page.reads("The payment is still on its way")


def test_the_page_outlasts_a_lost_request_and_closes_after_several(page):
    page.run(f"{LOSE}('condition', 1)")
    eventually(lambda: page.run("lost") > 1)
    page.reads("Connected")
    assert page.run("document.body.dataset.view") == "home"
    page.run(f"{LOSE}('condition', Infinity)")
    page.sees("This page is closed")
    assert "may have been sent" in page.text
    picture(page, "closed")


def test_a_reload_keeps_the_view_but_offers_no_draft_again(page):
    page.press("History")
    page.at("history")
    page.reload()
    page.at("history")
    opens(page, "review", DRAFTS["review"])
    page.reload()
    page.reads("A deposit may appear only after its first confirmation")
    assert page.run("document.body.dataset.view") == "home"
    picture(page, "no-deposit-yet")


def test_the_focus_returns_to_the_button_that_opened_a_dialog(page):
    opens(page, "cancel", DRAFTS["cancel"])
    page.press("Cancel the payment")
    page.reads("Passphrase of")
    page.keys("Escape")
    page.reads("Not confirmed")
    assert page.run("document.activeElement.textContent") == "Cancel the payment"


def test_the_question_before_a_freeze_says_that_this_device_stays_frozen(page):
    page.press("Freeze")
    page.press("Freeze on all devices")
    assert "this one stays frozen until you unfreeze it" in page.run(
        "document.querySelector('dialog').innerText"
    )
    picture(page, "freeze-question")


def test_a_higher_fee_waits_without_the_page(page, replies):
    replies["payment"] = reports.shown(reports.STATES["speeding-up"][0])
    replies["find"] = {"found": []}
    replies["alarms"] = {"alarms": []}
    opens(page, "payment", {"wallet": "savings", "id": EARLIER["id"]})
    page.reads("The higher fee waits for approval")
    assert "Keep this app open" not in page.text


def test_a_device_that_has_thawed_is_not_asked_to_confirm_the_freeze(page, replies):
    frozen = {"laptop": ["savings"], "spare": []}
    peers = [{"name": name, "heard_s": 1, "frozen": wallets} for name, wallets in frozen.items()]
    replies["status"]["heads"] = {"peers": peers}
    page.reload()
    page.reads("may still send payments. The freeze is not confirmed by “spare”.")


def test_a_payment_without_known_answers_may_have_been_answered(page, replies):
    replies["holdings"] = reports.holdings([replace(reports.WAITING, approvals=())])()
    page.reload()
    page.reads("No answer is known here yet")
