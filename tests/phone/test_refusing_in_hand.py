"""Refusing on one of a sole owner's devices, with real processes and the built app in Chromium."""

from contextlib import closing

import pytest
from e2e.joined import FRIEND
from e2e.tour import free_port
from handset.holding import STARTS_S, Held

pytestmark = pytest.mark.patient


@pytest.fixture
def held(browser, host, tmp_path):
    with closing(Held(tmp_path, browser, host.url)) as made:
        made.invite()
        made.devices.join("offline")
        made.phone.at("plan", STARTS_S)
        made.compare()
        made.phone.at("first-address", STARTS_S)
        made.devices.addresses()
        made.phone.press("Done")
        made.phone.at("home")
        made.gives("regtest", "--port", str(free_port())).see("In another terminal")
        yield made


def asks(held, thousands):
    paying = held.gives("pay", FRIEND, f"{thousands}_000sat", "--fee", "2sat/vB")
    held.phone.press(f"asks to send {thousands}\u202f000")
    held.phone.at("approval")
    return paying


def test_refuse_and_cancel_frees_the_coin_and_a_refusal_elsewhere_takes_more_than_a_tap(held, looked):
    phone = held.phone
    paying = asks(held, 300)
    buttons = phone.run("[...document.querySelectorAll('.acts button')].map((it) => it.textContent)")
    assert buttons == ["Approve", "Refuse", "Something is wrong"]
    looked(phone, "one-refusal")
    phone.press("Refuse")
    phone.sees("Cancelled, not sent")
    looked(phone, "refused-and-withdrawn")
    assert paying.end() != 0
    assert "cancelled, not sent" in held.devices.run("home", "payments").stdout
    phone.press("Done")

    paying = asks(held, 100)  # from the same coin; home approves it unasked
    request = paying.see(r"request (\w{16})")[1]
    refused = held.devices.run("offline", "refuse", request)
    assert "you refused 300" in refused.stderr
    assert "is withdrawn, and its coins are free" in refused.stderr
    assert paying.end() != 0

    phone.run("void dispatchEvent(new PopStateEvent('popstate', { state: { name: 'home', args: {} } }))")
    phone.at("home")
    phone.press("Send")
    phone.type("To", FRIEND)
    phone.type("Amount", "90000")
    phone.press("Continue")
    phone.at("review", STARTS_S)
    phone.reads("to this payee on offline")
    phone.press("Send")
    phone.at("overrule-draft")
    phone.press("Send anyway")
    phone.reads("Tick the box first")
    looked(phone, "overrule")
    phone.tick("The refusal was a mistake")
    phone.press("Send anyway")
    phone.at("payment", STARTS_S)
