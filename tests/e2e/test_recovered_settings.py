"""A recovery of the first device restores and shows its suspensions, chain backend and payers."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from e2e.joined import QUICK, Devices, SyncedWallet, root_of
from worlds.ports import free_port
from worlds.waiting import eventually

from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import NodeBackend
from cluster.process.settings.config import read_config, write_config
from cluster.process.settings.config_edit import store_chain, store_gateway
from cluster.process.settings.gateway_config import GatewayConfig
from cluster.protocol.members.copies import open_backup
from cluster.protocol.wallets.backup import write_backup
from cluster.protocol.wallets.backup_channels import settings_in

pytestmark = pytest.mark.ordered


@dataclass
class Lost:
    """The first device's backup file before and after its payers were narrowed and `phone` was suspended."""

    devices: Devices
    chain: tuple[NodeBackend, ...]
    stale: Path
    newest: Path

    def options(self, name: str) -> list[str]:
        secrets = (self.devices.root / "words", self.devices.root / "pass")
        files = ("--words-file", str(secrets[0]), "--passphrase-file", str(secrets[1]))
        return ["--name", "home", *files, "--yes", *QUICK, "--datadir", str(self.devices.root / name)]

    def recover(self, name: str, *source: str) -> tuple[DataDir, str]:
        done = self.devices.run("home", "recover", *source, *self.options(name))
        assert done.returncode == 0, done.stderr
        return DataDir(self.devices.root / name, "regtest"), done.stdout + done.stderr

    def suspended(self, datadir: DataDir) -> list[str]:
        done = self.devices.run("home", "member", "list", "--json", "--datadir", str(datadir.root))
        return json.loads(done.stdout)["suspended"]


@pytest.fixture(scope="module")
def lost(synced_wallet: SyncedWallet) -> Lost:
    devices, home = synced_wallet.devices, root_of(synced_wallet.devices, "home")
    own, chain = home.backup_file("savings"), (NodeBackend(f"127.0.0.1:{free_port()}"),)
    words = " ".join(devices.people["home"].paper[str(at)] for at in range(1, 25))
    for name, text in {"words": words, "pass": "the passphrase of home"}.items():
        (devices.root / name).touch(mode=0o600)
        (devices.root / name).write_text(text)
    passphrase = ("--passphrase-file", str(devices.root / "pass"))

    def copied_after(name: str, change) -> Path:
        before = settings_in(own.read_bytes())
        change()
        eventually(lambda: settings_in(own.read_bytes()) != before)
        (devices.root / name).write_bytes(own.read_bytes())
        return devices.root / name

    def payers(*names: str) -> None:
        store_gateway(home.beside("coordinator"), GatewayConfig("127.0.0.1:0", payers=names))

    def suspend() -> None:
        done = devices.run("home", "member", "suspend", "phone", *passphrase)
        assert done.returncode == 0, done.stderr

    def oracle() -> None:
        home.config_file.write_bytes(write_config(replace(read_config(home), chain=chain, oracle=True)))

    copied_after("first", lambda: store_chain(home.beside("client"), chain, ""))
    copied_after("second", oracle)
    stale = copied_after("stale", lambda: payers("home", "phone"))
    copied_after("third", lambda: payers("home"))
    newest = copied_after("newest", suspend)
    assert "not this node's present suspensions" in devices.run("home", "backup", "check", str(stale)).stderr
    assert "present suspensions" not in devices.run("home", "backup", "check", str(newest)).stderr
    devices.run("home", "stop")
    store = devices.root / "store"
    store.mkdir()
    home.config_file.write_text(f"{home.config_file.read_text()}state_store:\n  path: {store}\n")
    assert devices.run("home", "store", "renew", *passphrase).returncode == 0
    return Lost(devices, chain, stale, newest)


@pytest.mark.parametrize("source", ["backup", "store"])
def test_the_settings_come_back_and_are_shown(lost: Lost, source: str) -> None:
    given = (
        ("--backup", str(lost.newest))
        if source == "backup"
        else ("--from-store", str(lost.devices.root / "store"))
    )
    home, said = lost.recover(f"from-{source}", *given)
    assert (read_config(home).chain, read_config(home).oracle) == (lost.chain, True)
    assert read_config(home.beside("client")).chain == lost.chain
    assert read_config(home.beside("coordinator")).door.payers == ("home",)
    assert lost.suspended(home) == ["phone", "phone-client"]
    for shown in ("only home may pay", "`assent member resume phone`", "is an oracle", lost.chain[0].where):
        assert shown in said
    assert lost.chain[0].where.encode().hex() not in lost.newest.read_text(), "the settings are sealed"


def test_a_stale_backup_shows_its_wider_list_of_payers_with_its_date(lost: Lost) -> None:
    _, said = lost.recover("from-stale", "--backup", str(lost.stale))
    for shown in (
        "as they were on 20",
        "only home, phone may pay",
        "nobody is suspended",
        "Later changes are lost",
    ):
        assert shown in said


def test_another_devices_backup_restores_the_settings_in_this_nodes_note(lost: Lost) -> None:
    home, said = lost.recover(
        "from-other", "--backup", str(root_of(lost.devices, "phone").backup_file("savings"))
    )
    assert "as they were on 20" in said and "EVERY node may pay" not in said
    assert "home" in read_config(home.beside("coordinator")).door.payers


def test_a_backup_without_notes_says_that_every_node_may_pay(lost: Lost, tmp_path) -> None:
    (plain := tmp_path / "plain.json").write_bytes(write_backup(open_backup(lost.newest.read_bytes())[0]))
    home, said = lost.recover("from-plain", "--backup", str(plain))
    assert "No settings of this node were found" in said and "EVERY node may pay" in said
    assert read_config(home.beside("coordinator")).door is None
