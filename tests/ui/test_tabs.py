"""Two tabs of the dashboard share the browser's storage, but each keeps its own wallet."""

import threading
from contextlib import closing

import pytest
from handset.browser import Browser, missing
from worlds.waiting import eventually

from assent.ui.server import DashboardServer, page_files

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


@pytest.mark.slow
@pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}")
def test_a_choice_in_another_tab_does_not_change_the_wallet_that_pays():
    sending = []

    def act(body):
        if body["act"] == "payees":
            sending.append(body["wallet"])
        return {"reply": REPLIES[body["act"]]} if body["act"] in REPLIES else {"error": "", "code": "bug"}

    with DashboardServer(0, page_files(), act) as server, closing(Browser(is_light=True)) as browser:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            page = browser.phone(server.new_link(), width=1280, height=800)
            page.reads("Send")
            page.run(CHOOSE_IN_OTHER_TAB)
            page.press("Send")
            assert eventually(lambda: sending)[0] == page.run("document.querySelector('nav select').value")
        finally:
            server.shutdown()
