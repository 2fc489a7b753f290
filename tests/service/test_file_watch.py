# tier: quick
"""A sleeping thread of the wallet service is woken by every change that matters to it, and by no look."""

import math
import select
import sys
import time
from contextlib import closing

import pytest

from assent._client.datadir.file_watch import FileWatch, wake_log_watches
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.io.walletdb.sqlite_file import SqliteFile
from cluster.protocol.records.signer.clocks import BootRecord
from cluster.protocol.records.table import note

WALLET = bytes(32)

linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells")


@pytest.fixture
def datadir(tmp_path):
    datadir = DataDir(tmp_path / "client", "regtest")
    datadir.create()
    Store.create(datadir.database).close()
    return datadir


def was_woken(watch):
    is_ready = bool(select.select([watch.descriptor], [], [], 0)[0])
    watch.reset()
    return is_ready


@linux
def test_a_record_or_another_thread_wakes_but_opening_the_log_does_not(datadir):
    with closing(FileWatch.of_log(datadir)) as watch:
        with closing(Store.open(datadir.database)) as store:
            store.append([note(BootRecord(1, bytes(16)))])
        assert was_woken(watch)
        Store.open(datadir.database).close()
        assert not was_woken(watch)
        wake_log_watches(datadir)
        assert was_woken(watch)


@linux
@pytest.mark.parametrize(
    "watching", [FileWatch.of_databases, lambda at: FileWatch.of_log(at, at.coins_file(WALLET))]
)
def test_a_commit_wakes_once_it_can_be_read_and_only_if_it_changes_a_row(datadir, watching):
    with closing(SqliteFile(datadir.coins_file(WALLET))) as book:
        book.lay_out("CREATE TABLE numbers (number)")
        with closing(watching(datadir)) as watch:
            for query, changes in (("DELETE FROM numbers", False), ("INSERT INTO numbers VALUES (1)", True)):
                with book.writing():
                    book.rows(query)
                    assert not was_woken(watch)
                assert was_woken(watch) == changes


@linux
def test_a_missing_file_is_polled_and_a_replaced_one_is_followed(datadir, monkeypatch):
    config, new, pauses = datadir.config_file, datadir.path / "new", []
    monkeypatch.setattr(time, "sleep", pauses.append)
    with closing(FileWatch.of_log(datadir, config)) as watch:
        config.touch()
        watch.wait(30, math.inf)
        assert len(pauses) == 1
        for _ in range(2):
            new.touch()
            new.replace(config)
            assert was_woken(watch)
        config.write_text("edited")
        assert was_woken(watch) and not was_woken(watch)
