"""The package's own page, through the app's Java tunnel: it joins the three tiers and pays in each on btcd.

Chromium stands in for the web view, and a script for the Keystore and the rest of the shell.
"""

from __future__ import annotations

import json
import re
import shlex
from contextlib import ExitStack

import pytest
from android.desk import desk
from e2e.joined import FRIEND, QUICK
from e2e.terminals import Person
from e2e.tour import REPOSITORY
from handset.android import opens_link, pastes, stays_despite
from handset.holding import STARTS_S, agree_to_rules, create_key, exchange_codes, pass_paper_check
from handset.standin import SHELL
from handset.tiers_reader import BTC, FEE, Reader, approves
from pages.typed_commands import typed
from worlds.btcd import program
from worlds.pinned import poll
from worlds.ports import free_port
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

ORIGIN = "https://localhost/"
INVITATION = r"\n    (assent:#j=\S+)\n"


class AppReader(Reader):
    """Chooses the Android app when `assent start --phone` asks."""

    def starts(self, *options):
        self.port = free_port()
        home = self.types("start", *options, unlocks=False)
        home.answer("Your choice.*: ", "a")
        home.answer("address.*: ", f"127.0.0.1:{self.port}")
        return home

    def takes_invitation(self, home):
        invitation = home.see(INVITATION)[1]
        phone = self.held.browser.phone(ORIGIN, script=SHELL, servedBy=self.held.page)
        phone.at("join", STARTS_S)
        pastes(phone, invitation)
        return phone

    def bell(self):
        """Poll with the ticket that the page gave to the shell."""
        _, ticket = eventually(lambda: self.phone.run("android.state.bells.findLast(([, ticket]) => ticket)"))
        return poll(self.port, bytes.fromhex(ticket))

    def restores_home(self):
        """Lose home's disk, and restore it from its seed phrase and its backup."""
        home, root = self.devices.people["home"], self.devices.root
        backup = root / "backup.json"
        backup.write_text(json.loads(self.devices.run("home", "backup", "show", "--json").stdout)["backup"])
        words = root / "words"
        words.touch(0o600)
        words.write_text(" ".join(home.paper[str(position)] for position in range(1, 25)))
        assert self.devices.run("home", "stop").returncode == 0
        home.home.rename(root / "lost")
        home.home.mkdir()
        self.phone.reads("Offline")
        at = self.runs(
            "home", "recover", "--backup", str(backup), "--words-file", str(words), *QUICK, unlocks=False
        )
        prompt = r"(Type yes): |(Restore this policy)\? .*: |(?i:passphrase|repeat)[^\n]*: $"
        for _ in range(4):
            is_question = any(at.see(prompt).groups())
            at.type("yes" if is_question else "the passphrase of home")
        assert at.end() == 0, at.screen
        assert self.devices.run("home", "chain", "use", self.btcd.where).returncode == 0
        at = self.runs("home", "run", "--background")
        at.answer("Is it .*: ", "y")
        assert at.end() == 0, at.screen


@pytest.fixture
def reader(browser, tmp_path):
    with ExitStack() as stack:
        yield AppReader(tmp_path, browser, stack.enter_context(desk()), stack)


def test_the_app_pays_in_each_tier_and_reconnects_to_a_restored_home(reader):
    reader.sets_up(lambda phone: stays_despite(phone, f"bitcoin:{FRIEND}?amount=1"))
    phone, stick = reader.phone, reader.walk.stick
    assert reader.bell() == 204

    small = reader.types("pay", *FEE)
    eventually(lambda: reader.bell() == 200, pause_s=0.5)
    reader.taps()
    reader.sees_paid(small, BTC // 1000)
    eventually(lambda: reader.bell() == 204, pause_s=0.5)
    phone.press("Done")

    phone.reload()
    phone.at("locked", STARTS_S)
    opens_link(phone, f"bitcoin:{FRIEND}?amount=0.0015")
    phone.press("Unlock")
    phone.reads("Another app has filled this in")
    phone.press("Continue")
    phone.at("review")
    assert not reader.btcd("getrawmempool")
    phone.press("Send")
    reader.mines(150_000)
    phone.press("Done")

    larger = reader.types("pay", *FEE)
    reader.taps()
    phone.reads("owner of “home”")
    assert not reader.btcd("getrawmempool")
    larger.answer("Approve. Type yes: ", "yes")
    reader.sees_paid(larger, BTC // 20)
    phone.press("Done")

    largest = reader.types("pay", *FEE)
    approves(largest)
    reader.taps(with_number=True)
    phone.reads("Approved by home and phone")
    assert not reader.btcd("getrawmempool")
    stick.carry()
    reader.signs(reader.types("offline sign"), "30 BTC")
    reader.sees_paid(largest, 30 * BTC)
    phone.press("Done")

    reader.restores_home()
    eventually(lambda: phone.run("document.querySelector('#line').className") == "up", pause_s=0.5)
    assert reader.bell() == 204
    phone.faults()  # the gateway was away

    # The restored home's budgets start used up, so this payment needs the air-gapped signer.
    after = reader.runs("home", "pay", FRIEND, "0.002btc", *FEE, "--offline", "--out", stick.at_home)
    approves(after)
    reader.taps()
    stick.carry()
    reader.signs(reader.runs("offline", "offline", "sign", stick.at_signer), "0.002 BTC")
    reader.sees_paid(after, BTC // 500)
    assert phone.faults() == ([], ["localhost"])


def test_the_commands_of_the_checklist_need_the_phone(browser, tmp_path):
    readme = (REPOSITORY / "phone/android/README.md").read_text(encoding="utf-8")
    checklist = readme.partition("## Check it on your phone")[2].partition("\n## ")[0]
    start, regtest, pay = (
        [str(tmp_path / word) if word == "trial" else word for word in shlex.split(line)]
        for line in typed(checklist)
    )
    [link] = re.findall(r"'(bitcoin:\S+)'", checklist)
    with ExitStack() as stack:
        owner = Person(tmp_path, "home")

        def runs(*words):
            terminal = owner.gives(*words)
            stack.callback(terminal.kill)
            return terminal

        stack.callback(lambda: owner.gives("stop", *start[-2:]).end())
        home = runs(
            *start, "--listen", f"127.0.0.1:{free_port()}", "--door", f"127.0.0.1:{free_port()}", *QUICK
        )
        home.answer("called.*: ", "home")
        owner.sets_up(home)
        phone = browser.phone(ORIGIN, script=SHELL, servedBy=stack.enter_context(desk()))
        stack.callback(phone.close)
        phone.at("join", STARTS_S)
        pastes(phone, home.see(INVITATION)[1])
        pass_paper_check(phone, create_key(phone))
        agree_to_rules(phone)
        exchange_codes(phone, home)
        phone.at("first-address", STARTS_S)
        phone.press("Done")
        assert home.end() == 0, home.screen

        runs(*regtest, "--port", str(free_port())).see("In another terminal")
        paying = runs(*pay)
        paying.answer("Passphrase: ", "the passphrase of home")
        phone.press("asks to send")
        phone.at("approval")
        phone.press("Approve")
        paying.see("approved by home, phone")
        assert paying.end() == 0, paying.screen

        phone.reload()
        phone.at("locked", STARTS_S)
        opens_link(phone, link)
        phone.press("Unlock")
        phone.reads("Another app has filled this in")
        assert phone.run("android.back()")
        phone.at("home")
