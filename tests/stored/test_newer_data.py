"""Data that a newer release wrote is refused in one line with both releases, and stays as it is."""

import asyncio
import json
import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
from msgspec import msgpack
from stored.archives import STORED, unpack
from worlds.phone_owner import SocketWorld

from assent.__main__ import run
from assent._device.processes import processes
from cluster.errors import ClusterError, StateError
from cluster.features.phone.device.backup import read_parcel
from cluster.features.phone.device.device import device_of
from cluster.features.phone.device.host import Journal
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.records.journal import ThawedRecord
from cluster.protocol.records.table import note

NEWER = RELEASE + 1
REFUSAL = f"was written by 0.{NEWER} and this {{0}} runs 0.{RELEASE}; upgrade this {{0}}"


@pytest.fixture
def home(tmp_path):
    folder = unpack(STORED / "devices-15.tar.gz", tmp_path)
    return DataDir(folder / "home/.local/share/assent", "regtest")


def files_in(datadir):
    return {file: file.read_bytes() for file in datadir.root.parents[3].rglob("*") if file.is_file()}


def make_newer(home):
    parties = (home, home.beside("client"), home.beside("coordinator"))
    for datadir in parties:
        datadir.release_file.write_text(f"0.{NEWER}\n")
        with datadir.config_file.open("a") as config:
            config.write("a_later_setting: true\n")
    return parties


def assert_refused(datadir, capsys, command):
    before, passphrase = files_in(datadir), datadir.root.parents[3] / "home.passphrase"
    words = command.replace("PASS", f"--passphrase-file {passphrase}").split()
    assert run([*words, "--datadir", str(datadir.root)]) == 3
    [line] = capsys.readouterr().err.splitlines()
    assert REFUSAL.format("machine") in line
    assert files_in(datadir) == before


@pytest.mark.parametrize(
    "command",
    [
        "run PASS",
        "node run PASS",
        "coordinator run PASS",
        "status",
        "freeze",
        "stop",
        "balance",
        "address",
        "node log",
        "token list",
    ],
)
def test_a_newer_data_directory_is_refused(home, capsys, command):
    make_newer(home)
    assert_refused(home, capsys, command)


def test_the_running_processes_of_a_newer_release_are_stopped(home, monkeypatch):
    parties = make_newer(home)
    running = {party.control_socket: pid for pid, party in enumerate(parties, 1)}
    before, stopped = files_in(home), set()

    def process_at(path):
        return 0 if running.get(path) in stopped else running.get(path, 0)

    monkeypatch.setattr("cluster.process.control_socket.process_at", process_at)
    monkeypatch.setattr(processes, "process_at", process_at)
    monkeypatch.setattr(processes, "os", SimpleNamespace(kill=lambda pid, _: stopped.add(pid)))
    assert run(["stop", "--datadir", str(home.root)]) == 0
    assert stopped == {1, 2, 3} and files_in(home) == before


def test_a_newer_log_is_refused_without_its_directorys_mark(home, capsys):
    client = home.beside("client")
    client.lock().release()
    with closing(sqlite3.connect(client.database)) as database:
        database.execute(f"PRAGMA user_version = {NEWER}")
    assert_refused(home, capsys, "token list")


def test_a_newer_backup_is_refused(home, capsys):
    file = home.backup_file("savings")
    file.write_text(json.dumps(json.loads(file.read_text()) | {"release": NEWER, "a_later_field": 1}))
    assert_refused(home, capsys, f"backup check {file}")


def test_a_directory_and_its_log_name_their_last_writer(home):
    with home.lock(), Store.open(home.database) as log:
        log.append([note(ThawedRecord(0))])
    assert home.release_file.read_text() == f"0.{RELEASE}\n"
    with closing(sqlite3.connect(home.database)) as database:
        assert database.execute("PRAGMA user_version").fetchone() == (RELEASE,)


def test_a_damaged_mark_is_not_taken_for_an_old_one(home):
    home.release_file.write_text("")
    with pytest.raises(StateError, match="damaged"):
        home.lock()


def test_a_phone_marks_its_storage_and_refuses_a_newer_one():
    world = SocketWorld()
    asyncio.run(Journal(world, [], {}).commit())
    assert world.things == {"release": RELEASE.to_bytes(2)}
    journal = Journal(world, [], {"release": NEWER.to_bytes(2)})
    for act in (
        lambda: device_of(journal),
        lambda: asyncio.run(journal.commit(things={"device": b""})),
        lambda: read_parcel(msgpack.encode([[], b"", NEWER, "a later field"])),
    ):
        with pytest.raises(ClusterError, match=REFUSAL.format("app")):
            act()
    assert world.things == {"release": RELEASE.to_bytes(2)}
