# tier: ci
"""Only one copy of a client gets its records confirmed, and no confirmed record is lost."""

import os
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import pytest
from worlds.stored_clients import Faults, copy_of, restart, standby_of, take_over, turn_on

from assent._client.keeping import NotKept, is_kept, keep_all
from assent._client.stored_log import uploader
from assent._client.stored_log.continuity import Continuity
from assent._client.stored_log.remote import Remote, has_head, local_log
from assent._client.takeover.starting import begin
from assent._client.takeover.taking import take_log
from assent._device.directory.datadir import make_datadir, make_part
from assent.events import ignore
from assent.service.store_watch import StoreWatch
from cluster.errors import ClusterError
from cluster.io.state_store import StoreUnavailable
from cluster.io.state_store.mark_file import marked_height
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.settings.config import Config
from cluster.process.settings.config_edit import store_state_store
from cluster.protocol.keys.sealed import MINIMUM_COST
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.client.own import LabelRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note, read

SEED = Seed(bytes(range(32)))
KEYS, CLUSTER = SEED.keys("regtest"), b"c" * 32


@pytest.fixture
def faults(monkeypatch):
    return Faults().install(monkeypatch)


@pytest.fixture
def home(tmp_path, faults):
    datadir, config = DataDir(tmp_path / "home", "regtest"), Config("client", "desk", "regtest")
    make_datadir(datadir, config, SEED, make_part(config, SEED, "", (), ""), b"x", MINIMUM_COST)
    turn_on(datadir, KEYS, CLUSTER, tmp_path / "store")
    return datadir


@pytest.fixture
def office(home, tmp_path):
    return standby_of(home, KEYS, tmp_path / "office")


def record(datadir, *texts):
    with local_log(datadir) as log:
        return log.append([note(LabelRecord(1, "tx", "ref", text, None)) for text in texts]).height


def act(datadir, *texts):
    record(datadir, *texts)
    keep_all(datadir)


def labels(database):
    with Store.open(database) as log:
        return [read(stored).label for stored in log.read() if stored.kind == "label"]


@contextmanager
def fails(code):
    with pytest.raises(ClusterError) as raised:
        yield
    assert raised.value.code == code


def test_a_standby_gets_all_that_was_kept(home, office):
    texts = [f"{number} {'x' * 20_000}" for number in range(60)]
    act(home, *texts)
    take_over(office, KEYS)
    act(office, "more")
    assert labels(office.database) == [*texts, "more"]


def test_a_standby_keeps_nothing(office):
    with fails("not-writer"):
        act(office, "mine")
    assert not is_kept(office, 0)


def test_a_deposed_writer_sets_its_own_records_aside(home, office):
    act(home, "kept")
    take_over(office, KEYS)
    with fails("not-writer"):
        act(home, "late")
    with fails("not-writer"):
        begin(home)
    (aside,) = home.path.glob("set-aside-*/records.sqlite3")
    assert (labels(home.database), labels(aside)) == (["kept"], ["kept", "late"])


@pytest.mark.parametrize("has_restarted", [False, True])
def test_a_fresh_answer_shows_a_takeover(home, office, has_restarted):
    act(home, "kept")
    take_over(office, KEYS)
    if has_restarted:
        restart(home, KEYS)
    with pytest.raises(NotKept):
        keep_all(home, fresh=not has_restarted)


def test_a_write_whose_answer_was_lost_counts_once_and_needs_another_answer(home, office, faults):
    faults.lost_answers = 2
    with fails("store-pending"):
        act(home, "once")
    with fails("store-pending"):
        keep_all(home)
    keep_all(home)
    take_over(office, KEYS)
    assert labels(office.database) == ["once"]


def test_a_takeover_whose_answer_was_lost_is_recorded_once(office, faults):
    faults.lost_answers = 1
    take_over(office, KEYS)
    act(office, "mine")
    with local_log(office) as log:
        assert [stored.kind for stored in log.read()] == ["webhooks", "writer", "writer", "label"]


def test_a_takeover_includes_what_the_writer_kept_meanwhile(home, office, faults):
    faults.before_writes.append(lambda: act(home, "last"))
    take_over(office, KEYS)
    assert labels(office.database) == ["last"]


def test_of_two_takeovers_at_once_one_wins(home, office, faults, tmp_path):
    branch = standby_of(home, KEYS, tmp_path / "branch")
    faults.before_writes.append(lambda: take_over(branch, KEYS))
    with fails("takeover-lost"):
        take_over(office, KEYS)
    act(branch, "mine")
    with fails("not-writer"):
        keep_all(office)


def test_a_writer_that_is_restored_in_its_place_goes_on_with_the_stores_log(home, tmp_path):
    backup = copy_of(home, KEYS, tmp_path / "backup")
    act(home, "paid")
    copy_of(backup, KEYS, home.root)
    earlier_process = uploader.Uploader(home)
    begin(home)
    act(home, "next")
    assert labels(home.database) == ["paid", "next"]
    with fails("log-replaced"):
        earlier_process.keep(0)


def test_an_old_copy_elsewhere_becomes_a_standby(home, tmp_path):
    backup = copy_of(home, KEYS, tmp_path / "backup")
    act(home, "paid")
    with fails("not-writer"):
        begin(backup)
    act(home, "next")


def test_a_restored_store_confirms_nothing_until_it_is_renewed(home, office, tmp_path):
    shutil.copytree(tmp_path / "store", tmp_path / "old")
    act(home, "paid")
    shutil.rmtree(tmp_path / "store")
    (tmp_path / "old").rename(tmp_path / "store")
    restart(home, KEYS)
    with fails("store-stale"):
        keep_all(home)
    turn_on(home, KEYS, CLUSTER, tmp_path / "store")
    take_over(office, KEYS)
    assert labels(office.database) == ["paid"]


def test_no_standby_takes_a_half_written_log(home, office, faults, tmp_path):
    record(home, *["x" * 20_000] * 60)
    faults.before_writes += [lambda: None, lambda: setattr(faults, "lost_answers", 1)]
    with pytest.raises(StoreUnavailable):
        turn_on(home, KEYS, CLUSTER, tmp_path / "store")
    with fails("store-empty"):
        take_over(office, KEYS)


def test_a_silent_store_leaves_the_clients_lock_free(home, faults, monkeypatch):
    writing, answer = threading.Event(), threading.Event()
    faults.before_writes.append(lambda: (writing.set(), answer.wait()))
    with monkeypatch.context() as patch, fails("store-pending"):
        patch.setattr(uploader, "KEEP_S", 0)
        act(home, "slow")
    writing.wait()
    home.lock().release()
    answer.set()
    keep_all(home)


@pytest.mark.parametrize(
    "remove", [lambda it: it.store_role_file.unlink(), lambda it: store_state_store(it, None)]
)
def test_an_edit_makes_no_standby_a_writer(office, remove):
    remove(office)
    with fails("not-writer"):
        keep_all(office)


def test_a_log_that_grows_between_all_reads_is_not_taken_for_damaged(home, office, monkeypatch):
    with closing(Remote.open(office, KEYS)) as remote:
        get = remote.store.get_object
        monkeypatch.setattr(remote.store, "get_object", lambda key: (act(home, "more"), get(key))[1])
        take_log(remote, ignore)
    assert labels(office.database)
    with local_log(home) as log, local_log(office) as taken:
        assert has_head(log, taken.head)


def test_a_listener_that_fails_does_not_end_the_uploads(home):
    uploader.uploader_of(home).listeners.append(lambda: os.write(-1, b"wake"))
    act(home, "first")
    act(home, "second")


def test_an_upload_of_its_own_records_does_not_wait_for_the_clients_lock(home, office):
    act(home, "first")
    record(home, "second")
    record(home, "third")
    with home.lock():
        keep_all(home)
    take_over(office, KEYS)
    assert labels(office.database) == ["first", "second", "third"]


@pytest.mark.parametrize("foreign", "abc")
def test_an_upload_includes_what_another_process_has_recorded(home, office, monkeypatch, foreign):
    act(home, "first")
    for text in "abc":
        with monkeypatch.context() as patch:
            if text == foreign:
                patch.setattr("cluster.io.storage.store.COMMIT_LISTENERS", {})
            record(home, text)
    keep_all(home)
    take_over(office, KEYS)
    assert labels(office.database) == ["first", *"abc"]


@pytest.mark.parametrize("lost_answers", [0, 1])
def test_the_mark_survives_a_power_cut_once_a_channel_order_may_leave(
    home, faults, monkeypatch, lost_answers
):
    act(home, "first")
    with local_log(home) as log:
        height = log.append([Record("payment-channel-request", bytes(32), b"order")]).height
    durable = []
    monkeypatch.setattr(os, "fsync", lambda _: durable.append(marked_height(home.path)))
    faults.lost_answers = lost_answers
    with suppress(NotKept):
        keep_all(home)
    keep_all(home)
    assert height in durable


def back_up(home):
    """Return a function that restores the log under the running process, and leaves the newer mark in place."""
    backup = shutil.copytree(home.path, home.root / "backup", ignore=shutil.ignore_patterns("*.mark"))
    return lambda: shutil.copytree(backup, home.path, dirs_exist_ok=True)


def test_a_restored_log_that_has_grown_again_is_not_taken_for_the_confirmed_one(home):
    restore, watch = back_up(home), StoreWatch(home)
    act(home, "a", "b")
    restore()
    height = record(home, "a again")
    record(home, "c", "d")
    assert not is_kept(home, height)
    assert watch.has_changed()
    begin(home)
    assert labels(home.database) == ["a", "b"]


def test_a_record_that_a_restore_has_dropped_is_not_confirmed_by_another_at_its_height(home):
    keep_all(home)
    restore = back_up(home)
    height = record(home, "dropped")
    restore()
    record(home, "another")
    with fails("log-replaced"):
        uploader.uploader_of(home).keep(height, fresh=True)


def test_threads_that_start_together_make_one_uploader(home, monkeypatch):
    """A second one would take the first one's place as the listener that notices a restore."""
    made, both = [], threading.Barrier(2)

    def continuity(database):
        made.append(Continuity(database))
        with suppress(threading.BrokenBarrierError):
            both.wait(0.2)
        return made[-1]

    uploader.forget_uploader(home)
    monkeypatch.setattr(uploader, "Continuity", continuity)
    with ThreadPoolExecutor() as threads:
        first, second = threads.map(uploader.uploader_of, [home, home])
    assert first is second and len(made) == 1
