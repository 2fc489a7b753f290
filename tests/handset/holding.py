"""One owner's three real devices, where the phone is the built page in Chromium."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from pathlib import Path

from e2e.joined import ASKED, COMMON, OWN, Devices
from e2e.tour import free_port
from handset.browser import Browser, Phone

STARTS_S = 180.0
"""The timeout for a first start under load, which compiles the interpreter."""


def skip_paper(phone: Phone) -> None:
    """Go on without writing the seed phrase down."""
    phone.press("Do this later")
    phone.press("Continue without paper")


@dataclass
class Held:
    """The devices: `home` and `offline` run in terminals, and the phone in the browser."""

    root: Path
    browser: Browser
    page: str = ""
    """The page's URL. By default the gateway serves the page."""
    devices: Devices = field(init=False)
    phone: Phone = field(init=False)
    door: str = field(init=False)
    words: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.devices = Devices(self.root)
        self.door = f"localhost:{free_port()}"

    def join(self) -> str:
        """Pair the devices and create a wallet, until all three show the first address."""
        self.invite()
        self.devices.join("offline")
        self.compare()
        self.phone.sees("“savings” is ready", STARTS_S)
        [address] = self.devices.addresses()
        assert address in "".join(self.phone.text.split())
        self.phone.press("Done")
        self.phone.at("home")
        return address

    def invite(self) -> None:
        """Open the first device's link on the phone, and create the phone's key."""
        home = self.devices.start(
            "--phone", "--door", self.door, *(("--page", self.page) if self.page else ())
        )
        self.phone = self.browser.phone(home.see(r"\n    (http://\S+)\n")[1])
        self.phone.sees("home invites this phone", STARTS_S)
        self.phone.press("Begin with face or finger")
        self.phone.at("words", STARTS_S)
        self.words = re.findall(
            r"\b[a-z]{3,8}\b", str(self.phone.run("document.querySelector('.seed').innerText"))
        )
        assert len(self.words) == 24
        skip_paper(self.phone)
        self.phone.sees("Waiting for the others")

    def compare(self) -> None:
        """Type on each device the confirmation code that the next one shows."""
        typed = {name: self.devices.typed[name] for name in ("home", "offline")}
        self.phone.sees("Approve “savings”?", STARTS_S)
        common, own = (
            str(self.phone.run(f"document.querySelector('{at}').innerText"))
            for at in (".words", ".words.own")
        )
        assert {at.see(COMMON)[1] for at in typed.values()} == {common}
        words = {"phone": own, **{name: at.see(OWN)[1] for name, at in typed.items()}}
        for at in typed.values():
            at.type(words[at.see(ASKED)[1]])
        asked = re.search(r"Confirmation code shown on (\S+)", self.phone.text)
        assert asked
        self.phone.type(asked[0], words[asked[1]])
        self.phone.press("Approve with face or finger")

    def gives(self, *words: str):
        """Run a command on the first device with its passphrase, alongside its other processes."""
        at = self.devices.typed[str(len(self.devices.typed))] = self.devices.people["home"].gives(*words)
        if words[0] != "regtest":
            at.answer("Passphrase: ", "the passphrase of home")
        return at

    def opens(self) -> None:
        """Unlock the phone with biometrics."""
        self.phone.sees("is locked", STARTS_S)
        self.phone.press("Open with face or finger")
        self.phone.at("home", STARTS_S)

    def close(self) -> None:
        """Stop all processes."""
        self.devices.close()
        if hasattr(self, "phone"):
            self.phone.close()
