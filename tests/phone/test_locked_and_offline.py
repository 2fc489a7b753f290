"""What the app shows while it is locked, and while the first device is off or hangs."""

import json
import shutil
import subprocess

import pytest
from handset.standin import PAGE

from policy.profile.wording import remaining

MINUTE_MS, HOUR_MS, DAY_MS = 60_000, 3_600_000, 86_400_000


def goes_offline(at):
    at.worker.goes_on(lambda: at.world.stop(at.world.coordinator_names[0]))
    at.worker.events.put({"event": "line", "up": False})


def test_going_back_from_the_lock_screen_shows_it_again(handler):
    at = handler()
    phone = at.phone
    phone.press("Settings")
    phone.press("Devices")
    phone.at("devices")
    at.worker.events.put({"event": "locked"})
    phone.at("locked")
    phone.run("new Promise((done) => { addEventListener('popstate', () => done()); history.back(); })")
    assert phone.run("history.state.name") == "locked"
    # This view asks the worker nothing, so no error would hide the payment.
    at.opens("cancel", earlier={"outputs": [], "sent_sats": 5}, notices=[], warnings=[])
    assert phone.run("history.state.name") == "locked"
    phone.at("locked")
    phone.press("Unlock")
    phone.at("home")


def test_an_approval_without_a_connection_is_said_to_be_kept(handler, looked):
    at = handler()
    at.asks()
    goes_offline(at)
    at.phone.reads("Your answer is kept, and takes effect once it is connected again")
    looked(at.phone, "approval-offline")
    at.phone.press("Back")
    at.phone.reads("An approval or refusal is kept")
    looked(at.phone, "home-offline")


def test_a_freeze_that_has_reached_nobody_asks_to_keep_the_app_open(handler, looked):
    at = handler()
    phone = at.phone
    goes_offline(at)
    at.opens("safety")
    phone.press("Freeze on all devices for 3 days")
    phone.press("Yes, freeze")
    phone.reads("Keep this app open and unlocked")
    looked(phone, "freeze-undelivered")
    at.opens("home")
    phone.at("home")
    phone.reads("Keep this app open and unlocked")
    looked(phone, "home-freeze-undelivered")
    at.worker.goes_on(lambda: (at.world.restart(at.world.coordinator_names[0]), at.world.run(ms=70_000)))
    phone.reads("Too few devices are left")
    assert "Keep this app open" not in phone.text


def test_a_gateway_that_hangs_is_not_shown_as_connected(handler):
    script = """import('./runtime/line.mjs').then(({ Line, call }) => new Promise((resolve) => {
      const told = [], later = setTimeout;
      let hangs = false;
      window.setTimeout = (act, ms) => later(act, ms / 1000);
      window.WebSocket = class {
        constructor() { if (!hangs) queueMicrotask(() => this.onmessage({ data: [] })); }
        send() {}
        close() { this.onclose?.({ code: 1006 }); }
      };
      const line = new Line({ greet: () => 0, up(isUp) {
        told.push(isUp);
        hangs = true;
        if (isUp) call('home:1', '/wallet', 0, () => 0, () => line.renew('home:1')).catch(() => resolve(told));
      } });
      line.connect('home:1');
    }))"""
    assert handler().phone.run(script) == [True, False]


def test_the_page_and_the_terminal_round_a_time_alike():
    if not shutil.which("node"):
        pytest.skip("NO TEST OF THE PAGE'S ROUNDING: node is not installed")
    marks = (MINUTE_MS, HOUR_MS, 3 * HOUR_MS, DAY_MS, 2 * DAY_MS, 3 * DAY_MS, 30 * DAY_MS)
    offsets = (-31 * MINUTE_MS, -40, 0, 40, 2 * MINUTE_MS, 30 * MINUTE_MS)
    times = [mark + offset for mark in marks for offset in offsets if mark + offset > 0]
    words = json.dumps((PAGE / "words.mjs").as_uri())
    script = f"import({words}).then((all) => {times}.forEach((ms) => console.log(all.remaining(ms))))"
    on_page = subprocess.run(["node", "-e", script], capture_output=True, check=True, text=True).stdout
    assert [f"about {line}" for line in on_page.splitlines()] == [remaining(ms) for ms in times]
    assert remaining(3 * DAY_MS + 2 * MINUTE_MS) == remaining(3 * DAY_MS - 40) == "about 3 days"
    assert remaining(4 * HOUR_MS - 10 * MINUTE_MS) == "about 3 hours"


def test_an_offline_device_does_not_say_who_has_yet_to_approve(handler, looked):
    at = handler()
    at.worker.goes_on(lambda: [at.world.stop(name) for name in ("home", "offline")])
    at.asks()
    at.phone.press("Approve")
    at.phone.at("payment")
    at.phone.reads("“home” or “offline”")
    goes_offline(at)
    at.phone.reads("It is sent as soon as enough others approve")
    at.phone.reads("cannot see what the others have done")
    assert "“home” or “offline”" not in at.phone.text
    assert at.phone.text.count("app open") == 1
    looked(at.phone, "payment-offline")
