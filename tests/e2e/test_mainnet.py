"""Two computers set up a mainnet wallet, follow its checklist, and recover. Every server is on loopback."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from btclib.tx import Tx
from e2e.joined import QUICK, Devices
from worlds.mainnet_core import MainnetCore
from worlds.ports import free_port
from worlds.waiting import eventually

from assent._client.addresses.lanes import without_lane
from cluster.devices.client_wallets import Proposed
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from taproot import Network, address_to_script

RESCUE, PAYEE = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", "1BvBMSEYstWetqTFn5Au4m4GFg7xJaNVN2"
ASKED = r"(?s)no independent.*To go on, type .*: "


class Owners(Devices):
    def datadir(self, name: str) -> DataDir:
        return DataDir(self.people[name].home / ".local/share/assent", "mainnet")

    def secret(self, name: str, text: str) -> str:
        (self.root / name).touch(0o600)
        (self.root / name).write_text(text)
        return str(self.root / name)

    def __call__(self, name: str, *words: str, exits: int = 0) -> dict[str, Any]:
        if words[0] in {"pay", "drill", "client", "finish", "run", "wallet", "service"}:
            words += ("--passphrase-file", self.secret("passphrase", f"the passphrase of {name}"))
        done = self.run(name, *words, "--json")
        assert done.returncode == exits, done.stderr
        return dict(json.loads(done.stdout))

    def open_steps(self, name: str) -> set[str]:
        said = self(name, "doctor", exits=3)
        codes = {problem["code"] for problem in (*said["found"], *said["reminders"])}
        return codes & {"chain-away", "no-drill", "no-deposit", "no-payment"}

    def use(self, name: str, core: MainnetCore) -> None:
        """Set the client's backend before any process runs, so that it never looks for public nodes."""
        client = self.datadir(name).beside("client")
        core.store_headers(client.headers_file)
        self(name, "chain", "use", core.url, "--cookie-file", self.secret("cookie", "user:password"))


@pytest.fixture
def owners(tmp_path: Path) -> Iterator[Owners]:
    made = Owners(tmp_path, names=("home", "desk"))
    try:
        yield made
    finally:
        made.close()


def set_up(owners: Owners, core: MainnetCore, *more: str) -> str:
    options = ("--network", "mainnet", "--devices", "2", "--threshold", "2", *QUICK, *more)
    home = owners.begin("home", "start", "--listen", f"127.0.0.1:{owners.port}", *options)
    home.answer(ASKED, ACKNOWLEDGEMENT)
    home.answer("called.*: ", "home")
    if "--rescue-to" not in more:
        home.answer("Rescue address.*: ", RESCUE)
    owners.people["home"].sets_up(home)
    owners.invitation = home.see(r"assent join (\S+)")[1]
    owners.use("home", core)

    desk = owners.begin("desk", "join", owners.invitation, *QUICK)
    desk.answer(ASKED, "yes")
    assert desk.end() == 3
    assert not owners.datadir("desk").root.exists()
    # With a proxy that does not exist, not even a failed relay can make this device look for public nodes.
    desk = owners.begin("desk", "join", owners.invitation, *QUICK, "--socks", f"127.0.0.1:{free_port()}")
    desk.answer(ASKED, ACKNOWLEDGEMENT)
    desk.answer("called.*: ", "desk")
    owners.people["desk"].sets_up(desk)
    owners.compare()
    [address] = {at.see(r"\n(bc1p\w+)\n")[1] for at in (home, desk)}
    for at in (home, desk):
        assert at.end() == 0, at.screen
        assert RESCUE in at.screen
        assert "assent drill" in at.screen
    return address


def recover(owners: Owners, name: str) -> None:
    words, backup = " ".join(owners.people[name].paper.values()), owners.datadir(name).backup_dir
    sources = ("--words-file", owners.secret("words", words), "--backup", str(backup / "savings.json"))
    target = ("--datadir", str(owners.root / "new" / name))
    at = owners.begin(name, "recover", "--name", name, "--yes", *sources, *target, *QUICK)
    at.answer("New passphrase: ", "a new and long passphrase")
    at.answer("[Rr]epeat.*: ", "a new and long passphrase")
    at.answer(ASKED, ACKNOWLEDGEMENT)
    assert at.end() == 0, at.screen


def warns_until_a_copy_is_verified(owners: Owners, name: str) -> None:
    [doctors] = (
        found for found in owners(name, "doctor", exits=3)["found"] if found["code"] == "no-copy-outside"
    )
    warning = "no backup of wallet savings has been verified"
    assert warning in str(doctors)
    backup, scan = owners.datadir(name).backup_file("savings"), owners.root / "scan.txt"
    scan.write_text("\n".join(owners(name, "backup", "show", "--qr")["qr"]))
    for copy, warns in ((backup, True), (scan, False)):  # the first is on the node's own disk
        owners(name, "backup", "check", str(copy))
        received = owners.run(name, "receive")
        assert (received.stdout[:4], warning in received.stderr) == ("bc1p", warns), received.stderr


def shares_the_addresses_once_enabled(owners: Owners) -> None:
    def indexes(name: str) -> list[int]:
        return [owners(name, "receive")["index"] for _ in range(2)]

    assert owners("desk", "receive", exits=3)["error"]["code"] == "no-address-lane"
    assert indexes("home") == [5, 6]
    owners("desk", "service", "resume", "--next-index", "7", "--forget-keys")
    assert indexes("desk") == [9, 13]
    owners("home", "run", "--background")
    # As its wallet service does by itself, the enabled client tells the first one, which is back after all.
    eventually(lambda: owners("desk", "wallet", "take", "--yes") and not unannounced(owners, "desk"))
    assert indexes("home") == [8, 12]
    assert indexes("desk") == [17, 21]
    owners("home", "stop")


def unannounced(owners: Owners, name: str) -> list[Proposed]:
    with opened(owners.datadir(name).beside("client"), "client") as party:
        return without_lane(party)


def test_the_rescue_address_may_be_given_as_an_option(owners: Owners) -> None:
    with MainnetCore() as core:
        set_up(owners, core, "--rescue-to", RESCUE)
        assert [RESCUE in owners(name, "policy", "show")["text"] for name in ("home", "desk")] == [True] * 2


def test_a_mainnet_wallet_receives_pays_and_outlives_the_first_devices_client(owners: Owners) -> None:
    with MainnetCore() as core:
        core.coins[address_to_script(set_up(owners, core), Network.MAINNET)] = 150_000
        assert owners.open_steps("home") == {"no-drill", "no-deposit", "no-payment"}
        assert owners("home", "drill")["whole"]
        assert owners("desk", "balance")["available_sats"] == 150_000
        assert owners.open_steps("home") == {"no-payment"}

        assert owners("desk", "client", "enable", "--yes", exits=4)["error"]["code"] == "first-device-answers"
        owners("desk", "pay", PAYEE, "--all", "--wait", "0s")
        [output] = Tx.parse(core.sent[0]).vout
        assert output.script_pub_key.address == PAYEE

        warns_until_a_copy_is_verified(owners, "desk")
        warns_until_a_copy_is_verified(owners, "home")

        owners("home", "stop")
        assert owners("desk", "client", "enable", "--yes", *QUICK)["client"] == "desk-client"
        assert read_config(owners.datadir("desk").beside("client")).allow_mainnet
        owners.use("desk", core)
        assert owners("desk", "balance")["online"]
        [listed] = owners("desk", "payments")["payments"]  # only the node beside it can know this
        assert (listed["status"], listed["device"]) == ("signed", "home-client")
        assert owners("desk", "finish", listed["id"], "--wait", "0s")["txid"] == listed["txid"]
        assert owners("desk", "receive", "--key", "order-1", exits=4)["error"]["code"] == "programs-held"
        shares_the_addresses_once_enabled(owners)

    recover(owners, "home")
    restored = DataDir(owners.root / "new" / "home", "mainnet")
    for party in (restored, restored.beside("client"), restored.beside("coordinator")):
        assert read_config(party).allow_mainnet
    recover(owners, "desk")
    assert not (owners.root / "new" / "desk" / "client").exists(), "it pays through the first device again"
