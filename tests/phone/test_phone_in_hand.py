"""A phone's life cycle: the built page in a real browser, two real devices, and a chain with Bitcoin Core's
rules.

`offline` is stopped after pairing, so every mined payment needs the phone's share.
"""

import json
import os
import re
import signal
import time
from contextlib import closing
from pathlib import Path

import pytest
import segno
from e2e.joined import FRIEND, root_of
from e2e.tour import free_port
from handset import webkit
from handset.holding import CAMERA, Held
from worlds.provider import Provider
from worlds.spends import STRANGER, payment
from worlds.swaps import invoice

from assent.cli.common.known_wallet import known_wallet
from cluster.process.control_socket import process_at

pytestmark = pytest.mark.patient

FOREIGN = """void ((get) => { navigator.credentials.get = async (asked) => {
  window.earlier = await get(asked);
  const prf = { results: { first: new ArrayBuffer(32) } };
  return { response: earlier.response, getClientExtensionResults: () => ({ prf }) };
} })(navigator.credentials.get.bind(navigator.credentials))"""
REPLAYED = "void (navigator.credentials.get = async () => earlier)"
CLEARED = "new Promise((done) => { indexedDB.deleteDatabase('assent').onsuccess = () => done(true); })"


def test_a_phones_life_in_chromium(browser, host, tmp_path, looked):
    with closing(Held(tmp_path, browser, host.url)) as held:
        life = Life(held, host, lambda name: looked(held.phone, name))
        life.all_of_it(life.scans_an_invoice)
        life.starts_with_its_host_off()
        life.moves_by_its_words()


def test_a_phones_life_in_webkit(host, tmp_path):
    if webkit.missing():
        pytest.skip(f"NO TEST OF THE PHONE IN WEBKIT: {webkit.missing()}")

    def look(name):
        assert held.phone.faults() == ([], [host.where])
        if os.environ.get("ASSENT_PICTURES"):
            held.phone.picture(Path(os.environ["ASSENT_PICTURES"]) / f"{name}-webkit.png")

    with closing(webkit.WebKit()) as browser, closing(Held(tmp_path, browser, host.url)) as held:
        browser.fit(host.folder)
        life = Life(held, host, look)
        if os.environ.get("ASSENT_STORIES") == "all":
            life.all_of_it()
        else:
            life.what_depends_on_the_browser()


class Life:
    def __init__(self, held, host, look):
        self.held, self.host, self.look = held, host, look
        held.join()
        self.line_was_down()  # while the pairing gateway hands over to the coordinator's
        self.chain = held.gives("regtest", "--port", str(free_port()))
        self.chain.see("In another terminal")

    @property
    def phone(self):
        return self.held.phone

    def all_of_it(self, with_a_camera=lambda: None):
        self.drills()
        assert self.held.devices.run("offline", "stop").returncode == 0
        self.approves_by_its_own_passkey_only()
        self.pays_what_was_typed()
        self.refuses_and_freezes()
        self.lets_one_expire()
        self.stays_in_one_window()
        with_a_camera()
        self.signs_over_a_cut_line()
        self.comes_back_without_its_storage()

    def what_depends_on_the_browser(self):
        """Use the passkey, sign, lock a second window out, and lose the storage."""
        assert self.held.devices.run("offline", "stop").returncode == 0
        self.approves_by_its_own_passkey_only()
        self.stays_in_one_window()
        self.comes_back_without_its_storage()

    def line_was_down(self):
        faults, _ = self.phone.faults()
        assert [one for one in faults if "WebSocket connection" not in one] == []

    def asked(self, *words):
        at = self.held.gives(*words)
        words = at.see(r"match words: ([a-z ]+)\n")[1]
        thousands = re.search(r"pay [\d.]+ BTC \((\d+),000 sat\)", at.screen)[1]
        self.phone.press(f"asks to send {thousands}\u202f000")
        self.phone.reads(words)
        return at

    def asked_to_sign(self, label, *more):
        wallet = known_wallet(root_of(self.held.devices, "home").beside("client"), "").wallet
        file = self.held.root / f"{label}.psbt"
        file.write_bytes(payment(wallet, script=STRANGER, label=label))
        return self.asked("sign", str(file), "--tx", *more)

    def mined(self, at):
        self.chain.see(r"block \d+: " + at.see(r"broadcast: (\w+)\n")[1])
        self.phone.reads("The payee has the money")
        self.phone.press("Done")

    def pays(self, amount):
        at = self.asked("pay", FRIEND, amount)
        self.phone.press("Approve")
        self.mined(at)

    def drills(self):
        self.phone.press("Settings")
        self.phone.press("Freeze and recover")
        self.phone.press("Take part in a drill")
        self.phone.reads("is ready for")
        self.look("drill")
        at = self.held.gives("drill")
        assert at.end() == 0, at.screen
        self.phone.run("history.go(-2)")

    def approves_by_its_own_passkey_only(self):
        at = self.asked("pay", FRIEND, "21_000sat")
        self.phone.unfold()
        self.phone.reads("Approved by")
        self.look("asked")
        for script, said in (
            (FOREIGN, "does not unlock this phone's key"),
            (REPLAYED, "an earlier question"),
        ):
            self.phone.run(script)
            self.phone.press("Approve")
            self.phone.reads(said)
        self.phone.run("delete navigator.credentials.get")
        self.phone.press("Approve")
        self.mined(at)

    def pays_what_was_typed(self):
        self.phone.at("home")
        self.phone.press("Send")
        self.phone.type("To", FRIEND[:-1])
        self.phone.press("Continue")
        self.phone.reads("is not a Bitcoin address")
        self.phone.type("To", f"bitcoin:{FRIEND}?amount=0.00032")
        self.look("pay")
        self.phone.press("Continue")
        self.phone.sees("Send this payment?")
        assert re.search(f"32000sat0.00032BTC.*{FRIEND}", "".join(self.phone.text.split()))
        self.look("pay-review")
        self.phone.press("Send")
        txid = self.chain.see(r"block \d+: (\w+)\n")[1]
        self.phone.reads("The payee has the money")
        self.phone.unfold()
        self.phone.reads(txid)
        self.look("paid")
        self.phone.press("Done")
        self.phone.press("History")
        self.phone.reads("−32")
        self.look("real-history")
        self.phone.run("document.querySelector('#back').click()")
        self.phone.at("home")
        ready = json.loads(self.held.devices.run("home", "balance", "--json").stdout)["available_sats"]
        assert f"{ready}sat" in "".join(self.phone.text.split())
        self.look("home-with-money")

    def refuses_and_freezes(self):
        for answer, heading in (
            ("Refuse", "You refused it"),
            ("Something is wrong", "Frozen on this device"),
        ):
            at = self.asked_to_sign(answer)
            self.phone.press(answer)
            self.phone.sees(heading)
            at.see("phone: refuses")
            at.kill()
            self.phone.press("Done")
        self.phone.press("Settings")
        self.phone.press("Freeze and recover")
        self.phone.press("Unfreeze this device")
        self.phone.reads("Not frozen")
        self.phone.run("history.go(-2)")

    def lets_one_expire(self):
        at = self.asked_to_sign("late", "--expires", "30s")
        self.phone.sees("The request has ended")
        assert at.end() != 0

    def stays_in_one_window(self):
        other = self.phone.another_window(self.host.url)
        other.sees("Assent is open in another window")
        other.go("about:blank")
        self.phone.go(self.host.url)
        self.held.opens()

    def signs_over_a_cut_line(self):
        """Check signing when the approval and nonces are sent on a dead connection."""
        at = self.asked("pay", FRIEND, "23_000sat")
        coordinator = process_at(root_of(self.held.devices, "home").beside("coordinator").control_socket)
        os.kill(coordinator, signal.SIGSTOP)
        try:
            self.phone.press("Approve")
            self.phone.sees("You approved it")
        finally:
            os.kill(coordinator, signal.SIGKILL)
        self.phone.reads("Offline")
        self.held.devices.run("home", "stop")
        self.held.gives("run").see("running on this device")
        self.mined(at)
        self.line_was_down()

    def link(self):
        return json.loads(self.held.devices.run("home", "phone", "link", "phone", "--json").stdout)

    def goes_on(self, amount):
        """Pay with a restored phone, which waits ten seconds for the stopped `offline` to object."""
        self.phone.press("Keep these limits")
        self.phone.at("home")
        self.look("restored")
        self.pays(amount)

    def comes_back_without_its_storage(self):
        self.phone.press("Settings")
        self.phone.press("Lock now")
        self.phone.sees("is locked")
        self.phone.run(CLEARED)
        self.phone.go(self.link()["link"])  # as release 14 shows it
        self.phone.sees("Restore “phone”")
        self.look("bring-back")
        self.phone.press("Restore this phone")
        self.goes_on("24_000sat")

    def scans_an_invoice(self):
        """Scan an invoice with the camera; the first device uses its configured provider."""
        run = self.held.devices.run
        height = json.loads(run("home", "balance", "--json").stdout)["height"]
        earlier, text = (invoice(int(time.time()), label=label) for label in ("earlier", "tea for two"))
        with Provider(lambda: height) as provider:
            assert run("home", "swap", "offer", earlier, "--provider", provider.url).returncode == 0
            self.phone.at("home")
            self.phone.press("Send")
            self.phone.run(
                CAMERA % json.dumps([list(row) for row in segno.make(f"lightning:{text}".upper()).matrix])
            )
            self.phone.press("Scan")
            self.phone.press("Continue")
            self.phone.reads("tea for two")
        self.look("pay-invoice")
        self.phone.press("That is the right time")  # it has restarted, and `offline` is stopped
        self.phone.press("Send")
        self.chain.see(r"block \d+: \w+\n")
        self.phone.sees("Sent, invoice not paid yet")
        self.phone.press("Done")

    def starts_with_its_host_off(self):
        self.host.is_off = True
        self.phone.go(self.host.url)
        self.held.opens()
        self.pays("25_000sat")
        self.host.is_off = False

    def moves_by_its_words(self):
        self.phone.close()
        self.held.phone = self.held.browser.phone(self.host.url)
        self.phone.press("Restore a lost phone")
        self.phone.run(CAMERA % json.dumps([list(row) for row in segno.make(self.link()["code"]).matrix]))
        self.phone.press("Scan the code")
        self.phone.press("Use the seed phrase")
        self.phone.type("Seed phrase", " ".join(self.held.words))
        self.look("bring-back-by-words")
        self.phone.press("Restore this phone")
        self.goes_on("26_000sat")
