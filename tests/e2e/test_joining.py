"""From set-up to a first payment on three devices, typed at terminals and validated by Bitcoin Core's rules."""

from __future__ import annotations

import json
import os
import re
import signal
from pathlib import Path

import pytest
from e2e.joined import FRIEND, SyncedWallet, root_of
from e2e.terminals import PROGRAM, Terminal
from e2e.tour import free_port

from assent._client.addresses.addresses import last_address
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at

pytestmark = pytest.mark.ordered


def test_the_first_payment_takes_one_command_more(synced_wallet: SyncedWallet) -> None:
    synced_wallet.pays(150_000)


def test_the_address_that_set_up_showed_counts_as_handed_out(synced_wallet: SyncedWallet) -> None:
    last = last_address(root_of(synced_wallet.devices, "home").beside("client"), "")
    assert last is not None and last[1] == 0


def test_commands_find_their_party(synced_wallet: SyncedWallet) -> None:
    devices = synced_wallet.devices
    synced_wallet.wakes("home", "phone")
    for words in (["pending"], ["address"], ["wallets"], ["status"], ["receive"], ["policy", "show"]):
        done = devices.run("home", *words)
        assert done.returncode == 0, done
    assert len({devices.run(name, "address", "--index", "0").stdout for name in ("home", "phone")}) == 1
    assert (
        "coordinator home-coordinator"
        in devices.run(
            "home", "status", "--datadir", str(root_of(devices, "home").root / "coordinator")
        ).stdout
    )


def test_what_strangers_reach_has_no_share(synced_wallet: SyncedWallet) -> None:
    synced_wallet.wakes("home")
    place = root_of(synced_wallet.devices, "home")
    node = process_at(place.control_socket)
    coordinator = process_at(DataDir(place.root / "coordinator", "regtest").control_socket)
    assert 0 < node != coordinator > 0
    if os.geteuid() == 0:  # the coordinator conceals its descriptors from its own user
        opened = {os.readlink(one) for one in Path(f"/proc/{coordinator}/fd").iterdir() if one.exists()}
        assert not any(path.startswith(str(place.path)) for path in opened)
    told = Path(f"/proc/{coordinator}/cmdline").read_bytes()
    assert b"passphrase" not in told, "it would open the node's seed too"
    threads = [one.read_text() for one in Path(f"/proc/{coordinator}/task").glob("*/status")]
    assert all("NoNewPrivs:\t1" in one for one in threads), "each has given up to read what lies beside"


def test_after_a_restart_it_pays_while_the_laptop_is_off(synced_wallet: SyncedWallet) -> None:
    devices = synced_wallet.devices
    synced_wallet.wakes("home", "phone", "offline")
    assert devices.run("offline", "stop").returncode == 0
    assert devices.run("home", "stop").returncode == 0
    again = devices.begin("home", "run")
    again.answer("Passphrase: ", "the passphrase of home")
    again.see("running on this device: coordinator, node")
    again.see("leave it running.*`assent stop`")
    synced_wallet.pays(150_000)
    os.kill(again.pid, signal.SIGTERM)  # as a service manager stops it
    assert again.end() == 0
    assert json.loads(devices.run("home", "stop", "--json").stdout)["error"]["code"] == "not-running"


def test_with_a_chain_for_trying_it_pays_an_address(synced_wallet: SyncedWallet) -> None:
    """Follows the first screen of the README."""
    devices = synced_wallet.devices
    synced_wallet.wakes("home", "phone")
    chain = devices.begin("home", "regtest", "--port", str(free_port()))
    chain.see("In another terminal")
    assert devices.run("home", "balance").stdout == "5_000_000_000sat\n"
    at = devices.people["home"].gives("pay", FRIEND, "0.001", "BTC")
    at.answer("Passphrase: ", "the passphrase of home")
    at.see("broadcast: |confirmed")
    chain.see(r"block 10\d: ")
    assert at.end() == 0, at.screen
    assert f"pay 0.001 BTC (100,000 sat) to {FRIEND}" in at.screen
    assert re.search(r"approved by [a-z, ]*home", at.screen)
    chain.type("", end="\x03")
    assert chain.end() == 130


def test_with_nothing_running_a_payment_says_so_before_the_passphrase(synced_wallet: SyncedWallet) -> None:
    devices = synced_wallet.devices
    devices.run("home", "stop")
    for command in (("pay", FRIEND, "7,000", "sat"), ("drill",), ("swap", "take")):
        done = devices.run("home", *command, "--json")  # without a terminal, a prompt would be exit code 2
        error = json.loads(done.stdout)["error"]
        assert (done.returncode, error["code"]) == (7, "coordinator-not-running")
        assert "`assent run`" in error["text"]


def test_the_doctor_names_what_is_left_to_do(synced_wallet: SyncedWallet) -> None:
    devices = synced_wallet.devices
    synced_wallet.wakes("home", "phone")
    done = devices.run("phone", "doctor", "--json")
    found = {one["code"]: one["do"] for one in json.loads(done.stdout)["found"]}
    assert {"no-copy-outside", "one-machine"} <= set(found)
    assert {"anchor-beside", "no-rescue"} <= {one["code"] for one in json.loads(done.stdout)["reminders"]}
    assert "single-loss" not in found
    assert "is the only coordinator" in done.stderr
    # The phone recognises home's policy once a heartbeat has brought its digest.
    lints = (devices.run("phone", "policy", "lint", "--json") for _ in range(60))
    assert any(
        json.loads(lint.stdout)["errors"] == 0 and "policy of home" not in lint.stdout for lint in lints
    )
    assert done.returncode == 3
    disks = (disk for disk in map(Path, ("/dev/shm", "/var/tmp")) if disk.is_dir())
    if other := next((disk for disk in disks if disk.stat().st_dev != devices.root.stat().st_dev), None):
        stick = other / f"{devices.root.name}-{os.getpid()}.json"
        try:
            assert devices.run("phone", "backup", "show", "--out", str(stick)).returncode == 0
            assert devices.run("phone", "backup", "check", str(stick)).returncode == 0
        finally:
            stick.unlink(missing_ok=True)
        assert "no-copy-outside" not in devices.run("phone", "doctor", "--json").stdout
    devices.run("phone", "stop")
    stopped = devices.run("phone", "doctor")
    assert "this node is not running" in stopped.stdout
    assert "`assent run`" in stopped.stdout


def test_an_unlocked_terminal_pays_without_a_passphrase(synced_wallet: SyncedWallet) -> None:
    """An unlocked shell pays without a prompt, a locked one asks, and a new wallet always needs the passphrase."""
    devices = synced_wallet.devices
    synced_wallet.wakes("home", "phone")
    file = synced_wallet.writes(10_000)
    program = f"{PROGRAM[0]} -c '{PROGRAM[2]}'"
    at = Terminal(env=devices.people["home"].env, program=["/bin/sh", "-i"])
    at.type(f"{program} unlock")
    at.answer("Passphrase: ", "the passphrase of home")
    at.see("may ask for payments for 15m")
    at.type(f"{program} sign {file} --tx")
    at.see(r"\n0[12]0000000001[0-9a-f]+\n")
    assert at.screen.count("Passphrase: ") == 1
    at.type(f"{program} keygen --name second --threshold 2")
    at.answer("Passphrase: ", "\x03")
    at.see("interrupted")  # until then the command throws away what is typed
    at.type(f"{program} lock")
    at.see("locked\n")
    at.type(f"{program} sign {file} --tx")
    at.see("Passphrase: ")
    at.kill()
