"""A reader of the guide to the three tiers, with real processes, a phone in Chromium, bundles and btcd."""

from __future__ import annotations

import json
import shlex
from contextlib import closing

from e2e.joined import ASKED, COMMON, FRIEND, OWN, QUICK, type_codes
from e2e.page_devices import commands_under
from e2e.stick import Walk
from handset.holding import STARTS_S, Held, confirm_codes, create_key, pass_paper_check, shown_codes
from losses.page import GUIDES
from worlds.btcd import FAUCET, Btcd
from worlds.started import RESCUE
from worlds.waiting import eventually

PAGE = GUIDES / "three-tiers.md"
BTC = 10**8
FEE = "--fee", "2sat/vB"


class Reader:
    """Types the page's commands in their order, with free ports and a cheap key derivation."""

    def __init__(self, root, browser, app, stack):
        self.stack, self.held = stack, stack.enter_context(closing(Held(root, browser, app)))
        self.btcd = stack.enter_context(Btcd(root / "btcd", FAUCET))
        self.devices = self.held.devices
        self.walk = Walk(self.devices)
        self.left = [
            each for part in ("Set up", "Pay", "Change the amounts") for each in commands_under(PAGE, part)
        ]

    def types(self, start, *more, unlocks=True):
        line, [name] = self.left.pop(0)
        assert line.startswith(start), line
        stick = self.walk.stick.at_home if name == "home" else self.walk.stick.at_signer
        called = {"/media/stick": stick, "ADDRESS": FRIEND, "URL": self.btcd.where}
        return self.runs(
            name, *(called.get(word, word) for word in shlex.split(line)), *more, unlocks=unlocks
        )

    def runs(self, name, *words, unlocks=True):
        at = self.devices.begin(name, *words)
        self.stack.callback(at.kill)
        if unlocks:
            at.answer("Passphrase: ", f"the passphrase of {name}")
        return at

    def starts(self, *options):
        return self.types(
            "start", *options, "--door", self.held.door, "--page", self.held.page, unlocks=False
        )

    def takes_invitation(self, home):
        return self.held.browser.phone(home.see(r"\n    (http://\S+)\n")[1])

    def sets_up(self, reads_plan):
        held, walk, people = self.held, self.walk, self.devices.people
        home = self.starts("--listen", f"127.0.0.1:{self.devices.port}", *QUICK)
        for question in ("called", "Small payments go up to", "must sign above"):
            home.answer(f"{question}.*: ", "")
        home.answer("Rescue address.*: ", RESCUE)
        people["home"].sets_up(home)
        self.phone = held.phone = self.takes_invitation(home)
        pass_paper_check(self.phone, create_key(self.phone))
        walk.carries(1)
        people["offline"].sets_up(self.types("offline join", *QUICK, unlocks=False))
        walk.carries(2)
        common, code = walk.brings_plan()
        self.phone.at("plan", STARTS_S)
        reads_plan(self.phone)
        self._compares(common, code)
        address = walk.makes_key()
        self.phone.at("first-address", STARTS_S)
        assert address in "".join(self.phone.text.split())
        self.phone.press("Done")
        self.phone.at("home")
        self.btcd.mine(450)  # SegWit is active from block 432 on
        for _ in range(5):
            self.btcd.give(address, 9 * BTC)
        self.btcd.mine(1)
        assert self.types("chain use", unlocks=False).end() == 0

    def _compares(self, common, code):
        home = self.walk.home
        self.phone.press("I agree")
        on_phone, own = shown_codes(self.phone)
        assert accepting(home, COMMON) == on_phone == common
        codes = {"home": home.see(OWN)[1], "phone": own, "offline": code}
        type_codes(home, codes)
        confirm_codes(self.phone, codes)
        self.walk.carries(5)
        for _ in range(2):
            self.walk.signer.type(codes[accepting(self.walk.signer, ASKED)])
        self.walk.carries(6)

    @property
    def payment(self):
        return json.loads(self.devices.run("home", "payments", "--json").stdout)["payments"][-1]

    def taps(self, *, with_number=False):
        self.phone.press("asks to send")
        self.phone.at("approval")
        self.phone.press("Approve")
        if with_number:
            self.phone.at("number")
            self.phone.type("The number on", self.payment["number"])
            self.phone.press("Approve")

    def sees_paid(self, at, sats, payee=FRIEND):
        at.see("broadcast")
        self.mines(sats, payee)
        assert at.end() == 0, at.screen

    def mines(self, sats, payee=FRIEND):
        """Wait for one transaction, mine it, and assert what it pays."""
        [txid] = eventually(lambda: self.btcd("getrawmempool"))
        self.btcd.mine(1)
        mined = self.btcd("getrawtransaction", txid, 1)
        paid = [round(out["value"] * BTC) for out in mined["vout"] if payee in str(out["scriptPubKey"])]
        assert (mined["confirmations"], paid) == (1, [sats])

    def signs(self, at, amount, payee=FRIEND):
        typed = {"The amount: ": amount, "the address: ": payee[-6:], "showed: ": self.payment["number"]}
        while (prompt := at.see("|".join((*typed, r"Signed\.")))[0]) in typed:
            at.type(typed[prompt])
        assert at.end() == 0 and at.screen.count("Passphrase: ") == 1, at.screen
        self.walk.stick.carry()


def accepting(at, pattern):
    """Accept any custom policies, and return the first group of `pattern`."""
    while (found := at.see(f"{pattern}|that you agreed on.*: ")[1]) is None:
        at.type("y")
    return found


def approves(at):
    at.answer("Approve. Type yes: ", "yes")
    at.see("Waiting for the answer")
