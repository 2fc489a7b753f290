"""`store use`, `leave` and `renew` never lose a record, and never leave a standby an outdated log unawares."""

import shutil
import sqlite3
from contextlib import closing

import pytest
from worlds.standbys import Computers
from worlds.vss_double import vss_double

from assent._client.keeping import uses_store
from assent._device.recover.from_store import store_location
from cluster.errors import UsageError
from cluster.io.state_store import StoreUnavailable
from cluster.io.state_store.sealing import HEAD_ROLE
from cluster.process.settings.config import read_config
from cluster.process.state_mirror import sealer_of

DOWN = StoreUnavailable.code


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    return Computers(tmp_path, monkeypatch, capsys)


def test_a_device_uses_a_store_for_its_node_its_client_or_both(at):
    at.home.lay_down()
    at.copy("client", "node0/client")
    at("node0", "store", "use", "missing", fails=DOWN)
    assert at("node0", "store", "use", "store", "--only", "node")["client"] is None
    assert not uses_store(at.client("node0"))
    used = at("node0", "store", "use", "store")
    assert (used["node"], used["role"]) == (True, "writer")
    assert at("node0", "store", "use", "store") == used
    assert at("node0", "store", "show")["client"]["records"] == used["client"]["records"]
    assert at("node0", "store", "use", "other")["node"]
    (at.root / "other" / "state-store.sqlite3").unlink()
    at("node0", "store", "check", "--only", "client", fails="store-empty")
    at("node0", "store", "renew")
    checked = at("node0", "store", "check")
    assert (checked["behind"], checked["client"]["behind"]) == (0, 0)


def test_a_vss_server_serves_a_client(at):
    with vss_double() as server:
        at.with_standby(server.url)
        indexes = [at.index("client", key) for key in "ab"]
        at.take_over("office")
        assert at.index("office", "b") == indexes[1]
        assert at("office", "store", "leave", "--yes")["untold"] == []


@pytest.mark.parametrize("writes", range(3))
@pytest.mark.parametrize("moves", [False, True])
def test_an_interrupted_use_can_be_repeated(at, writes, moves):
    indexes = [at.index("client", key) for key in "ab"]
    if moves:
        at("client", "store", "use", "other")
    to_former = moves * (3 if writes == 2 else 1)  # two more close it before the last write
    at.faults.before_writes += [
        *[lambda: None] * (writes + to_former),
        lambda: setattr(at.faults, "lost_answers", 1),
    ]
    at("client", "store", "use", "store", fails=DOWN)
    assert not at.with_standby().take_over("office")["held"]
    assert at.index("office", "b") == indexes[1]


def test_a_copy_from_before_the_store_becomes_a_standby(at):
    at.copy("client", "old")
    at("client", "store", "use", "store")
    assert at("old", "store", "use", "store")["role"] == "standby"
    at("client", "receive")


@pytest.mark.parametrize("is_copied", [False, True])
def test_a_standby_does_not_take_over_a_store_that_the_writer_has_moved_from(at, is_copied):
    at.with_standby()
    if is_copied:
        at.copy("store", "other")
    at("client", "store", "use", "other")
    indexes = [at.index("client", key) for key in "ab"]
    at("office", "store", "check", fails="store-left")
    at.take_over("office", fails="store-left")
    at("office", "store", "use", "other")
    assert not at.take_over("office")["held"]
    assert at.index("office", "b") == indexes[1]


def test_another_name_of_the_same_store_leaves_it_open(at):
    (at.root / "link").symlink_to("store")
    at.with_standby()("client", "store", "use", "link")
    assert not at.take_over("office")["held"]


def test_only_a_proven_writer_moves_to_an_empty_store(at):
    at.with_standby().take_over("office")
    (at.root / "store").rename(at.root / "away")
    at("client", "store", "use", "other", fails="store-unconfirmed")
    (at.root / "away").rename(at.root / "store")
    at("client", "store", "use", "other", fails="not-writer")


def test_a_writer_leaves_a_store_that_is_down_and_comes_back(at):
    at.with_standby().faults.is_down = True
    at("client", "store", "leave", "--yes", passphrase=("--passphrase-file", "bad"), fails="wrong-passphrase")
    assert at("client", "store", "leave", "--yes")["untold"]
    at("client", "receive", "--key", "a", fails="programs-held")
    at.resume("client")
    indexes = [at.index("client", key) for key in "ab"]
    at.faults.is_down = False
    assert not at("client", "store", "leave")["untold"]
    at.take_over("office", fails="store-left")
    assert at("client", "store", "use", "store")["role"] == "writer"
    at.take_over("office")
    assert at.index("office", "b") == indexes[1]


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_renewal_keeps_what_only_the_store_has(at, is_damaged):
    at.with_standby().copy("store", "old")
    at.index("client", "a")
    at.copy("old", "store")
    at.take_over("office")
    file = at.root / "store" / "state-store.sqlite3"
    if is_damaged:
        sealer = sealer_of(read_config(at.client("client")).state_store, at.home.world.keys["client"])
        with closing(sqlite3.connect(file)) as db, db:
            db.execute("DELETE FROM object WHERE key = ?", (sealer.name(HEAD_ROLE),))
    before = file.read_bytes()
    at("client", "store", "renew", fails="store-ahead")
    assert file.read_bytes() == before
    at("office", "store", "renew")


def test_a_standby_goes_on_held_after_the_loss_of_writer_and_store(at):
    at.with_standby()("office", "store", "renew", fails="not-writer")
    shutil.rmtree(at.root / "store")
    at("office", "store", "leave", "--yes")
    assert at("office", "store", "use", "other")["role"] == "writer"
    assert at.hold("office") == "store-left"


def test_records_under_another_key_are_left_alone(at):
    at.home.lay_down()
    at("node0", "store", "use", "store", "--store-id", "taken")
    at("client", "store", "use", "store", "--store-id", "taken", fails="store-swapped")
    assert not uses_store(at.client("client"))
    at("node0", "store", "check")


def test_an_empty_location_is_not_the_current_directory():
    with pytest.raises(UsageError):
        store_location("", "", None, None)


def test_a_node_that_joins_a_standbys_directory_is_warned(at):
    at.home.lay_down()
    (at.root / "link").symlink_to("store")
    at.with_standby(at="node0")("node0", "store", "use", "link", "--only", "node")
    assert "can damage the node's copy" in at.said
