"""One owner's three real devices, where the phone is the built page in Chromium."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from e2e.joined import ASKED, COMMON, OWN, Devices, type_codes
from e2e.terminals import Terminal
from e2e.tour import free_port
from handset.browser import Browser, Phone

STARTS_S = 180.0
"""The timeout for a first start under load, which compiles the interpreter."""

CAMERA = """void (navigator.mediaDevices.getUserMedia = async () => {
  const rows = %s, canvas = Object.assign(document.createElement('canvas'), { width: 640, height: 480 });
  const pen = canvas.getContext('2d');
  setInterval(() => {
    pen.fillStyle = '#eee';
    pen.fillRect(0, 0, 640, 480);
    pen.fillStyle = '#222';
    rows.forEach((row, y) => row.forEach((dark, x) => dark && pen.fillRect(150 + 5 * x, 60 + 5 * y, 5, 5)));
  }, 300);
  return canvas.captureStream();
})"""


def create_key(phone: Phone) -> list[str]:
    """Accept the invitation on the screen, and return the new seed phrase."""
    phone.at("invited", STARTS_S)
    phone.press("Create a ")  # a passkey, or in the Android app a key
    phone.at("words", STARTS_S)
    words = listed_words(phone)
    assert len(words) == 24
    return words


def listed_words(phone: Phone) -> list[str]:
    """Return the numbered words on the screen: a seed phrase or a fingerprint."""
    return str(phone.run("document.querySelector('.seed').innerText")).split()


def skip_paper(phone: Phone) -> None:
    """Go on without writing the seed phrase down."""
    phone.press("Do this later")
    phone.press("Continue without paper")


def type_asked_words(phone: Phone, words: Sequence[str]) -> list[int]:
    """Fill in the check of the seed phrase, and return the positions that it asks for."""
    phone.reads("Check the words")
    positions = [int(number) for number in re.findall(r"^Word (\d+)$", phone.text, re.MULTILINE)]
    for position in positions:
        phone.type(f"Word {position}", words[position - 1])
    return positions


def pass_paper_check(phone: Phone, words: Sequence[str]) -> None:
    """Go from the seed phrase through its check."""
    phone.press("I have written them down")
    type_asked_words(phone, words)
    phone.press("Check the words")


def agree_to_rules(phone: Phone) -> None:
    """Wait for the table of a new wallet, and agree to it."""
    phone.at("plan", STARTS_S)
    phone.press("I agree")


def shown_codes(phone: Phone) -> tuple[str, str]:
    """Return the words that all devices show, and this phone's confirmation code."""
    phone.at("codes", STARTS_S)
    common, own = (phone.run(f"document.querySelector('{at}').innerText") for at in (".words", ".words.own"))
    return str(common), str(own)


def confirm_codes(phone: Phone, codes: Mapping[str, str]) -> None:
    """Type the confirmation codes that the phone asks for, and confirm them."""
    for asked in re.finditer(r"Confirmation code shown on (\S+)", phone.text):
        phone.type(asked[0], codes[asked[1]])
    phone.press("Confirm")


def exchange_codes(phone: Phone, inviter: Terminal, name: str = "home") -> None:
    """Compare and type the codes with the device that invites the phone to a running wallet."""
    common, own = shown_codes(phone)
    assert inviter.see(COMMON)[1] == common
    code = inviter.see(OWN)[1]
    inviter.answer(ASKED, own)
    confirm_codes(phone, {name: code})


def unlock(phone: Phone) -> None:
    """Unlock the phone with its passkey, and wait for the home screen."""
    phone.at("locked", STARTS_S)
    phone.press("Unlock")
    phone.at("home", STARTS_S)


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
        self.phone.at("first-address", STARTS_S)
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
        self.words = create_key(self.phone)
        pass_paper_check(self.phone, self.words)
        self.phone.at("table")
        home.see("joined: home, ")  # the last device to arrive is offered the spare's role

    def compare(self) -> None:
        """Agree to the rules, and type on each device the confirmation codes that the others show."""
        typed = {name: self.devices.typed[name] for name in self.devices.names if name != "phone"}
        agree_to_rules(self.phone)
        common, own = shown_codes(self.phone)
        assert {at.see(COMMON)[1] for at in typed.values()} == {common}
        codes = {"phone": own, **{name: at.see(OWN)[1] for name, at in typed.items()}}
        for at in typed.values():
            type_codes(at, codes)
        confirm_codes(self.phone, codes)

    def gives(self, *words: str):
        """Run a command on the first device with its passphrase, alongside its other processes."""
        at = self.devices.typed[str(len(self.devices.typed))] = self.devices.people["home"].gives(*words)
        if words[0] != "regtest":
            at.answer("Passphrase: ", "the passphrase of home")
        return at

    def opens(self) -> None:
        """Unlock the phone with biometrics."""
        unlock(self.phone)

    def close(self) -> None:
        """Stop all processes."""
        self.devices.close()
        if hasattr(self, "phone"):
            self.phone.close()
