"""One command on each device sets up a wallet with an air-gapped signer."""

import json
import os
import re
from contextlib import closing

import pytest
from e2e.joined import ASKED, QUICK, Devices, root_of, type_codes
from e2e.offline_device import Safe
from e2e.stick import Walk
from msgspec.structs import replace
from worlds.waiting import eventually

from cluster.features.airgap.device.envelope import unwrap, wrap
from cluster.protocol.wallets.backup import read_backup

THERE, BACK = "to-offline.bundle", "from-offline.bundle"


@pytest.fixture
def walk(tmp_path):
    with closing(Devices(tmp_path)) as devices:
        yield Walk(devices)


def starts(walk):
    walk.devices.start("--offline", "offline", "--out", walk.stick.at_home)
    walk.devices.join("phone")


def restarts_home(walk):
    walk.home.kill()
    at = walk.devices.begin("home", "start", "--out", walk.stick.at_home)
    at.answer("Passphrase: ", "the passphrase of home")


def restarts_signer(walk):
    walk.signer.kill()
    walk.runs_join().answer("Passphrase: ", "the passphrase of offline")


def test_three_commands_and_twelve_crossings_make_the_wallet(walk):
    starts(walk)
    walk.introduces()
    walk.brings_codes(walk.types_online(*walk.brings_plan(), "home", "phone"))
    walk.carries(*range(7, 12))
    walk.awaits(12)
    last = (walk.stick.path / BACK).read_bytes()
    address = walk.makes_key()
    assert not list(walk.stick.path.iterdir())
    (walk.stick.path / BACK).write_bytes(last)
    again = walk.devices.run("home", "offline", "import", walk.stick.at_home)
    assert "old answer" in again.stdout and not (walk.stick.path / THERE).exists(), again.stderr
    walk.devices.typed["phone"].see(address)
    screens = walk.home.screen + walk.signer.screen
    assert walk.stick.crossings == len(re.findall("carry the drive", screens)) == 12
    assert not re.search("Passphrase: |second terminal|skipped", screens)
    assert "called" not in walk.signer.screen
    for name in ("home", "offline"):
        datadir = root_of(walk.devices, name)
        assert read_backup(datadir.backup_file("savings").read_bytes())[1].may_receive
        assert not [*datadir.path.glob("joining*"), *datadir.path.glob("offline-said*")]


def test_wrong_files_and_interruptions_lose_nothing(walk):
    starts(walk)
    stick = walk.stick
    walk.awaits(1)
    first = (stick.path / THERE).read_bytes()
    walk.introduces()
    commitment = (stick.path / BACK).read_bytes()
    codes = walk.types_online(*walk.brings_plan(), "home", "phone")
    walk.awaits(5)
    restarts_home(walk)
    walk.awaits(5)
    (stick.path / BACK).write_bytes(commitment)
    walk.home.see("skipped an answer .*from step 2")
    right = (stick.path / THERE).read_bytes()
    (stick.path / THERE).unlink()
    eventually((stick.path / THERE).exists)

    walk.home.kill()
    (stick.path / THERE).write_bytes(wrap(replace(unwrap(first), meeting=os.urandom(32))))
    stick.carry()
    walk.signer.see("skipped .*another set-up")
    (stick.path / THERE).write_bytes(first)
    walk.signer.see("skipped .*read before")
    (stick.path / THERE).write_bytes(right)
    walk.signer.see(ASKED)
    restarts_signer(walk)
    type_codes(walk.signer, codes)
    walk.carries(6)
    restarts_home(walk)
    walk.carries(7, 8, 9, 10)
    restarts_home(walk)
    walk.carries(11)
    walk.awaits(12)
    (stick.path / BACK).unlink()
    restarts_signer(walk)
    walk.makes_key()
    assert "Extra step" not in walk.home.screen


def test_after_a_restart_before_the_codes_all_begin_again_with_their_seed_phrases(walk):
    starts(walk)
    walk.introduces()
    walk.brings_plan()
    walk.home.see(ASKED)
    walk.devices.typed["phone"].kill()
    restarts_home(walk)
    invitation = walk.home.see(r"assent join (\S+)")[1]
    walk.devices.begin("phone", "join", invitation).answer("Passphrase: ", "the passphrase of phone")
    walk.carries(1)
    walk.signer.see("skipped .*run this command again")
    restarts_signer(walk)
    walk.carries(2)
    walk.brings_codes(walk.types_online(*walk.brings_plan(), "home", "phone"))
    walk.awaits(7)


def test_a_no_on_the_signer_ends_the_set_up_everywhere(walk):
    starts(walk)
    walk.introduces()
    walk.types_online(*walk.brings_plan(), "home", "phone")
    walk.brings_codes({"phone": "no"})
    assert [at.end() for at in walk.devices.typed.values()] == [4, 4, 4]


def test_a_wrong_folder_or_no_signer_is_refused_before_any_question(walk):
    for words, code in (
        (("--out", walk.stick.at_home), "missing-option"),
        (("--offline", "offline", "--out", walk.stick.at_signer), "folder-missing"),
    ):
        at = walk.devices.begin("home", "start", "--json", *words)
        assert json.loads(at.see(r"\{.*\}\n")[0])["error"]["code"] == code


def test_file_by_file_takes_twelve_crossings_too(walk):
    devices, safe = walk.devices, Safe(walk.devices)
    devices.start("--offline", "offline")
    devices.join("phone")
    safe.export()
    at = safe.reads("join", *QUICK, unlocks=False)
    at.answer("called.*: ", "")
    safe.owner.sets_up(at)
    safe.step(at, "Step 2 of 12")
    at = safe.reads("join")
    words = at.see(r"must show: +([a-z ]+)\n.*code: +([a-z ]+)\n").groups()
    safe.step(at, "Step 4 of 12")
    codes = walk.types_online(*words, "home", "phone")
    walk.home.see("typed on offline\n")
    assert "Step 5 of 12" in devices.run("home", "offline", "export", "--out", safe.there).stderr
    at = safe.reads("join")
    type_codes(at, codes)
    safe.step(at, "Step 6 of 12")
    for step in (8, 10, 12):
        safe.step(safe.reads("join"), f"Step {step} of 12")
    walk.signer.seen = 0
    assert len(devices.addresses()) == 1


def test_two_signers_share_one_drive(tmp_path):
    with closing(Devices(tmp_path, ("home", "bank", "cellar"))) as devices:
        folder = Walk(devices).stick.at_home
        options = ("--offline", "bank", "--offline", "cellar", "--devices", "3", "--threshold", "2", *QUICK)
        home = devices.begin(
            "home", "start", "--listen", f"127.0.0.1:{devices.port}", "--out", folder, *options
        )
        home.answer("called.*: ", "")
        devices.people["home"].sets_up(home)
        home.see("carry the drive to cellar")
        for name in ("bank", "cellar"):
            at = devices.begin(name, "offline", "join", folder, *QUICK)
            at.answer("called.*: ", name)
            devices.people[name].sets_up(at)
        devices.compare()
        assert len(devices.addresses()) == 1
