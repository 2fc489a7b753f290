"""`assent start` and `assent join` resume after being killed at any step."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from e2e.joined import ASKED, OWN, QUICK, Devices
from e2e.terminals import Terminal
from e2e.tour import free_port


@pytest.fixture
def devices(tmp_path: Path) -> Iterator[Devices]:
    made = Devices(tmp_path, names=("home", "phone"))
    try:
        yield made
    finally:
        made.close()


def unlocks(devices: Devices, name: str, *words: str) -> Terminal:
    """Run the command again. It asks for the passphrase and skips the completed steps."""
    at = devices.begin(name, *words, *QUICK)
    at.answer("Passphrase: ", f"the passphrase of {name}")
    return at


def test_before_the_words_are_compared(devices: Devices) -> None:
    home = devices.begin("home", "start", "--listen", f"127.0.0.1:{devices.port}", *QUICK)
    home.answer("called.*: ", "home")
    home.answer("How many devices.*: ", "2")
    home.answer("agree to a payment.*: ", "")
    home.answer("Rescue address.*: ", "")
    home.answer("A passphrase for this device: ", "the passphrase of home")
    home.answer("[Rr]epeat.*: ", "the passphrase of home")
    home.see("Press any key")
    home.kill()  # the seed phrase may not have been written down
    home = unlocks(devices, "home", "start")
    devices.people["home"].writes_down(home)
    devices.invitation = home.see(r"assent join (\S+)")[1]
    home.kill()
    home = unlocks(devices, "home", "start")
    assert home.see(r"assent join (\S+)")[1] == devices.invitation, "nobody has to type another one"
    home.kill()
    devices.port = free_port()
    home = unlocks(devices, "home", "start", "--listen", f"127.0.0.1:{devices.port}")
    devices.invitation = home.see(rf"assent join (127.0.0.1:{devices.port}/\S+)")[1]
    assert f"waiting for 1 more: `assent join {devices.invitation}`" in devices.run("home", "status").stdout

    phone = devices.join("phone")
    phone.see("on every screen")
    phone.kill()  # its opening was sent, and is lost
    phone = unlocks(devices, "phone", "join")
    phone.see("phone restarted in the middle of the pairing")
    assert phone.end() == 4
    home.see("on every screen")
    home.type("no")
    assert home.end() == 4
    home = unlocks(devices, "home", "start")
    home.see("assent join")
    unlocks(devices, "phone", "join", devices.invitation)
    devices.compare()
    assert len(devices.addresses()) == 1


def test_after_the_yes(devices: Devices) -> None:
    devices.start()
    devices.join("phone")
    own, asked = {}, {}
    for name, at in devices.typed.items():
        own[name], asked[name] = at.see(OWN)[1], at.see(ASKED)[1]
    phone, home = devices.typed["phone"], devices.typed["home"]
    phone.type(own[asked["phone"]])
    phone.see("waiting for the confirmation codes to be typed on home")
    phone.kill()
    home.type(own[asked["home"]])
    home.see("waiting for phone to finish pairing")
    home.kill()  # all owners have agreed, but one device does not know yet
    assert "waiting for phone: `assent join` there" in devices.run("home", "status").stdout
    assert "`assent join` resumes" in devices.run("phone", "status").stdout
    home = unlocks(devices, "home", "start")
    home.see("waiting for phone to finish pairing")
    unlocks(devices, "phone", "join").see("generating the key")
    home.see("generating the key")
    home.kill()  # the background processes keep running
    unlocks(devices, "home", "start")
    assert len(devices.addresses()) == 1


def test_words_that_differ_end_it_for_all(devices: Devices) -> None:
    devices.start()
    devices.join("phone")
    home, phone = devices.typed["home"], devices.typed["phone"]
    home.see(ASKED)
    home.type("guide dream")
    home.answer("not the code expected from phone(?s:.*)" + ASKED, "no")
    assert home.end() == 4
    assert "no wallet was made" in home.screen
    phone.see(ASKED)
    phone.type("no")
    assert phone.end() == 4
    first = devices.invitation
    home = unlocks(devices, "home", "start")
    devices.invitation = home.see(r"assent join (\S+)")[1]
    assert devices.invitation != first, "who knew the old one is out"
    phone = unlocks(devices, "phone", "join", devices.invitation)
    devices.compare()
    assert len(devices.addresses()) == 1


def test_a_stale_invitation_costs_nobody_a_seed_phrase(devices: Devices) -> None:
    at = devices.begin("phone", "join", f"127.0.0.1:{devices.port}/mdea-vflc-y5sx-gfzp-faqm-s256-u5ox")
    at.see("no answer at 127.0.0.1")
    assert at.end() == 7
    at = devices.begin("phone", "join")
    at.answer("The invitation.*: ", "hello")
    assert at.end() == 2
    assert not (devices.people["phone"].home / ".local").exists()
