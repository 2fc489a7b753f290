"""The built app in Chromium, a real computer and a real air-gapped signer, under the three tiers."""

import re
from contextlib import closing
from pathlib import Path

import pytest
from e2e.joined import FRIEND, OWN, type_codes
from e2e.offline_device import Safe
from e2e.stick import Walk
from e2e.test_air_gapped_signer import at_home, newest_payment
from e2e.tour import free_port
from handset.holding import (
    STARTS_S,
    Held,
    agree_to_rules,
    confirm_codes,
    create_key,
    pass_paper_check,
    shown_codes,
)
from worlds.waiting import eventually

pytestmark = pytest.mark.patient

WATCH = """void new MutationObserver(() => { window.warned ||= document.body.innerText.includes("Cannot reach"); })
  .observe(document.body, { childList: true, subtree: true })"""
KEEP_FILE = (
    "void ((make) => { URL.createObjectURL = (file) => make(window.saved = file); })(URL.createObjectURL)"
)
SAVED = "saved.arrayBuffer().then((bytes) => [...new Uint8Array(bytes)])"


def join(held):
    walk, door = Walk(held.devices), ("--phone", "--door", held.door, "--page", held.page)
    home = held.devices.start("--set-up", "tiers", "--offline", "offline", "--out", walk.stick.at_home, *door)
    phone = held.phone = held.browser.phone(home.see(r"\n    (http://\S+)\n")[1])
    pass_paper_check(phone, create_key(phone))
    walk.introduces()
    _, code = walk.brings_plan()
    agree_to_rules(phone)
    codes = {"offline": code, "phone": shown_codes(phone)[1], "home": home.see(OWN)[1]}
    type_codes(home, codes)
    confirm_codes(phone, codes)
    walk.brings_codes(codes)
    walk.makes_key()
    phone.at("first-address", STARTS_S)
    phone.press("Done")
    phone.reads("Connected")
    phone.faults()


def carry(phone, safe, amount, number):
    """Take the bundle on the screen to the signer, and its answer back. Return what the signer showed."""
    phone.run(KEEP_FILE)
    phone.unfold("More options")
    phone.press("Save as a file")
    Path(safe.there).write_bytes(bytes(phone.run(SAVED)))
    at = safe.reads("sign")
    at.answer("The amount: ", amount)
    at.answer("characters of the address: ", FRIEND[-6:])
    at.answer("showed: ", number)
    assert at.end() == 0, at.screen
    phone.press("Take its answer")
    phone.choose("Its file", Path(safe.back))
    phone.press("Take the file or text")
    phone.sees("The payment is signed")
    phone.press("Done")
    eventually(lambda: newest_payment(safe)["status"] in {"broadcast", "confirmed"})
    return at.screen


def test_the_phone_carries_its_own_largest_payment_and_the_computers(browser, host, tmp_path, looked):
    with closing(Held(tmp_path, browser, host.url)) as held:
        join(held)
        phone, safe = held.phone, Safe(held.devices, is_warm=True)
        held.gives("regtest", "--port", str(free_port())).see("In another terminal")
        phone.run(WATCH)
        phone.press("Send")
        phone.type("To", FRIEND)
        phone.type("Amount", "0.5 BTC")
        phone.press("Continue")
        phone.reads("Your rules require “offline”")
        phone.press("Send")
        phone.reads("Expires in 7 days")
        looked(phone, "top-waiting")
        phone.press("Carry to the air-gapped signer")
        phone.reads("only for five minutes")
        looked(phone, "top-codes")
        carry(phone, safe, "0.5 BTC", re.search(r"asks for one\s+(\d{6})", phone.text)[1])

        paying = at_home(safe, "pay", FRIEND, "0.6btc", "--offline", "--wait", "0s", exit_code=5)
        payment = newest_payment(safe)
        approving = at_home(safe, "approve", payment["request_id"], "--yes", "--number", payment["number"])
        assert "locked until" not in paying + approving and "has been reached" in approving
        phone.press("asks to send")
        phone.reads("reached according to “home”")
        looked(phone, "top-request")
        phone.unfold()
        phone.press("Carry to the air-gapped signer")
        phone.at("codes")
        assert "five minutes" not in phone.text and payment["number"] not in phone.text
        assert "cannot check the height" in carry(phone, safe, "0.6 BTC", payment["number"])
        assert not phone.run("Boolean(window.warned)")
