"""An idle process indexes its records in whole batches, and all of them before a snapshot."""

from contextlib import closing
from unittest.mock import Mock

from cluster.io.storage.archive import AT_ONCE, Archive
from cluster.io.storage.store import Store
from cluster.process.idle import index_or_snapshot
from cluster.protocol.records.signer.clocks import ClockRecord
from cluster.protocol.records.snapshots import EVERY
from cluster.protocol.records.table import note


def test_a_few_records_cause_no_commit_and_delay_no_snapshot(tmp_path):
    record, machine, driver = note(ClockRecord(1, 1)), Mock(), Mock()
    with Store.create(tmp_path / "node.db") as store, closing(Archive(store)) as archive:
        store.append([record] * (AT_ONCE - 1))
        assert not index_or_snapshot(archive, machine, driver)
        store.append([record] * (EVERY - AT_ONCE))
        while index_or_snapshot(archive, machine, driver):
            driver.do.assert_not_called()
        store.append([record])
        assert index_or_snapshot(archive, machine, driver) and index_or_snapshot(archive, machine, driver)
        driver.do.assert_called_once_with(machine.snapshot)
