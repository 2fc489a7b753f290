"""A client's command reads a bounded part of a long record log, and an altered record is still found as soon."""

from __future__ import annotations

import os
import sqlite3
import time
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
from cluster.protocol.messages.changes.board import NEVER, SignedStatement, Statement, StatementKind
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.board import StatementKept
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


def statement(kind, days):
    """Return the record of a statement that was stored now, and lasts this long."""
    now_ms, key = int(time.time() * 1000), os.urandom(32)
    until_ms = NEVER if days is None else now_ms + days * 86_400_000
    signed = Statement(key, key, key, kind, key, b"", now_ms, until_ms, (), key[:16])
    return note(StatementKept(now_ms, SignedStatement(encode(signed), bytes(64)), 0, False))


def board_after_snapshot(datadir, *records):
    with opened(datadir, "client") as client:
        client.append(records)
        device_snapshots.write_snapshot(client.store, device_snapshots.NEEDED["client"])
        return list(device_snapshots.statements(client.store))


def test_withdrawals_cost_nothing_to_a_command_that_does_not_need_the_board(datadir):
    withdrawals = [statement(StatementKind.WITHDRAWAL, 8) for _ in range(200)]
    assert board_after_snapshot(datadir, *withdrawals) == withdrawals
    assert len(command(datadir)[0]) < 10


def test_the_board_has_each_statement_until_it_expires_through_any_number_of_snapshots(datadir, monkeypatch):
    first, later = (statement(StatementKind.REVOCATION, None) for _ in range(2))
    short, long, longest = (statement(StatementKind.WITHDRAWAL, days) for days in (1, 8, 90))
    stored, now_s = [first, short, longest, long, later], time.time()
    assert board_after_snapshot(datadir, *stored[:2], note(RECORD), *stored[2:]) == stored
    for days, expired in ((0, None), (2, short), (3, None), (9, long), (91, longest)):
        monkeypatch.setattr(time, "time", lambda days=days: now_s + days * 86_400)
        stored = [record for record in stored if record != expired]
        assert board_after_snapshot(datadir) == stored
