"""The ready solo set-up loses its phone, and a new phone in Chromium spends an earlier coin on btcd.

The computers' clocks begin as far in the past as the delay is long, and then skip to the present. So the page and
btcd run unchanged, on the real clock.
"""

from __future__ import annotations

import json
import re
import sys
import time
from contextlib import ExitStack, closing

import pytest
from e2e.joined import ASKED, FRIEND, OWN, QUICK, Devices, root_of, type_codes
from e2e.terminals import Person
from e2e.tour import free_port
from handset.holding import STARTS_S, create_key, exchange_codes, listed_words, skip_paper, unlock
from handset.saving import saved_sheet
from losses.clock.sitecustomize import BEHIND_NS
from losses.set_ups import CLOCK
from worlds.btcd import FAUCET, Btcd, program
from worlds.phone_owner import PhoneOwner, SocketWorld

from assent._client.backups.leaving_files import script_sha256
from cluster.errors import PeerError
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.protocol.machine.step import Now
from cluster.protocol.members.copies import open_backup

pytestmark = [
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

DELAY_MS = 49 * 3_600_000


class Owner(Person):
    """The owner of a computer whose clock the test moves. A warm process would compute other fingerprints."""

    is_warm = False

    @property
    def env(self) -> dict[str, str]:
        return super().env | {"PYTHONPATH": str(CLOCK), "LOSSES_CLOCK": str(self.home.parent / "clock")}


class EarlierWorld(SocketWorld):
    behind_ms = DELAY_MS

    def now(self) -> Now:
        now = super().now()
        return Now(now.wall_ms - self.behind_ms, now.monotonic_ms)


class Solo:
    """Two computers, and the phone that will be lost. That one runs the app's code without a browser."""

    def __init__(self, root, page, stack):
        self.root, self.stack = root, stack
        (root / "clock").write_bytes(bytes(8))
        self.set_clocks(behind_ms=DELAY_MS)
        self.devices = devices = stack.enter_context(
            closing(Devices(root, names=("home", "phone", "offline")))
        )
        devices.people = {name: Owner(root, name) for name in devices.people}
        self.world = EarlierWorld()
        self.old = PhoneOwner(self.world)
        stack.callback(self.old.closes)
        door = f"localhost:{free_port()}"
        home = devices.start("--set-up", "solo", "--phone", "--page", page, "--door", door)
        link = home.see(r"\n    (http://\S+)\n")[1]
        offline = self._pair(link, home)
        assert home.end() == offline.end() == 0

    def _pair(self, link, home):
        """Pair the phone and then the spare, since the last device gets the spare's policy."""
        old = self.old
        old.does(lambda: old.phone.create(old.secret, b"passkey", "phone", "node"))
        sitting = old.begin(lambda: old.phone.sit(link, old.secret))
        home.see("joined: home, phone")
        offline = self.devices.join("offline")
        own = {"home": home.see(OWN)[1], "offline": offline.see(OWN)[1]}
        own["phone"] = " ".join(sitting.result(90)["own"])
        for at in (home, offline):
            type_codes(at, own)
        self.address = old.does(lambda: old.phone.agree(own, old.secret), 180)["address"]
        return offline

    def set_clocks(self, *, behind_ms):
        with (self.root / "clock").open("r+b", buffering=0) as file:
            file.write((BEHIND_NS - behind_ms * 10**6).to_bytes(8, sys.byteorder))

    def types(self, name, *words):
        at = self.devices.people[name].gives(*words)
        self.stack.callback(at.kill)
        return at

    def result(self, name, *words):
        done = self.devices.run(name, *words, "--json")
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def reaches(self, stage, name="home"):
        def is_reached():
            time.sleep(1)
            return [shown["stage"] for shown in self.result(name, "member", "list")["resharings"]] == [stage]

        self.old.until(is_reached)

    @property
    def parcels(self):
        return PhoneBackups(root_of(self.devices, "home").beside("coordinator").path).tickets()


def answers(at, name, until, words=None):
    """Confirm whatever a command asks, up to the pattern `until`, and return its match."""
    prompts = r"Word (\d+) of the newcomer[^\n]*: |(Passphrase)[^\n]*: |(on purpose\?)[^\n]*: |\[y/N\]: "
    while not (found := at.see(f"{prompts}|(?P<end>{until})"))["end"]:
        word, passphrase, spare = found.groups()[:3]
        at.type(
            words[int(word) - 1]
            if word
            else f"the passphrase of {name}"
            if passphrase
            else "n"
            if spare
            else "y"
        )
    return found["end"]


def invited(solo, browser, looked):
    """Invite a new phone, have the spare's owner approve it, and return it."""
    inviter = solo.types("home", "member", "replace", "phone", "--lost", "--phone")
    phone = solo.stack.enter_context(
        closing(browser.phone(answers(inviter, "home", r"http://\S+#j=\S+\n").strip()))
    )
    phone.sees("home invites this phone", STARTS_S)
    looked(phone, "new-node-offer")
    create_key(phone)
    skip_paper(phone)
    exchange_codes(phone, inviter)
    phone.at("terms")
    phone.reads("Any 2 of these 3 can spend everything: home, offline and phone")
    phone.reads("give the old shares for ever")
    looked(phone, "new-node-terms")
    phone.press("I agree")
    answers(inviter, "home", "the others now run")
    assert inviter.end() == 0, inviter.screen
    phone.sees("Waiting for the others' approval")
    looked(phone, "new-node-waiting")
    words = listed_words(phone)
    approver = solo.types("offline", "member", "approve")
    answers(approver, "offline", "approved [0-9a-f]{64}", words)
    assert approver.end() == 0, approver.screen
    return phone


def test_a_new_phone_spends_a_coin_from_before_the_loss(browser, host, tmp_path, looked):
    with ExitStack() as stack:
        btcd = stack.enter_context(Btcd(tmp_path / "btcd", FAUCET))
        btcd.mine(450)  # SegWit is active from block 432 on
        solo = Solo(tmp_path, host.url, stack)
        deposit = btcd.give(solo.address, 2_000_000)
        btcd.mine(1)
        assert "phone" in solo.parcels
        assert solo.old.does(lambda: solo.old.phone.subscribe(""))["key"]
        solo.old.does(solo.old.phone.lock)

        phone = invited(solo, browser, looked)
        phone.go("about:blank")
        solo.set_clocks(behind_ms=0)
        solo.reaches("receiving")
        assert list(solo.parcels) == ["phone.old"]
        solo.old.does(lambda: solo.old.phone.live(solo.old.secret))
        with pytest.raises(PeerError):
            solo.old.does(lambda: solo.old.phone.subscribe(""))
        solo.result("home", "chain", "use", btcd.where)

        phone.go(host.url)
        unlock(phone)
        solo.reaches("done")
        phone.reads("2\u202f000\u202f000")
        phone.faults()  # the gateway restarts with the new shares
        looked(phone, "new-node-home")
        phone.press("Print the sheet of")
        phone.at("backup")
        looked(phone, "new-node-backup")
        sheet = saved_sheet(phone)
        assert open_backup(sheet.encode())[0].sharing.epoch == 2
        assert solo.address in sheet and script_sha256() in sheet
        phone.run("document.querySelector('#back').click()")
        phone.at("home")
        assert "Print the sheet" not in phone.text
        assert solo.devices.run("offline", "stop").returncode == 0

        phone.press("Receive")
        address = solo.old.until(lambda: re.search(r"bcrt1p\w{58}", "".join(phone.text.split())))[0]
        # The two computers' clients take turns at the indexes.
        assert address in (solo.result("home", "address", "--index", str(n))["address"] for n in range(1, 5))
        phone.run("document.querySelector('#back').click()")
        phone.press("Send")
        phone.type("To", f"bitcoin:{FRIEND}?amount=0.00032")
        phone.press("Continue")
        phone.sees("Send this payment?")
        phone.press("Send")
        [txid] = solo.old.until(lambda: btcd("getrawmempool"))
        btcd.mine(1)

        # Only home and the new phone were on, so this key-path signature has the phone's part in it.
        spend = btcd("getrawtransaction", txid, 1)
        [spent] = spend["vin"]
        assert (spent["txid"], spent["vout"], len(spent["txinwitness"]), spend["confirmations"]) == (
            deposit,
            0,
            1,
            1,
        )
        assert "phone" in solo.parcels
        phone.sees("Paid")
        phone.press("Done")
        phone.press("Settings")
        phone.press("Signed with this device")
        phone.reads("32\u202f000")


def test_a_phone_approves_the_first_devices_successor_and_gets_its_share_through_the_new_gateway(tmp_path):
    with ExitStack() as stack:
        solo = Solo(tmp_path, page := "http://localhost:1/", stack)
        devices, owner, file = solo.devices, solo.old, tmp_path / "members.json"
        assert devices.run("home", "stop").returncode == 0
        replacing = ("member", "replace", "home", "--lost")
        inviter = solo.types("offline", *replacing, "--listen", f"127.0.0.1:{free_port()}")
        invitation = answers(inviter, "offline", r"assent join \S+\n").split()[-1]
        inviter.see("add --phone there")
        devices.names, devices.people["attic"] = (*devices.names, "attic"), Owner(tmp_path, "attic")
        gateway = ("--phone", "--page", page, "--door", f"localhost:{free_port()}")
        newcomer = solo.types("attic", "join", invitation, *gateway, *QUICK)
        devices.people["attic"].sets_up(newcomer)
        codes = inviter.see(OWN)[1], newcomer.see(OWN)[1]
        newcomer.answer(ASKED, codes[0])
        inviter.answer(ASKED, codes[1])
        newcomer.answer("Join with this policy.*: ", "y")
        answers(inviter, "offline", "the others now run")
        newcomer.see("(?s)assent member export.*Once the change counts, run `assent phone link`")
        assert inviter.end() == newcomer.end() == 0

        def asks(secret=None, **request):
            return owner.does(lambda: owner.phone.ask(request, secret))

        def approves_by_file():
            solo.result("offline", "member", "export", str(file))
            owner.does(lambda: owner.phone.live(owner.secret))
            [change] = asks(do="import-members", file=file.read_text())["changes"]
            asks(owner.secret, do="answer-members", id=change["id"], yes=True)
            file.write_text(asks(do="export-members")["file"])
            solo.result("offline", "member", "import", str(file))
            file.unlink()

        approves_by_file()
        owner.does(owner.phone.lock)
        solo.set_clocks(behind_ms=0)
        solo.world.behind_ms = 0
        owner.until(lambda: solo.result("offline", "member", "list")["changes"][0]["signed"])
        approves_by_file()

        owner.until(lambda: devices.run("attic", "member", "list").returncode == 0)
        link = solo.result("attic", "phone", "link")["link"]
        owner.does(lambda: owner.phone.move(link, owner.secret))
        owner.until(
            lambda: (
                asks(owner.secret, do="deal") == {} and asks(do="members")["resharings"][0]["stage"] == "done"
            ),
        )
        solo.reaches("done", "attic")
