"""The dashboard stays with the view and the wallet that its user chose."""

import json
import threading
from contextlib import closing

import pytest
from handset.browser import Browser, missing
from worlds.waiting import eventually

from assent.ui.server import DashboardServer, page_files

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]

REPLIES = {
    "state": {"role": "node", "name": "home", "first_device": "home", "may": {"send": True, "receive": True}},
    "condition": {"line": "up", "devices": [], "faults": [], "wallets": ["daily", "savings"], "waiting": 0},
}

CHOOSE_IN_OTHER_TAB = """new Promise((done) => {
  const tab = open("/");
  const timer = setInterval(() => {
    const choice = tab.document.querySelector("nav select");
    if (!choice) return;
    clearInterval(timer);
    choice.value = "savings";
    choice.dispatchEvent(new tab.Event("change", { bubbles: true }));
    done(true);
  }, 50);
})"""

# Press a button whose action runs until the test calls `window.action.resolve` or `reject`.
BEGIN_ACTION = """import("/dom.mjs").then(({ button }) => {
  window.action = Promise.withResolvers();
  document.querySelector("main").appendChild(button("Wait", () => action.promise)).click();
})"""

# Open a view, leave it before its request is answered, and return the view that the history then holds.
LEAVE_EARLY = """(async (file, name, args, reply) => {
  const { App } = await import("/app.mjs"), { promise, resolve } = Promise.withResolvers();
  const views = { ...(await import(`/views/${file}.mjs`)), other: () => ({ title: "Other" }) };
  const app = new App({ phone: { act: () => promise, ask: () => promise }, views });
  const slow = app.go(name, args);
  await app.go("other");
  resolve(reply);
  await slow;
  return history.state.name;
})"""


@pytest.fixture(scope="module")
def browser():
    with closing(Browser(is_light=True)) as made:
        yield made


@pytest.fixture
def asked():
    return []


@pytest.fixture
def page(browser, asked):
    def act(body):
        asked.append(body)
        return {"reply": REPLIES[body["act"]]} if body["act"] in REPLIES else {"error": "", "code": "bug"}

    with DashboardServer(0, page_files(), act) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            with closing(browser.phone(server.new_link(), width=1280, height=800)) as opened:
                opened.at("home")
                yield opened
        finally:
            server.shutdown()


def test_a_choice_in_another_tab_does_not_change_the_wallet_that_pays(page, asked):
    page.run(CHOOSE_IN_OTHER_TAB)
    page.press("Send")
    sending = eventually(lambda: [body["wallet"] for body in asked if body["act"] == "payees"])
    assert sending[0] == page.run("document.querySelector('nav select').value")


@pytest.mark.parametrize("end", ["resolve()", "reject(new Error())"], ids=["done", "failed"])
def test_the_navigation_waits_for_an_action_except_to_freeze(page, end):
    usable = "[...document.querySelectorAll('nav :is(button, select):enabled')].map((one) => one.textContent)"
    before = page.run(usable)
    page.run(BEGIN_ACTION)
    assert page.run(usable) == ["Freeze"] != before
    page.run(f"action.{end}")
    assert page.run(usable) == before


@pytest.mark.parametrize(
    "view",
    [
        ("alarm", "alarm", {"id": "ended"}, {"alarms": []}),
        ("policy", "change", {"text": "version: 1"}, {"policies": []}),
        ("receive", "receive", {}, {"index": 0}),
    ],
    ids=lambda view: view[1],
)
def test_a_view_that_loads_late_does_not_replace_the_next(page, view):
    assert page.run(f"{LEAVE_EARLY}(...{json.dumps(view)})") == "other"
