"""From set-up to a mined payment, with a signer whose commands all run without a network."""

import shutil
import subprocess

import pytest
from e2e.joined import FRIEND, Devices, root_of
from e2e.offline_device import Safe, joins
from e2e.terminals import PROGRAM
from e2e.tour import free_port

pytestmark = pytest.mark.slow

CUT_OFF = [shutil.which("unshare") or "false", "--map-root-user", "--net"]
FALSE_CLOCK = "import time; time.time_ns = lambda: 10**9; time.time = lambda: 1.0; "


@pytest.fixture
def safe(tmp_path):
    if subprocess.run([*CUT_OFF, "true"], capture_output=True, check=False).returncode:
        pytest.skip("this system makes no network namespace")
    devices = Devices(tmp_path)
    try:
        yield Safe(
            devices, [*CUT_OFF, PROGRAM[0], "-c", FALSE_CLOCK + "from assent.__main__ import main; main()"]
        )
    finally:
        devices.close()


def pays(safe):
    devices, home = safe.devices, safe.devices.people["home"]
    chain = devices.typed["chain"] = home.gives("regtest", "--port", str(free_port()))
    chain.see("In another terminal")
    at = devices.begin("home", "pay", FRIEND, "0.5btc", "--fee", "2sat/vB", "--offline")
    at.answer("Passphrase: ", "the passphrase of home")
    request = at.see(r"assent offline export (\w{16})")[1]
    assert at.end() == 5
    at = devices.begin("home", "approve", request, "--yes")
    at.answer("Passphrase: ", "the passphrase of home")
    assert at.end() == 0, at.screen
    exported = safe.export(request, at="phone")
    at = safe.reads("sign")
    at.see(rf"pay 0.5 BTC \(50,000,000 sat\) to {FRIEND}")
    at.see(f"approved by: home\n  match words: {exported['match_words']}")
    for typed in ("0.05 BTC", "50,000,000 sat"):
        at.answer("The amount: ", typed)
    for typed in (FRIEND[-5:], FRIEND[-7:-1], FRIEND[-6:]):
        at.answer("characters of the address: ", typed)
    assert at.end() == 0, at.screen
    at = devices.begin("home", "offline", "import", safe.back)
    at.answer("Passphrase: ", "the passphrase of home")
    txid = at.see(r"broadcast: (\w{64})")[1]
    assert at.end() == 0, at.screen
    chain.see(txid)
    assert safe.hand_in("phone")["txid"] == txid


def test_it_joins_makes_the_key_verifies_an_address_pays_and_drills(safe):
    address = joins(safe)
    assert [safe.gives("address", one).end() for one in (address, FRIEND)] == [0, 4]
    pays(safe)
    safe.export("--drill", at="phone")
    at = safe.reads("sign", "--pool", "8")
    at.see("8 of 8 left")
    assert at.end() == 0, at.screen
    assert safe.hand_in("phone")["drill"] == {"savings": True}
    devices = safe.devices
    copy = str(devices.root / "copy.json")
    assert safe.gives("backup", copy).end() == 0
    assert devices.run("phone", "backup", "check", copy).returncode == 0
    for name in ("home", "phone"):
        devices.run(name, "stop")
    places = [root_of(devices, name) for name in devices.names] + [
        root_of(devices, "home").beside("coordinator")
    ]
    audited = devices.run("home", "audit", *(str(place.path) for place in places))
    assert "policy limits: holds (2 spends signed)" in audited.stdout
    assert audited.returncode == 3, "no rule is broken (8), and without transcripts not all is proven"
