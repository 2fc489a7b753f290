"""The page on grants, followed with real processes and the built app in Chromium."""

from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
from e2e.joined import FRIEND
from e2e.tour import free_port
from handset.holding import Held

pytestmark = pytest.mark.patient


def test_a_subscription_is_granted_on_both_devices_and_paid_with_one_approval(
    browser, host, tmp_path, looked
):
    with closing(Held(tmp_path, browser, host.url)) as held:
        held.join()
        phone, day = held.phone, (datetime.now(UTC) + timedelta(days=365)).date()
        chain = held.gives("regtest", "--port", str(free_port()))
        chain.see("In another terminal")
        terms = ("--to", FRIEND, "--sum", "0.012btc", "--until", str(day), "--payments", "12")
        made = held.gives("grant", "make", *terms, "--must-sign", "home")
        made.see("phone: its share is locked")
        assert made.end() == 0
        assert held.devices.run("offline", "stop").returncode == 0

        for step in ("Settings", "Limits", "Add a grant"):
            phone.press(step)
        phone.type("Payee's address", FRIEND)
        phone.type("Total amount", "1200000")
        phone.type("Number of payments", "12")
        phone.type("Last day", "2020-01-01")
        phone.press("Continue")
        phone.reads("within the next three years")
        looked(phone, "grant-form")
        phone.type("Last day", str(day))
        phone.press("Continue")
        phone.reads(f"{day.day} {day:%B %Y} (UTC)")
        assert FRIEND in "".join(phone.text.split())
        phone.reads("1\u202f260\u202f000")
        phone.reads("was added")
        looked(phone, "grant-review")
        phone.press("Confirm the grant")
        phone.at("limits")

        phone.reload()
        held.opens()
        paying = held.gives("pay", FRIEND, "0.003btc", "--fee", "2sat/vB")
        phone.press("asks to send 300\u202f000")
        phone.reads("Your grant")
        phone.reads("also confirm")
        looked(phone, "grant-request")
        phone.press("Approve")
        chain.see(r"block \d+: " + paying.see(r"broadcast: (\w+)\n")[1])

        for step in ("Done", "Settings", "Limits"):
            phone.press(step)
        phone.reads("in 11 payments")
        looked(phone, "grant-list")
        phone.press("Revoke this grant")
        phone.idle()
        assert "Revoke this grant" not in phone.text
