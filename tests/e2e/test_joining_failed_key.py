"""If key generation times out after the owners agreed, running the same commands again creates the wallet."""

from __future__ import annotations

import sys
from pathlib import Path

from e2e.joined import QUICK, Devices
from e2e.terminals import Terminal

GOES = "import assent._device.joining.join as it; it.finish_wallet = lambda *_, **__: exit(9)"
"""Makes a device stop before its part of key generation."""

HURRIES = "import assent._device.joining.finish as it; it.PROPOSAL_LIFE_S = 4"
"""Shortens the key generation timeout from a day to four seconds."""


def typed(devices: Devices, name: str, changed: str, *words: str) -> Terminal:
    program = [sys.executable, "-c", f"{changed}; from assent.__main__ import main; main()"]
    at = Terminal(*words, *QUICK, env=devices.people[name].env, program=program)
    devices.typed[name] = at
    return at


def test_a_key_that_was_not_made_in_time_is_made_by_the_same_commands(tmp_path: Path) -> None:
    devices = Devices(tmp_path, names=("home", "phone"))
    try:
        home = typed(
            devices, "home", HURRIES, "start", "--listen", f"127.0.0.1:{devices.port}", "--devices", "2"
        )
        home.answer("called.*: ", "home")
        home.answer("agree to a payment.*: ", "")
        home.answer("Rescue address.*: ", "")
        devices.people["home"].sets_up(home)
        devices.invitation = home.see(r"assent join (\S+)")[1]
        phone = typed(devices, "phone", GOES, "join", devices.invitation)
        phone.answer("called.*: ", "phone")
        devices.people["phone"].sets_up(phone)
        devices.compare()
        assert phone.end() == 9
        home.see(r"keygen-expired")
        assert home.end() != 0
        for name, command in {"home": "start", "phone": "join"}.items():
            devices.begin(name, command, *QUICK).answer("Passphrase: ", f"the passphrase of {name}")
        assert len(devices.addresses()) == 1
    finally:
        devices.close()
