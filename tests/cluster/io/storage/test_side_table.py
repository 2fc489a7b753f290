"""Side data goes only with a record that says so, on the disk and in the state store, whenever the process dies."""

import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
from worlds.audited_worlds import log_of
from worlds.mirrored import SEALER, WALLET, WRITER, copied, put_back, write
from worlds.state_stores import KINDS, made_store
from worlds.waiting import eventually

from cluster.errors import StateError, StorageFault
from cluster.features.channels.process.history import HistorySweep
from cluster.features.channels.process.member_process import RESERVE_VARIABLE, DiskWatch
from cluster.io.state_store import DirectoryStore, StoreUnavailable, reading, writing
from cluster.io.state_store.checking import check_against_mark
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.mirror import Mirror, RetryDelays
from cluster.io.state_store.sealing import batch_role
from cluster.io.storage import side_table
from cluster.io.storage.reading import read_chain
from cluster.io.storage.store import Store
from cluster.process.idle import verify_rest
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.channel.channels import ChannelEntryRecord
from cluster.protocol.records.deletions import Gaps
from cluster.protocol.records.log import Deleted, Record
from cluster.protocol.records.snapshots import HistoryDeleted, packed
from cluster.protocol.records.standing import snapshot_of
from cluster.protocol.records.table import note, read

LISTED, NEWEST = 5, 41
OLD = [height for height in range(40) if height != LISTED]


def entry(number):
    return note(ChannelEntryRecord(number, bytes([number]) * 9_000), WALLET)


def deletion(*heights):
    return note(HistoryDeleted(1, packed(heights)))


def fill(store):
    store.append([entry(number) for number in range(40)])
    snapshot = snapshot_of(store.standing(), store.head, lambda body, _: body.at_ms == LISTED, at_ms=1)
    store.append([note(snapshot), entry(NEWEST)])


@pytest.fixture
def path(tmp_path):
    with Store.create(tmp_path / "records.sqlite3") as store:
        fill(store)
    return store.path


def checked(path):
    with Store.open(path) as store:
        store.rest.verify_next(store.height)
        return list(store.read())


def first_gap(path):
    gaps = Gaps()
    gaps.add(row.record for row in read_chain(path).rows)
    return gaps.first()


def test_a_deletion_changes_no_hash(path):
    with Store.open(path) as store:
        head = store.head
        assert store.append([deletion(*OLD)]) == head.after([deletion(*OLD)])
    records = checked(path)
    assert [height for height, record in enumerate(records) if read(record) == Deleted(0)] == OLD
    assert log_of("", b"", records).rows[NEWEST].hash == head.hash and first_gap(path) is None


def test_the_file_grows_only_by_what_stays(path):
    sizes = []
    for _ in range(6):
        with Store.open(path) as store:
            old = {*store.with_side(0, 100)} - {*store.snapshot.standing, store.height - 1}
            store.append([deletion(*sorted(old))])
            fill(store)
        sizes.append(path.stat().st_size)
    assert sizes[-1] - sizes[0] < 5 * (9_000 + 40 * 400)


def test_what_is_in_the_log_itself_stays(tmp_path):
    old = Record("channel-entry", WALLET, encode(ChannelEntryRecord(1, b"old")))
    with Store.create(tmp_path / "records.sqlite3") as store:
        store.append([old])
        assert store.with_side(0, 1) == []
        fill(store)
        store.append([deletion(0, 1)])
    assert read(checked(store.path)[0]).payload == b"old"


@pytest.mark.parametrize(
    "script",
    [
        "DELETE FROM side WHERE height = 41",
        "DELETE FROM side WHERE height = 5",
        "DELETE FROM side WHERE height = 7",
        "DELETE FROM side WHERE height = 7; INSERT INTO deleted VALUES (7, 42)",
        "DELETE FROM side WHERE height = 7; INSERT INTO deleted VALUES (7, 40)",
        "UPDATE side SET body = (SELECT body FROM side WHERE height = 39) WHERE height = 41",
        "UPDATE side SET body = 'text' WHERE height = 7",
        "INSERT INTO side VALUES (0, x'00')",
        "DROP TABLE side; DROP TABLE deleted; PRAGMA user_version = 1",
    ],
)
def test_any_other_gap_is_a_loss_of_records(path, script):
    with Store.open(path) as store:
        store.append([deletion(0, 1)])
    with closing(sqlite3.connect(path)) as db:
        db.executescript(script)
    with pytest.raises(StateError) as refused:
        checked(path)
    assert refused.value.code == "database-damaged" and first_gap(path) is not None


@pytest.mark.parametrize("height", [LISTED, NEWEST])
def test_a_rollback_does_not_pass_for_a_deletion(path, height, monkeypatch):
    with Store.open(path) as store:
        with pytest.raises(ValueError, match="only archived"):
            store.append([deletion(height)])
        monkeypatch.setattr(side_table, "check_new", lambda *_: None)
        store.append([deletion(height)])
    with pytest.raises(StateError):
        Store.open(path)
    assert first_gap(path) == height
    # Without the rule, the machine starts and has forgotten a promise.
    completed = side_table.completed
    monkeypatch.setattr(side_table, "completed", lambda db, at, record, _: completed(db, at, record, False))
    assert read(checked(path)[height]) == Deleted(0)


@pytest.mark.parametrize("in_one_commit", [True, False])
def test_a_crash_while_deleting_loses_nothing(path, monkeypatch, in_one_commit):
    before, delete = checked(path), side_table.write

    def crash(db, records, first):
        if not in_one_commit:
            db.execute("ROLLBACK")
        delete(db, records, first)
        raise OSError("power cut")

    monkeypatch.setattr(side_table, "write", crash)
    with Store.open(path) as store, pytest.raises(StorageFault):
        store.append([deletion(*OLD)])
    assert checked(path) == before if in_one_commit else first_gap(path) == 0


def test_side_data_takes_no_commit_of_its_own(path):
    with Store.open(path) as store:
        store._connection.set_trace_callback((statements := []).append)
        store.append([entry(1), entry(2)])
    assert statements.count("COMMIT") == 1 and statements[-1] == "COMMIT"


def test_the_state_store_deletes_too_and_cannot_hide_that_behind_an_older_head(path, tmp_path, monkeypatch):
    (folder := tmp_path / "store").mkdir()
    failures, batches_with = [StoreUnavailable("once")], writing.batches_with

    def flaky(*args):
        if failures:
            raise failures.pop()
        return batches_with(*args)

    def opens():
        return DirectoryStore(folder, "store")

    monkeypatch.setattr(writing, "batches_with", flaky)
    with Store.open(path) as store, closing(opens()) as remote:
        write(remote, list(store.read()))
        before, marks = copied(remote), MarkFile(tmp_path, SEALER.owner_tag)
        with closing(
            Mirror(opens, "", WRITER, store.head, marks, patience=RetryDelays(0.01, 0.05))
        ) as mirror:
            mirror.begin(store, 5.0)
            store.append([deletion(*OLD[:20]), deletion(*OLD[20:]), entry(44)])
            eventually(lambda: mirror.attend(store) or mirror.copied == store.height)
        sizes = [sum(len(it.value) for it in objects.values()) for objects in (before, copied(remote))]
        assert sizes[1] < sizes[0] / 4
        with Store.create(tmp_path / "restored") as restored:
            reading.read_chain(remote, SEALER, lambda batch: restored.append(batch.records))
        assert checked(restored.path) == list(store.read())

        put_back(remote, before, *(before.keys() - {SEALER.name(batch_role(1))}))
        with pytest.raises(StoreFault):
            reading.read_chain(remote, SEALER, lambda batch: None)
        monkeypatch.setattr(Gaps, "first", lambda self: None)
        assert reading.read_chain(remote, SEALER, lambda batch: None).head.height == NEWEST + 1


@pytest.mark.parametrize("kind", KINDS)
def test_a_check_fails_a_store_that_could_not_be_restored(path, tmp_path, kind):
    with Store.open(path) as store, made_store(kind, tmp_path) as remote:
        store.append([deletion(*OLD)])
        records = list(store.read())
        finding = check_against_mark(remote, SEALER, write(remote, records[:-1])).finding
        assert finding and finding.code is Code.DAMAGED
        assert check_against_mark(remote, SEALER, write(remote, records)).finding is None


@pytest.mark.parametrize("kind", KINDS)
def test_a_deletion_while_the_store_is_read_is_no_damage(path, tmp_path, kind):
    def delete(batch):
        if not batch.index:
            position = reading.look(remote, SEALER, store.head)[1]
            later = [*map(entry, range(9)), deletion(*OLD)]
            remote.put_objects(WRITER.deleting(remote, position, later, 1).items)

    with Store.open(path) as store, made_store(kind, tmp_path) as remote:
        write(remote, list(store.read()))
        assert reading.read_chain(remote, SEALER, delete, is_live=True).position.end == store.head


def test_a_damaged_archive_is_not_swept_since_reading_it_ends_the_process(path):
    with closing(sqlite3.connect(path)) as db:
        db.executescript("UPDATE side SET body = x'00' WHERE height = 0")
    with Store.open(path) as store:
        assert verify_rest(store, (faults := []).append) and faults
        assert not HistorySweep(store, None, 1, None).step(SimpleNamespace(begins_whole=bool), 10**6)


def test_a_deletion_gives_a_full_member_room_unless_other_files_have_none(tmp_path, monkeypatch):
    usage = SimpleNamespace(total=2**40, free=3 * 2**20)
    monkeypatch.setattr("shutil.disk_usage", lambda path: usage)
    monkeypatch.setenv(RESERVE_VARIABLE, "4")
    with Store.create(tmp_path / "records.sqlite3") as store:
        store.append([entry(0)] * 700)
        fill(store)
        watch = DiskWatch(store, "mainnet")
        assert watch.look(1).is_full
        store.append([deletion(*range(700))])
        assert not watch.look(2).is_low
        usage.free = 2**20
        assert watch.look(3).is_full
