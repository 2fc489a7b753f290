# tier: all
"""Treasurers under `configs/enterprise`, set up as its page says, in Chromium and in the terminal."""

import time
from contextlib import closing

import pytest
from e2e.page_devices import PageDevices, commands_under
from e2e.test_company_page import (
    HOUR_S,
    PAGE,
    WAITS,
    creates_the_enterprise,
    finds_what_waits,
    next_working_day,
    stack,  # noqa: F401
    starts_the_chain,
)
from handset.browser import Browser, missing
from ui.test_bookkeeping import confirms, look
from worlds.desks import Desk

pytestmark = [
    pytest.mark.patient,
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]


def test_a_treasurer_is_told_what_is_known_and_renews_a_lapsed_approval(tmp_path, stack):  # noqa: F811
    devices = PageDevices(tmp_path, commands_under(PAGE, "The enterprise policies"), stack)
    creates_the_enterprise(devices)
    devices.types("stop")
    chain = starts_the_chain(devices)
    devices.types("run")
    devices.let_pass(next_working_day(devices.now_s))
    browser = stack.enter_context(closing(Browser(is_light=True)))

    def dashboard(name):
        desk = Desk(devices.owner(name))
        stack.callback(desk.terminal.kill)
        page = stack.enter_context(closing(browser.phone(desk.link(), width=1440, height=900)))
        page.at("locked")
        ahead_ms = int((devices.now_s - time.time()) * 1000)  # a browser has its device's clock
        page.run(f"(() => {{ const {{ now }} = Date; Date.now = () => now() + {ahead_ms}; }})()")
        confirms(page, name)
        page.at("home")
        return desk, page

    devices.take("pay")
    paying = devices.begins("pay")
    devices.called["NUMBER"] = paying.see(r"number:? (\d{6})")[1]
    paying.kill()
    finds_what_waits(devices, "0 of 2 treasurers")
    advised = devices.until("pending", "security", r"number: .*`assent (payments.*?)`")[1]
    assert devices.called["NUMBER"] in devices.run(advised, "desk")
    devices.until("payments", "ann", "300_000_000sat")
    devices.run("approve ID", "ann")
    devices.run("approve ID", "operations", WAITS)
    devices.run("approve ID --number NUMBER", "security", WAITS)

    _, ben = dashboard("ben")
    for place, view, text in (
        ("Coins", "coins", "Held for a payment"),
        ("History", "history", "Mining reward"),
        ("Payees", "payees", "list payroll"),
        ("Rules", "node-rules", "Rules of security"),
        ("Overview", "home", "Available to send"),
    ):
        ben.press(place)
        ben.at(view)
        ben.reads(text)
        if view in ("payees", "node-rules"):
            ben.reads("cold did not answer")
            look(ben, f"treasurer-{view}")
        assert "first device" not in ben.text and "out of date" not in ben.text
    ben.press("Review")
    ben.reads("A listed payee")
    confirms(ben, "ben")
    ben.reads("It now waits only for a delay")
    look(ben, "only-a-delay")

    devices.let_pass(25 * HOUR_S)
    devices.until("explain ID", "desk", "ann: the approval no longer counts")
    desk, ann = dashboard("ann")
    ann.reads("The approvals of ann and ben no longer count")
    assert "Approved by" not in ann.text and desk("condition")["waiting"] == 1
    look(ann, "lapsed")
    ann.press("Review")
    ann.reads("Your earlier approval no longer counts")
    assert "Your approval counts for 24 hours, until" in ann.text
    look(ann, "lapsed-review")
    confirms(ann, "ann")
    ann.reads("The approval of ben no longer counts")
    ann.reads("The approval of ann counts until")
    look(ann, "renewed")
    devices.run("approve ID", "ben")
    chain.see(r"block \d+: ")
