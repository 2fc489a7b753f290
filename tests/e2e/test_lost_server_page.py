"""Runs every command of "Survive the loss of a server" on paired devices that keep running, with PostgreSQL."""

import json
import shutil

import pytest
from e2e.joined import QUICK, Devices, root_of
from losses.page import steps
from worlds.postgres import postgres
from worlds.waiting import eventually

from assent._device.members.node_vacancies import NodeOptions, node_replacement
from assent._device.members.voters import open_voter
from assent.events import ignore
from cluster.io.storage.files import write_private
from cluster.protocol.members.nodes import Exit
from cluster.protocol.wallets.backup_channels import settings_in

PAGE = "survive-a-lost-server"


class Owners(Devices):
    """`places` has what stands for each URL and file of the guide."""

    places: dict[str, str]

    def secret(self, name, text):
        write_private(self.root / name, text.encode())
        return str(self.root / name)

    def __call__(self, name, line, *more, fails=""):
        words = [self.places.get(word, word) for word in line.split()]
        if not line.startswith(("status", "stop", "payments", "store unsettled")):
            more += ("--passphrase-file", self.secret("pass", f"the passphrase of {name}"))
        done = self.run(name, *words, *more, "--json")
        result = json.loads(done.stdout)
        assert (result.get("error", {}).get("code", ""), bool(done.returncode)) == (fails, bool(fails)), (
            done.stderr
        )
        return result

    def await_copy(self, url):
        def is_copied():
            store = self("home", "status")["state_store"]
            return store and url.startswith(store["where"]) and not store["behind"]

        eventually(is_copied)

    def await_relay(self, name):
        eventually(lambda: self.run(name, "payments").returncode == 0)


@pytest.fixture
def owners(tmp_path):
    made = Owners(tmp_path, names=("home", "office", "branch"))
    with postgres() as server:
        made.places = {
            "postgresql://wallet@db.example/assent": server.login("wallet"),
            "postgresql://home@db.example/assent": server.login("home"),
            "postgresql://wallet@db2.example/assent": server.login("moved"),
            "office.standby": str(tmp_path / "office.standby"),
        }
        try:
            made.all_the_way()
            yield made
        finally:
            made.close()


def prepare(owners):
    backup = root_of(owners, "home").backup_file("savings")
    before, first = settings_in(backup.read_bytes()), owners.root / "first-store"
    first.mkdir()
    owners("home", "store use --only node", str(first))
    owners.await_copy(str(first))
    for line in steps(PAGE, "Turn on the store", 3):
        owners("home", line)
    eventually(lambda: settings_in(backup.read_bytes()) != before)
    shutil.copy(backup, owners.root / "backup.json")
    backup = root_of(owners, "office").backup_file("savings")
    before = settings_in(backup.read_bytes())
    give, take = steps(PAGE, "Prepare a standby", 2)
    owners("office", take, "--code-file", owners.secret("code", owners("home", give)["code"]), *QUICK)
    eventually(lambda: settings_in(backup.read_bytes()) != before)
    # The standby's own seed phrase and backup give no client in the place of the one that it was handed.
    elsewhere = ("--datadir", str(owners.root / "office-from-backup"), *words_of(owners, "office"))
    assert not owners("office", "recover --name office --yes --backup", str(backup), *elsewhere)["beside"]


def words_of(owners, name):
    return "--words-file", owners.secret("words", " ".join(owners.people[name].paper.values())), *QUICK


def recover(owners):
    words = words_of(owners, "home")
    elsewhere = ("--datadir", str(owners.root / "from-backup"))
    owners("home", "recover --name home --yes --backup", str(owners.root / "backup.json"), *words, *elsewhere)
    owners("home", "token create shop --scope read", *elsewhere, fails="not-writer")
    line, _, _ = steps("restore-a-device", "Restore from a state store", 3)
    assert "client" in owners("home", line, *words)["beside"]
    owners("home", "run --background")


def leaving_with_home(owners, way):
    with open_voter(root_of(owners, "office"), None, ignore) as voter:
        offer = node_replacement(voter, ["home"], way, NodeOptions(listen="127.0.0.1:7711"))
    return {seat.name for seat in offer.vacancy.places[0].seats[1:]}


def test_the_client_outlives_its_server(owners):
    prepare(owners)
    owners.await_relay("office")
    relayed = owners("office", "receive")["index"]
    owners("office", "client enable --yes", fails="not-writer")
    address = owners("home", "receive --key order-1")
    assert address["index"] > relayed
    owners.await_copy(owners.places["postgresql://home@db.example/assent"])
    assert owners("home", "status")["state_store"]["server"]["has_replica"] is False
    owners("home", "stop")
    shutil.rmtree(root_of(owners, "home").root)

    for line in steps(PAGE, "Take over", 2):
        owners("office", line)
    assert owners("office", "receive --key order-1")["address"] == address["address"]
    assert leaving_with_home(owners, Exit.LOST) == {"home-coordinator"}
    assert leaving_with_home(owners, Exit.STOLEN) == {"home-coordinator", "home-client"}
    recover(owners)
    owners.await_relay("home")

    move, renew = steps(PAGE, "Move or repair", 2)
    assert [owners(name, move)["role"] for name in ("office", "home")] == ["writer", "standby"]
    owners("office", renew)
    leave, back = steps(PAGE, "Go on without", 2)
    owners("home", leave, "--yes")
    assert owners("home", back)["role"] == "standby"
    for line in steps(PAGE, "Settle what", 2):
        assert owners("home", line)["acts"][0]["kind"] == "hold"
    assert owners("office", "receive --key order-1")["address"] == address["address"]
    owners("office", leave, "--yes")
    assert leaving_with_home(owners, Exit.LOST) == {"home-coordinator"}
