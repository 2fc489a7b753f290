"""One `assent unlock` serves for a dry run, for fetching swaps, and for a payment with an air-gapped signer."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from e2e.joined import FRIEND, Devices, root_of
from e2e.offline_device import Safe, joins
from e2e.terminals import PROGRAM, Terminal
from e2e.tour import free_port


@pytest.fixture
def safe(tmp_path: Path) -> Iterator[Safe]:
    devices = Devices(tmp_path)
    try:
        yield Safe(devices, PROGRAM)
    finally:
        devices.close()


def run(shell: Terminal, words: str) -> tuple[int, str]:
    """Run a command as a script would, and return its exit code and output. It must not ask for the passphrase."""
    start = shell.seen
    shell.type(f"""sh -c "{PROGRAM[0]} -c '{PROGRAM[2]}' {words}; echo ended=\\$?" """)
    code = shell.see(r"ended=(\d+)|Passphrase: ")[1]
    assert code is not None, shell.screen
    return int(code), shell.screen[start : shell.seen]


def test_an_unlocked_terminal_pays_with_an_air_gapped_signer(safe: Safe) -> None:
    joins(safe)
    devices, home = safe.devices, safe.devices.people["home"]
    chain = devices.typed["chain"] = home.gives("regtest", "--port", str(free_port()))
    chain.see("In another terminal")
    shell = devices.typed["shell"] = Terminal(env=home.env, program=["/bin/sh", "-i"])
    shell.type(f"{PROGRAM[0]} -c '{PROGRAM[2]}' unlock")
    shell.answer("Passphrase: ", "the passphrase of home")
    shell.see("for 15m")
    as_client = f"--datadir {root_of(devices, 'home').beside('client').root}"
    pay = f"pay {FRIEND} 0.5btc --fee 2sat/vB"

    assert '"decision": "' in run(shell, f"{pay} --dry-run --json")[1]
    code, said = run(shell, f"{pay} --offline")
    assert code == 5, said
    assert "needs the passphrase" not in run(shell, "swap take --wait 1s")[1]
    request = re.search(r"assent offline export (\w{16})", said)[1]
    at = devices.begin("home", "approve", request, "--yes")
    at.answer("Passphrase: ", "the passphrase of home")
    assert at.end() == 0, at.screen
    assert run(shell, f"offline export {request} --out {safe.there} {as_client}")[0] == 0
    at = safe.reads("sign")
    at.answer("The amount: ", "50,000,000 sat")
    at.answer("characters of the address: ", FRIEND[-6:])
    assert at.end() == 0, at.screen
    code, said = run(shell, f"offline import {safe.back} {as_client}")
    assert code == 0, said
    chain.see(re.search(r"broadcast: (\w{64})", said)[1])
