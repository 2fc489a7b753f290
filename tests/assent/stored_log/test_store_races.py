"""A change of the store is safe when it is interrupted, or when another process or computer acts meanwhile."""

from contextlib import closing, suppress

import pytest
from worlds.standbys import Computers
from worlds.stored_clients import take_over

from assent._client.datadir.store_use import former_stores_file
from assent._client.keeping import uses_store
from assent._client.stored_log import remote as remotes
from assent._client.stored_log.remote import Remote, local_log
from assent._client.stored_log.uploading import Uploads
from assent._client.takeover.choosing import leave_store, renew_store
from assent._client.takeover.taking import take_log
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.io.state_store import StoreUnavailable
from cluster.io.state_store.findings import StoreFault
from cluster.io.state_store.mark_file import MARK_NAME
from cluster.protocol.records.client.own import LabelRecord
from cluster.protocol.records.table import note

DOWN = StoreUnavailable.code


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    return Computers(tmp_path, monkeypatch, capsys).with_standby()


def connected(at, name):
    return closing(Remote.open(at.client(name), at.home.world.keys["client"]))


def after_writes(at, count, action):
    at.faults.before_writes += [*[lambda: None] * count, action]


def interrupt_after(at, writes):
    after_writes(at, writes, lambda: setattr(at.faults, "lost_answers", 1))


@pytest.mark.parametrize("is_copied", [False, True])
def test_a_takeover_during_a_move_leaves_one_writer_that_pays(at, is_copied):
    if is_copied:
        at.copy("store", "other")
    after_writes(at, 1, lambda: take_over(at.client("office"), at.home.world.keys["client"]))
    at("client", "store", "use", "other")
    assert "another computer" in at.said
    at.pocket.earn(100_000, 100_000)
    at.pay("office", "invoice-19")
    at.pay("client", "invoice-19", fails="programs-held")


def test_a_writer_that_has_left_is_held_again_when_it_learns_of_a_takeover(at):
    at.faults.is_down = True
    at("client", "store", "leave", "--yes")
    at.resume("client")
    at.faults.is_down = False
    at.take_over("office")
    at("client", "store", "leave")
    assert at.hold("client")
    assert "another computer" in at.unsettled("client")[0]["text"]


@pytest.mark.parametrize("writes", [2, 3, 5])
def test_an_interrupted_move_never_leaves_two_stores_that_confirm(at, writes, monkeypatch):
    def die():
        raise SystemExit

    monkeypatch.setattr("assent._device.stores.client_store.close_former", lambda *_: die())
    after_writes(at, writes + 1, die)
    with pytest.raises(SystemExit):
        at("client", "store", "use", "other")
    at.faults.before_writes.clear()
    with suppress(ClusterError, StoreFault), connected(at, "client") as remote:
        take_over(at.client("office"), remote.keys)
        Uploads(remote.datadir).upload(remote)
        pytest.fail("both computers are writers")


@pytest.mark.parametrize("leaves", [False, True])
def test_no_standby_takes_half_of_a_log_that_returns_to_an_earlier_store(at, monkeypatch, leaves):
    at("client", "store", "use", "other")
    with local_log(at.client("client")) as log:
        log.append([note(LabelRecord(1, "tx", "ref", "text", None))] * 5)
    at.index("client", "a")
    if leaves:
        at("client", "store", "leave", "--yes")
    monkeypatch.setattr(remotes, "WRITE_BYTES", 1)
    interrupt_after(at, 3)
    at("client", "store", "use", "store", fails=DOWN)
    at.take_over("office", fails="store-empty")
    at("client", "store", "use", "store")
    at.take_over("office")


def test_an_interrupted_renewal_of_a_sound_store_loses_nothing(at):
    indexes = [at.index("client", key) for key in "ab"]
    interrupt_after(at, 0)
    at("client", "store", "renew", fails=DOWN)
    at.take_over("office")
    assert at.index("office", "b") == indexes[1]


def test_a_renewal_from_a_log_that_lacks_confirmed_records_holds_the_programs(at):
    at.copy("client", "backup")
    at.copy("store", "old")
    at.index("client", "a")
    (at.client("client").path / MARK_NAME).replace(at.client("backup").path / MARK_NAME)
    at.copy("backup", "client")
    at.copy("old", "store")
    at("client", "store", "renew")
    assert at.hold("client")


def test_a_renewal_does_not_undo_a_takeover_during_its_question(at):
    def confirm(_):
        at.take_over("office")
        return at("client", "receive", fails="not-writer")

    with connected(at, "client") as remote, pytest.raises(ClusterError) as raised:
        renew_store(remote, confirm, ignore)
    assert raised.value.code == "not-writer"
    at("office", "receive")


def test_the_advice_after_a_takeover_of_a_restored_store_keeps_the_confirmed_records(at):
    at.copy("store", "old")
    at.index("client", "a")
    at.copy("old", "store")
    at.take_over("office")
    assert "assent store leave" in at("client", "store", "renew", fails="store-ahead")["error"]["text"]


@pytest.mark.parametrize("name", ["client", "office"])
def test_a_late_answer_of_the_store_does_not_undo_leaving_it(at, name, monkeypatch):
    if name == "client":
        at.take_over("office")
    datadir = at.client(name)
    with connected(at, name) as remote:
        get = remote.store.get_object

        def get_late(key):
            if uses_store(datadir):
                leave_store(datadir)
            return get(key)

        monkeypatch.setattr(remote.store, "get_object", get_late)
        with pytest.raises(ClusterError):
            Uploads(datadir).upload(remote) if name == "client" else take_log(remote, ignore)
    assert not uses_store(datadir)
    assert at.hold(name) == "store-left"


def test_a_process_does_not_go_on_with_a_store_that_was_left(at):
    uploads = Uploads(at.client("client"))
    at("client", "store", "leave", "--yes")
    at("client", "store", "use", "other")
    assert uploads.is_outdated()


@pytest.mark.parametrize("is_gone", [True, False])
def test_the_owner_can_forget_only_a_former_store_that_is_silent(at, monkeypatch, is_gone):
    monkeypatch.setattr("assent.cli.emergency.store.confirmed_by_user", lambda _: False)
    at.faults.is_down = True
    untold = at("client", "store", "leave", "--yes")["untold"]
    at("client", "store", "forget", fails="not-confirmed")
    at.faults.is_down = is_gone
    assert at("client", "store", "forget", "--yes")["forgotten"] == (untold if is_gone else [])
    assert not former_stores_file(at.client("client")).exists()
    at.take_over("office", fails=DOWN if is_gone else "store-left")
