"""The page on the three tiers, followed from nothing with real processes, the app in Chromium, bundles and btcd."""

from __future__ import annotations

import time
from contextlib import ExitStack

import pytest
from e2e.joined import FRIEND
from e2e.page_devices import commands_under
from e2e.terminals import Person
from handset.tiers_reader import BTC, FEE, PAGE, Reader, approves
from worlds.btcd import program

pytestmark = [
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]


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
    phone.reads("owner of “home”")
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
    assert "signs only with offline, or else after 3d" in largest.screen.partition("Passphrase: ")[0]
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
