"""A client's command reads a bounded part of a long record log, and an altered record is still found as soon."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from unittest import mock

import pytest
from worlds.codes import has_code

from assent.cli.commands import run
from cluster.errors import StateError
from cluster.io.storage import verifying
from cluster.io.storage.datadir import DataDir
from cluster.process import device_snapshots, party
from cluster.process.party import opened
from cluster.protocol.records.journal import ClosedRecord
from cluster.protocol.records.table import note

EVERY, LATER_EVERY, CYCLES = 80, 4, 10
RECORD = ClosedRecord(1, bytes(32), "request-withdrawn")


@pytest.fixture
def datadir(tmp_path, monkeypatch):
    monkeypatch.setattr(device_snapshots, "EVERY", EVERY)
    monkeypatch.setattr(party, "EVERY", EVERY)
    monkeypatch.setattr(device_snapshots, "LATER_EVERY", LATER_EVERY)
    (tmp_path / "pass").write_text("correct horse\n")
    (tmp_path / "pass").chmod(0o600)
    words = ["init", "--role", "client", "--name", "laptop", "--datadir", str(tmp_path / "laptop")]
    assert run([*words, "--kdf-memory", "19", "--passphrase-file", str(tmp_path / "pass")]) == 0
    return DataDir(tmp_path / "laptop", "regtest")


def command(datadir, records=1):
    """Open the log and append records, as a command does. Return the heights that were verified, and the log's."""
    spy = mock.patch.object(verifying, "row_hash_matches", side_effect=verifying.row_hash_matches)
    with spy as verified, opened(datadir, "client") as client:
        client.append([note(RECORD)] * records)
    return [call.args[0][0] for call in verified.call_args_list], client.left.height


def alter(datadir, height):
    with closing(sqlite3.connect(datadir.database, isolation_level=None)) as db:
        [trigger] = db.execute(
            "SELECT sql FROM sqlite_master WHERE name = 'record_is_never_changed'"
        ).fetchone()
        db.execute("DROP TRIGGER record_is_never_changed")
        db.execute("UPDATE record SET body = x'00' WHERE height = ?", (height,))
        db.execute(trigger)


@pytest.mark.parametrize("records", [1, 3, 7])
def test_every_record_is_verified_in_each_cycle_but_no_command_verifies_many(datadir, records):
    _, height = command(datadir, CYCLES * EVERY)
    verified_at = dict.fromkeys(range(height), height)
    while height < (CYCLES + 3) * EVERY:
        verified, now = command(datadir, records)
        verified_at |= dict.fromkeys([*verified, *range(height, now)], now)
        height = now
        assert len(verified) < height // 6
        assert height - min(verified_at.values()) <= EVERY + LATER_EVERY + records


@pytest.mark.parametrize("height", [0, 300, CYCLES * EVERY - 1])
def test_an_altered_old_record_stops_the_commands_within_a_cycle(datadir, height):
    command(datadir, CYCLES * EVERY)
    alter(datadir, height)
    with pytest.raises(StateError, match=f"record {height} ", check=has_code("database-altered")):
        [command(datadir, LATER_EVERY) for _ in range(EVERY // LATER_EVERY + 1)]
    with pytest.raises(StateError, check=has_code("database-altered")):
        command(datadir)


def test_a_short_log_is_verified_whole_by_every_command(datadir):
    _, height = command(datadir, EVERY - 10)
    assert set(command(datadir)[0]) == set(range(height))


def test_a_search_of_the_log_verifies_its_newest_records_first(datadir):
    _, height = command(datadir, CYCLES * EVERY)
    alter(datadir, height - EVERY)
    with opened(datadir, "client") as client, pytest.raises(StateError, check=has_code("database-altered")):
        next(client.records)
