"""The Android app's page as a member: links, files, the clipboard and notifications."""

import threading

import pytest
from handset import reports
from handset.android import ADDRESS, HOST, fails, opens_link, pastes, stays_despite, value_of
from handset.standin import MEMBER
from worlds.btcd import MINER
from worlds.waiting import eventually

from cluster.errors import PeerError

PAYMENT = f"bitcoin:{MINER}?amount=0.00025&message=Tea"
OTHER_LINKS = (
    f"assent:#j={ADDRESS}/abcd",
    f"assent:#r={ADDRESS}/00",
    f"assent:#d={ADDRESS}",
    "lightning:lnbc1",
)
FETCHING = ("draft", "fees", "quote-invoice", "pay", "move", "look", "kept")
HAS_DIALOG = "Boolean(document.querySelector('dialog[open]'))"


@pytest.fixture
def at(handler):
    at = handler(is_app=True)
    at.state = {**MEMBER, "door": ADDRESS, "passkey": at.worker.passkey}
    at.worker.acts |= {
        "state": lambda: at.state,
        "holdings": reports.holdings(history=(reports.SALARY,)),
        "read-payee": lambda **_: {"to": MINER, "sats": 25_000, "note": "Tea"},
        "bell": lambda: {"where": at.state["door"], "ticket": "ab" * 16},
    }
    at.phone.reload()
    at.phone.reads("Salary")
    return at


def asked(at, *acts):
    return [said for said in at.worker.said if said["act"] in acts]


def test_a_payment_link_only_fills_send_and_only_after_unlocking(at, looked):
    phone = at.phone
    opens_link(phone, PAYMENT)
    phone.reads("Another app has filled this in")
    assert [value_of(phone, field) for field in ("to", "amount", "note")] == [PAYMENT, "25000", "Tea"]
    looked(phone, "app-send-by-link")
    assert phone.run("android.back()") is True
    phone.at("home")
    assert phone.run("android.back()") is False

    at.worker.acts["live"] = lambda secret=0: {"needs_secret": not secret}
    at.worker.said.clear()
    phone.run("android.set({ link: 'LIGHTNING:payee@shop.example' })")
    phone.reload()
    phone.at("locked")
    assert "shop.example" not in phone.text and not asked(at, "read-payee")
    phone.press("Unlock")
    phone.at("send")
    assert value_of(phone, "to") == "LIGHTNING:payee@shop.example"
    assert not asked(at, *FETCHING)


def test_send_does_not_keep_the_balance_from_before_the_lock(at, looked):
    answered, old, held = threading.Event(), at.worker.acts["holdings"], reports.funds(0)

    def holdings(*, fresh, **_):
        if fresh:
            answered.wait(60)
        return (
            reports.holdings(funds=held)()
            if answered.is_set()
            else old() | {"at_ms": old()["at_ms"] - 3_600_000}
        )

    at.worker.acts["holdings"] = holdings
    opens_link(at.phone, PAYMENT)
    at.phone.reads("Available 1 hour ago")
    at.phone.type("Note", "Coffee")
    answered.set()
    at.phone.reads("Available: 0")
    assert "Max" not in at.phone.text and value_of(at.phone, "note") == "Coffee"
    looked(at.phone, "app-send-refreshed")


def test_a_link_with_script_stays_text(at):
    phone, script = at.phone, "window.hacked=1"
    link = f"bitcoin:\"');{script};//<img src=x onerror={script}></script><script>{script}</script>"
    at.worker.acts["read-payee"] = lambda to, **_: {"to": to, "note": to}
    opens_link(phone, link)
    phone.at("send")
    assert value_of(phone, "to") == link == value_of(phone, "note")
    phone.run("android.back()")
    phone.at("home")
    for other in (f"javascript:{script}", f"bitcoin:{'a' * 9_000}"):
        opens_link(phone, other)
        phone.reads("cannot use the link")
        phone.run("document.querySelector('.banner.warn').click()")
        eventually(lambda: "cannot use the link" not in phone.text)
    assert phone.run("[window.hacked ?? 0, document.querySelectorAll('main img, main script').length]") == [
        0,
        0,
    ]


def test_a_link_during_an_approval_or_a_half_filled_send_waits_on_the_home_screen(at, looked):
    phone = at.phone
    at.asks()
    stays_despite(phone, *OTHER_LINKS, PAYMENT)
    phone.run("android.back()")
    phone.reads("Another app has opened a payment link")
    looked(phone, "app-home-link")
    phone.press("Another app has opened a payment link")
    assert value_of(phone, "to") == PAYMENT
    phone.type("To", "bcrt1qhalf")
    stays_despite(phone, PAYMENT, *OTHER_LINKS[:3])
    phone.run("android.back()")
    phone.reads("Scan or paste it inside Assent")
    looked(phone, "app-home-link-unused")
    assert not asked(at, *FETCHING)


def test_a_treasurers_phone_says_that_it_cannot_send(at):
    at.state |= {"role": "person", "may": {"send": False, "receive": False}}
    at.phone.reload()
    at.phone.at("home")
    opens_link(at.phone, PAYMENT)
    at.phone.reads("This phone cannot send")
    assert not asked(at, "read-payee")


def test_a_cancelled_save_is_no_backup(at, looked):
    phone, sheet = at.phone, "<html>é" + "x" * 300_000
    at.worker.acts["sheet"] = lambda **_: {"sheet": sheet}
    phone.run("localStorage.sheets = ''")
    at.opens("backup", wallet="savings")
    for button, code, text in (
        ("Save the sheet", "save.cancelled", "Nothing was saved"),
        ("Save a copy", "save.failed", "could not be saved"),
    ):
        fails(phone, "save", code)
        phone.press(button)
        phone.reads(text)
    looked(phone, "app-save-failed")
    assert phone.run("[localStorage.sheets, android.state.saved]") == ["", []]
    assert "The file was saved" not in phone.text
    phone.press("Save the sheet")
    phone.reads("The file was saved")
    looked(phone, "app-saved")
    assert phone.run("[localStorage.sheets, android.state.saved[0].name, android.savedText()]") == [
        " savings",
        "savings.html",
        sheet,
    ]


def test_a_bundle_is_saved_byte_for_byte(at):
    script = "import('./system.mjs').then((all) => all.download(new File([Uint8Array.of(0, 255, 128)], 'a.bundle')))"
    at.phone.run(script)
    assert at.phone.run("android.state.saved") == [{"name": "a.bundle", "base64": "AP+A"}]


def test_the_clipboard_is_androids_and_the_back_button_closes_a_dialog_first(at):
    phone = at.phone
    phone.press("Receive")
    phone.press("Copy")
    phone.reads("Copied")
    address = phone.run("android.state.clipboard")
    assert address.startswith("bcrt1p") and address in "".join(phone.text.split())
    phone.run("android.back()")
    phone.at("home")
    at.opens("send", wallet="savings")
    phone.at("send")
    pastes(phone, "")
    phone.reads("Nothing could be pasted")
    pastes(phone, f" {PAYMENT}é\n")
    phone.idle()
    assert value_of(phone, "to") == f"{PAYMENT}é"
    phone.run("import('./dom.mjs').then((all) => void (window.answer = all.confirmed('Sure?', '', 'Yes')))")
    assert phone.run(f"[{HAS_DIALOG}, android.back(), {HAS_DIALOG}, document.body.dataset.view]") == [
        True,
        True,
        False,
        "send",
    ]
    assert phone.run("answer") is False


def test_notifications_are_offered_once_and_then_in_settings(at, looked):
    phone = at.phone
    looked(phone, "app-home-notify")
    phone.press("Not now")
    phone.reload()
    phone.reads("Salary")
    assert "notif" not in phone.text and "notify" not in phone.run("android.state.asked")
    phone.press("Settings")
    fails(phone, "notify", "notify.denied")
    phone.press("Notify me")
    phone.reads("Android does not let Assent notify you")
    looked(phone, "app-settings")
    phone.press("Open Android's settings")
    eventually(lambda: "settings" in phone.run("android.state.asked"))
    phone.press("Notify me")
    eventually(lambda: "Notify me" not in phone.text)


def test_a_throttled_poll_is_shown_at_home_until_dismissed_and_in_settings_until_exempt(at, looked):
    phone, warning = at.phone, "can come days late"
    assert warning not in phone.text and "15 minutes" not in phone.text
    phone.press("Allow notifications")
    phone.reads(warning)
    looked(phone, "app-home-throttled")
    phone.press("Open Android's settings")
    eventually(lambda: "settings" in phone.run("android.state.asked"))
    phone.press("Not now")
    phone.reload()
    phone.reads("Salary")
    assert warning not in phone.text
    phone.press("Settings")
    phone.reads(warning)
    looked(phone, "app-settings-throttled")
    phone.run("android.set({ isExempt: true })")
    at.worker.events.put({"event": "step"})
    eventually(lambda: warning not in phone.text)


def test_the_ticket_is_fetched_at_each_connection_and_for_a_new_address(at, looked):
    phone, other = at.phone, f"2{ADDRESS[1:]}"

    def last_bell():
        return phone.run("android.state.bells.at(-1)")

    eventually(lambda: last_bell() == [ADDRESS, "ab" * 16])
    at.worker.acts["bell"] = lambda: {"where": ADDRESS, "ticket": "cd" * 16}
    for is_up in (False, True):
        at.worker.events.put({"event": "line", "up": is_up})
    eventually(lambda: last_bell() == [ADDRESS, "cd" * 16])

    def no_bell():
        raise PeerError("no such path", code="first-device-unreachable")

    at.worker.acts |= {"bell": no_bell, "move": lambda link, **_: at.state.update(door=link[3:]) or {}}
    phone.press("Allow notifications")
    phone.reads("Notifications are not working")
    at.opens("moved")
    phone.at("moved")
    pastes(phone, "#d=home:7712")
    phone.press("Use this address")
    phone.reads("does not name your first device's key")
    pastes(phone, f"assent:#d={other}")
    phone.reads("key 2a1a1a1a")
    phone.reads("The key is different")
    phone.type("Link with the new address", f"assent:#d={ADDRESS.replace(HOST, 'attic:7716')}")
    phone.reads("The key is the same")
    looked(phone, "app-moved-same-key")
    phone.type("Link with the new address", f"assent:#d={ADDRESS[:49]}b.{HOST}")
    phone.reads("The key is different")
    pastes(phone, f"assent:#d={other}")
    looked(phone, "app-moved")
    phone.press("Use this address")
    phone.at("home")
    assert last_bell() == ["", ""], "the old address is no longer polled"
    at.worker.acts["bell"] = lambda: {"where": at.state["door"], "ticket": "ef" * 16}
    at.worker.events.put({"event": "line", "up": True})
    eventually(lambda: last_bell() == [other, "ef" * 16])


def test_a_gateway_with_another_key_is_not_called_offline(at, looked):
    at.server.of_the_shell["/runtime/wrong-pin.txt"] = ADDRESS
    at.worker.events.put({"event": "line", "up": False})
    at.phone.reads("Another device answers")
    looked(at.phone, "app-home-wrong-pin")
    at.phone.press("Another device answers")
    at.phone.unfold()
    at.phone.reads(HOST)
    looked(at.phone, "app-devices")
