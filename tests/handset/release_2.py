"""A wallet whose phone and computers run release 2 (commit 875a154), with that release's prompts and buttons."""

from __future__ import annotations

import os
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from e2e.joined import COMMON, FRIEND, OWN, Devices
from e2e.terminals import PROGRAM, Person, Terminal
from handset.holding import STARTS_S, Held

RELEASE_2 = os.environ.get("ASSENT_RELEASE_2", "")
"""The `assent` of a checkout of release 2 in which `make phone` was run (CONTRIBUTING.md)."""

ASKED = r"The two words that only (\S+) shows"

OWN_CODE = {"PYTHONPATH": "", "PYTHONSAFEPATH": "1"}
"""Both releases have a package `cluster`, and neither may find the other's."""


class Owner(Person):
    """The owner of a computer that runs release 2 until `program` is replaced."""

    program = (RELEASE_2,)

    @property
    def env(self) -> dict[str, str]:
        return super().env | OWN_CODE

    def gives(self, *words: str) -> Terminal:
        return Terminal(*words, env=self.env, program=self.program)


class OldDevices(Devices):
    """The computers, which can be upgraded one at a time."""

    def __post_init__(self) -> None:
        self.people = {name: Owner(self.root, name) for name in self.names}

    def start(self, *more: str) -> Terminal:
        at = self.begin(self.host, "start", "--listen", f"127.0.0.1:{self.port}", *self.cost, *more)
        at.answer("called.*: ", self.host)
        at.answer("How many devices.*: ", str(len(self.names)))
        at.answer("agree to a payment.*: ", "")
        self.people[self.host].sets_up(at)
        self.invitation = at.see(r"assent join (\S+)")[1]
        return at

    def run(self, name: str, *words: str) -> subprocess.CompletedProcess[str]:
        owner = self.people[name]
        return subprocess.run(
            [*owner.program, *words], env=owner.full_env, capture_output=True, text=True, check=False
        )

    def upgrade(self, name: str) -> None:
        """Stop a device, and run it again with today's program."""
        assert self.run(name, "stop").returncode == 0
        self.people[name].program = PROGRAM
        at = self.begin(name, "run")
        at.answer("Passphrase: ", f"the passphrase of {name}")
        at.see("running on this device")


@dataclass
class HeldAtRelease2(Held):
    """The devices `home`, `offline` and a phone, all of release 2."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.devices = OldDevices(self.root)

    def join(self) -> str:
        page = ("--page", self.page) if self.page else ()
        home = self.devices.start("--phone", "--door", self.door, *page)
        self.phone = self.browser.phone(home.see(r"\n    (http://\S+)\n")[1])
        self.phone.sees("home invites this phone", STARTS_S)
        self.phone.press("Begin with face or finger")
        self.phone.sees("24 words", STARTS_S)
        self.phone.press("Go on without paper")
        self.phone.sees("Waiting for the others")
        self._compare_codes(home, self.devices.join("offline"))
        self.phone.sees("“savings” is ready", STARTS_S)
        [address] = self.devices.addresses()
        assert address in "".join(self.phone.text.split())
        self.phone.press("Done")
        self.phone.sees("Nothing waits for you")
        return address

    def opens_old_app(self) -> None:
        """Unlock release 2's page."""
        self.phone.sees("is locked", STARTS_S)
        self.phone.press("Open with face or finger")
        self.phone.sees("for you", STARTS_S)

    def pays(self, thousands: int, chain: Terminal) -> None:
        """Pay so many thousand sat from `home`, approve on the phone, and wait for the block. Fits every release."""
        at = self.gives("pay", FRIEND, f"{thousands}_000sat")
        words = at.see(r"match words: ([a-z ]+)\n")[1]
        self.phone.press("asks to")
        self.phone.reads(words)
        self.phone.press("Approve")
        chain.see(r"block \d+: " + at.see(r"(?:sent|broadcast): (\w+)\n")[1])
        self.phone.press("Done")

    def _compare_codes(self, home: Terminal, offline: Terminal) -> None:
        self.phone.sees("Agree to “savings”?", STARTS_S)
        assert home.see(COMMON)[1] == offline.see(COMMON)[1]
        own = self.phone.run("document.querySelector('.words.own').innerText")
        codes = {"phone": str(own), "home": home.see(OWN)[1], "offline": offline.see(OWN)[1]}
        for at in (home, offline):
            at.type(codes[at.see(ASKED + r" \(or no\): ")[1]])
        asked = re.search(ASKED, self.phone.text)
        assert asked
        self.phone.type(asked[0], codes[asked[1]])
        self.phone.press("Agree with face or finger")


def publish_old_page(folder: Path) -> None:
    """Write release 2's page into a folder, as its owner did for a web host."""
    command = [RELEASE_2, "phone", "publish", folder]
    subprocess.run(command, env=os.environ | OWN_CODE, stdout=subprocess.DEVNULL, check=True)
