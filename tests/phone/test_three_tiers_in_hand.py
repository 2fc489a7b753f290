"""The page on the three tiers, followed from nothing with real processes, the app in Chromium, bundles and btcd."""

from __future__ import annotations

import json
import shlex
import time
from contextlib import ExitStack, closing

import pytest
from e2e.joined import ASKED, COMMON, FRIEND, OWN, QUICK
from e2e.page_devices import commands_under
from e2e.stick import Walk
from e2e.terminals import Person
from handset.holding import STARTS_S, Held, confirm_codes, create_key, pass_paper_check, shown_codes
from losses.page import GUIDES
from worlds.btcd import FAUCET, Btcd, program
from worlds.started import RESCUE
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.slow,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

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

    def sets_up(self, reads_plan):
        held, walk, people = self.held, self.walk, self.devices.people
        ports = "--listen", f"127.0.0.1:{self.devices.port}", "--door", held.door, "--page", held.page
        home = self.types("start", *ports, *QUICK, unlocks=False)
        for question in ("called", "Small payments go up to", "must sign above"):
            home.answer(f"{question}.*: ", "")
        home.answer("Rescue address.*: ", RESCUE)
        people["home"].sets_up(home)
        self.phone = held.phone = held.browser.phone(home.see(r"\n    (http://\S+)\n")[1])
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
        home.type(codes[home.see(ASKED)[1]])
        confirm_codes(self.phone, codes)
        self.walk.carries(5)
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
        [txid] = eventually(lambda: self.btcd("getrawmempool"), lambda: at.screen)
        self.btcd.mine(1)
        assert at.end() == 0, at.screen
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


@pytest.fixture
def reader(browser, host, tmp_path):
    with ExitStack() as stack:
        yield Reader(tmp_path, browser, host.url, stack)


def test_the_page_leads_from_nothing_to_a_payment_in_each_tier(reader, looked):
    def reads_plan(phone):
        phone.reads("The tiers bind only honest devices")
        assert phone.run("document.querySelectorAll('.approvers tbody tr').length") == 3
        looked(phone, "tiers-plan")

    reader.sets_up(reads_plan)
    phone, stick = reader.phone, reader.walk.stick
    assert (len(commands_under(PAGE, "Set up")), stick.crossings) == (3, 12)
    assert "not a built-in" not in reader.walk.signer.screen

    small = reader.types("pay", *FEE)
    reader.taps()
    reader.sees_paid(small, BTC // 1000)
    phone.press("Done")

    larger = reader.types("pay", *FEE)
    reader.taps()
    phone.reads("must approve")
    assert not reader.btcd("getrawmempool")
    larger.answer("Approve. Type yes: ", "yes")
    reader.sees_paid(larger, BTC // 20)
    phone.press("Done")

    largest = reader.types("pay", *FEE)
    approves(largest)
    reader.taps(with_number=True)
    phone.reads("Approved by home and phone")
    phone.faults()  # the gateway was away when the coordinator took over from the pairing server
    looked(phone, "tiers-largest-waits")
    assert not reader.btcd("getrawmempool") and reader.payment["status"] == "awaiting_approval"
    stick.carry()
    reader.signs(reader.types("offline sign"), "30 BTC")
    reader.sees_paid(largest, 30 * BTC)
    assert largest.screen.count("Passphrase: ") == 1
    assert "offline must sign, or else it waits 3d" in largest.screen.partition("Passphrase: ")[0]
    assert "tier `larger` does not match" in largest.screen and "approves instead" not in largest.screen
    phone.press("Done")

    assert reader.types("policy amounts", "--yes").end() == 5
    phone.press("home proposes other amounts")
    phone.reads("This device asks you once, when the wait is over")
    assert "Raised from" in phone.text and "Approve" not in phone.text
    looked(phone, "tiers-loosening")
    assert not reader.left

    until = f"{time.gmtime().tm_year + 1}-12-31"
    grant = reader.runs(
        "home", "grant", "make", "--to", FRIEND, "--sum", "0.01btc", "--until", until, "--payments=2"
    )
    grant.see("no quorum can use this grant unattended")


PERSONAL_FILES = """\
from assent._device.shipped import shipped
from cluster.features.pairing.protocol import planning
planning._policies = lambda wish, latest, roster, profiles: tuple(
    (shipped("configs") / f"{node.name}.yaml").read_text() for node in roster.nodes
)
"""
LISTED = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"


class WithPersonalFiles(Person):
    """The owner of a first device that hands out home.yaml, phone.yaml and offline.yaml, which saves the cooldowns."""

    is_warm = False

    @property
    def env(self):
        return super().env | {"PYTHONPATH": str(self.home.parent / "site")}


def test_the_three_personal_files_pay_unchanged(reader):
    root = reader.devices.root
    (root / "site").mkdir()
    (root / "site" / "sitecustomize.py").write_text(PERSONAL_FILES)
    reader.devices.people["home"] = WithPersonalFiles(root, "home")
    ticks = "document.querySelectorAll('input[type=checkbox]').forEach((box) => box.click())"
    reader.sets_up(lambda phone: phone.run(ticks))
    for sats in (
        BTC // 10,
        BTC // 100,
    ):  # the first needs an approval of at most an hour, and so the phone's clock
        at = reader.runs("home", "pay", LISTED, f"{sats}sat", *FEE)
        reader.taps()
        reader.sees_paid(at, sats, LISTED)
        reader.phone.press("Done")
    at = reader.runs("home", "pay", FRIEND, "0.05btc", *FEE, "--offline", "--out", reader.walk.stick.at_home)
    approves(at)
    reader.walk.stick.carry()
    reader.signs(reader.runs("offline", "offline", "sign", reader.walk.stick.at_signer), "0.05 BTC")
    reader.sees_paid(at, BTC // 20)
