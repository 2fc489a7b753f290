# tier: all
"""The dashboard stays with the view and the wallet that its user chose."""

import json
import threading
from contextlib import closing

import pytest
from handset.browser import Browser, missing
from worlds.waiting import eventually

from assent.ui.server import DashboardServer, page_files

pytestmark = [
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]

REPLIES = {
    "state": {"role": "node", "name": "home", "first_device": "home", "may": {"send": True, "receive": True}},
    "condition": {"line": "up", "devices": [], "faults": [], "wallets": ["daily", "savings"], "waiting": 0},
    "payees": {"payees": []},
    "draft": {},
    "holdings": {"payments": []},
    "read-payee": {},
    "history": {"count": 0, "entries": []},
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

USABLE = (
    "[...document.querySelectorAll('#back:enabled, nav :enabled:not(option)')].map((one) => one.textContent)"
)

# Delay the requests for one act until the test calls `release`.
HOLD = """((act) => {
  const send = fetch, held = new Promise((resolve) => { window.release = resolve; });
  window.fetch = async (path, how) => (JSON.parse(how.body).act === act && (await held), send(path, how));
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

# Return how many connections are in use once a freeze has been answered.
FREEZE_BEHIND_OTHERS = """import("/desk/link.mjs").then(async ({ Link }) => {
  const link = new Link(), send = fetch;
  let sent = 0;
  window.fetch = (path, how) => { sent += /draft|freeze/.test(how.body); return send(path, how); };
  for (let count = 0; count < 500; count++) link.act("draft");
  await link.ask({ do: "freeze" }).catch(() => {});
  return sent;
})"""

REDRAW_OFTEN = """import("/app.mjs").then(async ({ App }) => {
  window.draws = 0;
  const app = new App({ views: { other: Object.assign(() => ({ title: String(++window.draws) }), { live: true }) } });
  await app.go("other");
  for (let count = 0; count < 500; count++) app.refresh();
  return window.draws;
})"""

# Return the seconds at which a task ran. The connection returns after 60.
FAIL_OFTEN = """import("/chores.mjs").then(async ({ Chores }) => {
  const chores = new Chores(() => {}), runs = [];
  for (let second = 0; second < 65; second++) {
    Date.now = () => second * 1000;
    if (second === 60) chores.reconnected();
    chores.every(2000, "task", async () => { runs.push(second); throw new Error("away"); });
    await new Promise((resolve) => setTimeout(resolve));
  }
  return runs;
})"""

# The oldest request only waits for a delay, and the first device does not list it. Twenty newer ones ask the owner.
PHONE_HOME = """Promise.all(
  [import("/views/wallet/home.mjs"), import("/views/wallet/history.mjs"), import("/dom.mjs")],
).then(([{ home }, { history }, { el }]) => {
  Object.assign(window, { asking: 20, at: { name: "home" } });
  window.requests = Array.from({ length: 21 }, (_, id) => ({
    kind: "request", id: String(id), state: "open", wallet: "daily", client: "shop", sent_sats: 1,
    warnings: [], lines: [], expires_at_ms: Date.now() + 60_000,
  }));
  window.resets = 0;
  const reply = async ({ do: verb, most = Infinity }) => {
    const listed = verb === "pending" ? requests.slice(21 - asking) : requests;
    return {
      open: listed.slice(-most), pending: listed.slice(-most), left_out: listed.slice(0, -most).map(({ id }) => id),
      wallets: [{ name: "daily", stage: "complete" }], resharings: [], alarms: [], changes: [], members: [], payees: [],
    };
  };
  const act = async (_, { pairs = [] } = {}) => ({ alarms: [], wallets: [], stages: pairs.map(() => "delayed") });
  const phone = { act, addEventListener() {} };
  const chores = { every() {}, reset() { resets++; } };
  const app = { state: { desk: true, name: "home" }, again() {}, has() {}, ask: reply, phone, chores };
  app.go = (name, args) => { window.at = { name, args }; };
  const view = () => ({ home, history })[at.name](app, at.args);
  window.draw = async () => (window.drawn = el("div", {}, (await view()).body)).textContent;
  return draw();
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


def test_a_freeze_is_sent_while_hundreds_of_other_acts_wait(page, asked):
    page.run(f"{HOLD}('draft')")
    assert page.run(FREEZE_BEHIND_OTHERS) == 6
    assert {"act": "ask", "request": {"do": "freeze"}} in asked


def test_changes_during_a_redraw_cause_one_more(page):
    assert page.run(REDRAW_OFTEN) == 2
    eventually(lambda: page.run("window.draws") == 3)


def test_a_failing_task_is_repeated_ever_later_until_a_reconnection(page):
    assert page.run(FAIL_OFTEN) == [0, 3, 8, 17, 34, 55, 60, 63]


@pytest.mark.parametrize(("asking", "on_home", "delayed"), [(20, 0, 1), (0, 4, 21)])
def test_the_phone_counts_the_delayed_requests_and_leads_to_each(page, asking, on_home, delayed):
    page.run(PHONE_HOME)
    assert f"{delayed - on_home} more request" in page.run(f"window.asking = {asking}, draw()")
    page.run("drawn.querySelector('.banner.wait').click(), draw()")
    page.run("drawn.querySelector('.quiet').click(), draw()")
    opened = page.run("[...drawn.querySelectorAll('.item')].map((item) => (item.click(), at.args.request))")
    assert sorted(map(int, opened)) == list(range(delayed))


def test_the_phone_fetches_its_balance_when_an_older_request_ends(page):
    page.run(PHONE_HOME)
    page.run("requests.shift(), draw()")
    assert page.run("resets") == 1


def test_a_choice_in_another_tab_does_not_change_the_wallet_that_pays(page, asked):
    page.run(CHOOSE_IN_OTHER_TAB)
    page.press("Send")
    sending = eventually(lambda: [body["wallet"] for body in asked if body["act"] == "payees"])
    assert sending[0] == page.run("document.querySelector('nav select').value")


@pytest.mark.parametrize("end", ["resolve()", "reject(new Error())"], ids=["done", "failed"])
def test_the_navigation_waits_for_an_action_except_to_freeze(page, end):
    before = page.run(USABLE)
    page.run(BEGIN_ACTION)
    assert page.run(USABLE) == ["Freeze"] != before
    page.run(f"action.{end}")
    assert page.run(USABLE) == before


def test_the_navigation_waits_for_the_last_of_two_actions(page):
    page.run(BEGIN_ACTION)
    page.run(BEGIN_ACTION)
    page.run("action.resolve()")
    assert page.run(USABLE) == ["Freeze"]


def test_an_export_does_not_hold_up_the_navigation(page):
    before = page.run(USABLE)
    page.press("History")
    page.run(f"{HOLD}('export-books')")
    page.press("Export")
    assert page.run("document.querySelector('main').ariaBusy") and page.run(USABLE) == before


@pytest.mark.parametrize(("goes_back", "view"), [(False, "safety"), (True, "review")])
def test_a_late_result_does_not_replace_the_freeze_view(page, goes_back, view):
    page.press("Send")
    page.type("To", "Hosting")
    page.type("Amount", "1000")
    page.run(f"{HOLD}('draft')")
    page.press("Continue")
    page.press("Freeze")
    page.at("safety")
    if goes_back:
        page.run("history.back()")
        page.at("send")
    page.run("release()")
    page.idle()
    assert page.run("document.body.dataset.view") == view
    page.press("Overview")
    page.at("home")


@pytest.mark.parametrize(
    "view",
    [
        ("requests/alarm", "alarm", {"id": "ended"}, {"alarms": []}),
        ("rules/policy", "change", {"text": "version: 1"}, {"policies": []}),
        ("wallet/receive", "receive", {}, {"index": 0}),
    ],
    ids=lambda view: view[1],
)
def test_a_view_that_loads_late_does_not_replace_the_next(page, view):
    assert page.run(f"{LEAVE_EARLY}(...{json.dumps(view)})") == "other"
