"""Makes the content of `devices-N.tar.gz`: three devices after `assent start` and `assent join`, and then used."""

from __future__ import annotations

import signal
import time
from pathlib import Path
from typing import Any
from unittest.mock import patch

from e2e.joined import FRIEND, Devices
from e2e.offline_device import Safe, joins
from e2e.terminals import Person
from stored.sample_programs import use_programs
from stored.stored_devices import ONLINE, DeviceCluster, devices_in
from worlds.lnd import until
from worlds.ports import free_port
from worlds.provider import Provider
from worlds.swaps import invoice

from cluster.errors import Waiting

COMMANDS = ("balance", "coins", "history", "labels", "wallets", "descriptor", "swap list", "payments")
"""Their answers are stored, and must stay the same."""

WAITING = ("pay", f"bitcoin:{FRIEND}?amount=0.02&label=Ben", "--key", "rent-03", "--note", "Miete für März")
"""The payment that is left waiting, with a key, a note and its payee's name."""


def make_devices(root: Path, port: int) -> dict[str, Any]:
    """Leave the stopped devices below `root`, and return their facts."""
    with patch.object(Person, "is_warm", True):
        owners = Devices(root, port=port)
        try:
            address = _set_up(owners)
            facts = _use(devices_in(root), provider_port=port + 1)
        finally:
            owners.close()
    for config in root.rglob("config.yaml"):
        config.write_text(config.read_text().replace(str(root), "@ROOT@"))
    left_at_ms = time.time_ns() // 1_000_000
    return facts | {"endpoint": f"tcp://127.0.0.1:{port}", "first_address": address, "left_at_ms": left_at_ms}


def _set_up(owners: Devices) -> str:
    """Make the wallet, and a drill of the offline device; return the first address."""
    safe = Safe(owners, is_warm=True)
    address = joins(safe)
    safe.export("--drill", at="phone")
    terminal = safe.reads("sign")
    assert terminal.end() == 0, terminal.screen
    safe.hand_in("phone")
    for bundle in (safe.there, safe.back):
        Path(bundle).unlink()
    for name, owner in owners.people.items():
        words = " ".join(owner.paper[str(number)] for number in range(1, 25))
        for ending, text in (("passphrase", f"the passphrase of {name}"), ("words", words)):
            file = owners.root / f"{name}.{ending}"
            file.touch(mode=0o600)
            file.write_text(f"{text}\n")
    return address


def _use(devices: DeviceCluster, provider_port: int) -> dict[str, Any]:
    """Make three mined payments with labels, and leave a swap offer, a payment and a policy change waiting."""
    chain_port = free_port()
    with (devices.root / "chain.log").open("ab") as log:
        chain = devices._opened(devices.words("home", "regtest", "--port", str(chain_port)), log)
    try:
        assert chain.stdout.readline(), "assent regtest did not start"
        received = devices.told("home", "receive", "--label", "Miete für März", "--key", "order-1")
        for sats in (20_000, 21_000, 22_000):
            txid = devices.told("home", "pay", FRIEND, f"{sats}sat", "--fee", "2sat/vB", passphrase=True)[
                "txid"
            ]
            devices.told("home", "label", txid, f"bread, {sats}")
        _take_a_swap_offer(devices, provider_port)
        words = (*WAITING, "--fee", "2sat/vB", "--wait", "1s")
        unsigned = devices.run("home", *words, passphrase=True)
        assert unsigned.code == Waiting.exit_code, unsigned
        waiting = devices.told("home", "payments", "rent-03")["payment"]
        assert (waiting["note"], waiting["outputs"][0]["name"]) == ("Miete für März", "Ben"), waiting
        devices.told("home", "clock", "confirm", passphrase=True)
        allowed = devices.run(
            "home", "policy", "allow", FRIEND, "--here", "--yes", "--timeout", "1s", passphrase=True
        )
        assert allowed.facts["change"]["state"] == "pending", allowed
        for name in ONLINE:
            until(f"{name} asks its owner", lambda name=name: devices.pending(name))
        return {
            "programs": use_programs(devices),
            "chain_port": chain_port,
            "received": received,
            "waiting": words,
            "allowed": allowed.facts,
            "said": {command: devices.told("home", *command.split()) for command in COMMANDS},
            "pending": {name: devices.told(name, "pending") for name in ONLINE},
            "budgets": {name: devices.told(name, "policy", "show", "--budgets") for name in ONLINE},
        }
    finally:
        chain.send_signal(signal.SIGINT)
        chain.wait()


def _take_a_swap_offer(devices: DeviceCluster, port: int) -> None:
    """The wallet stores the provider's address and asks there again, so the port must be one that no test uses."""

    class ProviderAtPort(Provider):
        def server_bind(self) -> None:
            self.server_address = ("127.0.0.1", port)
            super().server_bind()

    height = devices.told("home", "balance")["height"]
    with ProviderAtPort(lambda: height) as provider:
        text = invoice(int(time.time()), expiry=86_400)
        devices.told("home", "swap", "offer", text, "--provider", provider.url)
        devices.told("home", "swap", "list")
