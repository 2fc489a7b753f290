"""A record log is read whole without its lock, and no altered record is ever yielded."""

from __future__ import annotations

import os
import shutil
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest

from cluster.errors import StateError
from cluster.io.storage.scanning import LogScan
from cluster.io.storage.store import Store
from cluster.protocol.records.log import NO_WALLET, Record, record_hash, side_hash


def record(number):
    """Return records of many sizes, of which some overflow a page and some have side data."""
    body = number.to_bytes(4, "big") * (number * 37 % 200 if number % 9 else 2_500)
    return (
        Record("k", NO_WALLET, side_hash(body), body)
        if body and number % 7 == 3
        else Record("k", NO_WALLET, body)
    )


def grow(store, count):
    store.append([record(number) for number in range(store.height, store.height + count)])


def bodies(count):
    return [record(number).body for number in range(count)]


def scanned(path):
    return [it.body for _, it in LogScan(path).records()]


def files_in(folder):
    return {file.name: (file.read_bytes(), file.stat().st_mtime_ns) for file in folder.iterdir()}


@pytest.fixture
def path(tmp_path):
    (tmp_path / "node").mkdir(mode=0o700)
    return tmp_path / "node" / "records.sqlite3"


@pytest.fixture
def no_whole_copy(monkeypatch):
    monkeypatch.delattr(LogScan, "_read_whole_copy")


@pytest.mark.usefixtures("no_whole_copy")
@pytest.mark.parametrize("before", [0, 1_200])
def test_an_open_log_is_read_to_its_end_after_every_commit(path, before):
    with Store.create(path) as store:
        grow(store, before)
        for _ in range(30):
            grow(store, 4)
            assert scanned(path) == bodies(store.height)


@pytest.mark.usefixtures("no_whole_copy")
def test_commits_and_checkpoints_during_a_scan_do_not_disturb_it(path):
    with Store.create(path) as store:
        grow(store, 600)
        seen = []
        for number, it in LogScan(path).records():
            seen.append(it.body)
            if number < 600:
                grow(store, 3)
        assert len(seen) >= 600
        assert seen == bodies(len(seen))


@pytest.mark.parametrize("is_running", [False, True])
def test_a_copy_is_read_without_a_change(path, tmp_path, is_running):
    with Store.create(path) as store:
        grow(store, 200)
        grow(store, 5)
        if not is_running:
            store.close()
        copy = shutil.copytree(path.parent, tmp_path / "copy")
    before = files_in(copy)
    assert (f"{path.name}-wal" in before) == is_running
    assert scanned(copy / path.name) == bodies(205)
    assert files_in(copy) == before


def test_a_checkpoint_that_a_crash_has_cut_short_is_completed_in_a_copy(path, tmp_path):
    with Store.create(path) as store:
        for _ in range(3):
            grow(store, 200)  # each commit is long enough for a checkpoint, and stays in the write-ahead log
        copy = shutil.copytree(path.parent, tmp_path / "copy") / path.name
    with copy.open("r+b") as file:
        file.truncate(copy.stat().st_size - 8 * 4_096)
    assert scanned(copy) == bodies(600)


def test_a_copy_that_a_commit_has_torn_is_no_fault(path, monkeypatch):
    copy_file, torn = shutil.copyfile, []

    def copy_during_checkpoint(source, target):
        copy_file(source, target)
        if not torn:
            torn.append(target)
            target.write_bytes(b"torn" * 2_000)
            grow(store, 1)

    monkeypatch.setattr(LogScan, "_try_in_place", lambda scan: iter(()))
    monkeypatch.setattr(shutil, "copyfile", copy_during_checkpoint)
    with Store.create(path) as store:
        grow(store, 200)
        grow(store, 1)
        assert scanned(path) == bodies(202)
    assert torn


def alter(path, height, *, with_hash):
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        connection.execute("DROP TRIGGER record_is_never_changed")
        [(prev, old)] = connection.execute("SELECT prev, hash FROM record WHERE height = ?", (height,))
        new = record_hash(prev, height, Record("k", NO_WALLET, b"forged")) if with_hash else old
        connection.execute("UPDATE record SET body = ?, hash = ? WHERE height = ?", (b"forged", new, height))


@pytest.mark.parametrize("with_hash", [False, True])
@pytest.mark.parametrize("height", [0, 10, 19])
def test_an_altered_record_ends_the_scan_and_is_not_yielded(path, height, with_hash):
    with Store.create(path) as store:
        grow(store, 20)
    alter(path, height, with_hash=with_hash)
    seen = []
    with pytest.raises(StateError) as fault:
        seen.extend(it.body for _, it in LogScan(path).records())
    assert fault.value.code == "database-altered"
    assert seen == bodies(len(seen))
    assert height - 1 <= len(seen) <= height


def test_a_copy_without_its_write_ahead_log_is_reported(path, tmp_path):
    with Store.create(path) as store:
        grow(store, 5)
        copy = shutil.copytree(path.parent, tmp_path / "copy", ignore=shutil.ignore_patterns("*-wal"))
    with pytest.raises(StateError) as fault:
        scanned(copy / path.name)
    assert fault.value.code == "database-rolled-back"


@pytest.mark.parametrize(
    ("content", "code"),
    [(None, "database-missing"), (b"", "not-a-database"), (b"x" * 9_000, "database-damaged")],
)
def test_a_file_that_is_no_log_is_reported(path, content, code):
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(StateError) as fault:
        scanned(path)
    assert fault.value.code == code


ENDED = """
import os, shutil, signal, sys
from pathlib import Path
from cluster.io.storage.scanning import LogScan

def copy_and_end(source, target, copy=shutil.copyfile):
    copy(source, target)
    os.kill(os.getpid(), signal.SIGTERM)

if sys.argv[2] == "copying":
    shutil.copyfile = copy_and_end
for _ in LogScan(Path(sys.argv[1])).records():
    os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.parametrize(("when", "ended_by"), [("copying", signal.SIGTERM), ("reading", signal.SIGKILL)])
def test_a_scan_that_is_ended_leaves_no_copy(path, tmp_path, when, ended_by):
    temporary = tmp_path / "temporary"
    temporary.mkdir()
    with Store.create(path) as store:
        grow(store, 20)
        environment = os.environ | {"TMPDIR": str(temporary)}
        ended = subprocess.run([sys.executable, "-c", ENDED, path, when], env=environment, check=False)
    assert (ended.returncode, list(temporary.iterdir())) == (-ended_by, [])
