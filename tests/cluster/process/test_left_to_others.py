"""A waiting client command releases its data directory, and checks its records when it locks the directory again."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.codes import has_code

from assent.cli.commands import run
from cluster.errors import StateError, StorageFault
from cluster.io.storage import verifying
from cluster.io.storage.datadir import DataDir
from cluster.process import device_connection as device_line
from cluster.process import device_snapshots
from cluster.process import party as parties
from cluster.process.party import Party, opened
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.records.table import note, read


@pytest.fixture
def place(tmp_path: Path) -> DataDir:
    (tmp_path / "pass").write_text("correct horse\n")
    (tmp_path / "pass").chmod(0o600)
    for name in ("laptop", "other"):
        words = ["init", "--role", "client", "--name", "laptop", "--datadir", str(tmp_path / name)]
        assert run([*words, "--kdf-memory", "19", "--passphrase-file", str(tmp_path / "pass")]) == 0
    return DataDir(tmp_path / "laptop", "regtest")


def used(party: Party) -> list[int]:
    found = [read(record) for record in party.records]
    return [one.next_receive for one in found if isinstance(one, UsedRecord)]


def test_commands_write_in_turn_while_one_waits(place: DataDir) -> None:
    with opened(place, "client") as waiting:
        waiting.append_records(UsedRecord(1, 1, 0))
        waiting.leave()
        waiting.leave()
        with opened(place, "client") as other:
            other.append_records(UsedRecord(2, 2, 0))
        waiting.append_records(UsedRecord(3, 3, 0))
        with opened(place, "client") as other:
            assert used(other) == [1, 2, 3]
        assert used(waiting) == [1, 2, 3]  # it took the lock to read them
        assert waiting.left is None


def test_a_command_waits_for_another_and_says_so_when_that_stays(
    place: DataDir, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(parties, "DEVICE_LOCK_TIMEOUT_S", 0.2)
    with opened(place, "client") as waiting:
        with (
            pytest.raises(StateError, match="; wait", check=has_code("datadir-in-use")),
            opened(place, "client"),
        ):
            pass
        waiting.leave()
        with (
            opened(place, "client"),
            pytest.raises(StateError, match="; wait", check=has_code("datadir-in-use")),
        ):
            waiting.append_records(UsedRecord(1, 1, 0))


def test_nothing_is_written_over_the_records_of_another(place: DataDir) -> None:
    with opened(place, "client") as waiting:
        waiting.append_records(UsedRecord(1, 1, 0))
        waiting.leave()
        shutil.rmtree(place.path)
        shutil.move(place.root.with_name("other") / "regtest", place.path)
        with pytest.raises(StateError, check=lambda error: error.code == "database-replaced"):
            waiting.append_records(UsedRecord(2, 2, 0))
    with opened(place, "client") as other:
        assert used(other) == []


def alter(place, height, column="body", value=b"other"):
    with closing(sqlite3.connect(place.database, isolation_level=None)) as database:
        [trigger] = database.execute("SELECT sql FROM sqlite_master WHERE name LIKE '%changed'").fetchone()
        database.execute("DROP TRIGGER record_is_never_changed")
        database.execute("PRAGMA ignore_check_constraints = ON")
        database.execute(f"UPDATE record SET {column} = ? WHERE height = ?", (value, height))
        database.execute(trigger)


def test_to_write_again_a_command_verifies_only_what_others_added(place, monkeypatch):
    with opened(place, "client") as waiting:
        waiting.append_records(*(UsedRecord(number, number, 0) for number in range(1, 500)))
        waiting.leave()
        with opened(place, "client") as other:
            other.append_records(UsedRecord(500, 500, 0))
            added = other.store.height - 1
        looked_at, is_itself = [], verifying.row_hash_matches
        monkeypatch.setattr(
            verifying, "row_hash_matches", lambda row: looked_at.append(row[0]) or is_itself(row)
        )
        waiting.append_records(UsedRecord(501, 501, 0))
        assert looked_at == [added]
        assert used(waiting) == list(range(1, 502))


@pytest.mark.parametrize(
    "reading",
    [
        lambda party: list(party.records),
        lambda party: list(party.standing),
        lambda party: party.store.at(0),
        lambda party: list(party.store.backwards("used", bytes(32))),
    ],
)
def test_what_was_altered_while_a_command_waited_is_never_read(place, reading):
    with opened(place, "client") as waiting:
        waiting.append_records(UsedRecord(1, 1, 0), UsedRecord(2, 2, 0))
        first = waiting.store.height - 2
        waiting.leave()
        alter(place, first)
        waiting.enter()
        with pytest.raises(
            StateError, match=f"record {first} does not follow", check=has_code("database-altered")
        ):
            reading(waiting)
        with pytest.raises(StorageFault):
            reading(waiting)
        with pytest.raises(StorageFault):
            waiting.append_records(UsedRecord(3, 3, 0))


@pytest.mark.parametrize("damage", ["text", -1])
def test_a_hash_that_is_none_is_damage_like_any_other(place, monkeypatch, damage):
    monkeypatch.setattr(device_snapshots, "EVERY", 1)  # with a snapshot SQLite is not asked to check its file
    with opened(place, "client") as waiting:
        waiting.append_records(UsedRecord(1, 1, 0))
        waiting.leave()
        monkeypatch.undo()
        waiting.append_records(UsedRecord(2, 2, 0))
        assert waiting.store.snapshot.height
        alter(place, waiting.left.height - 1, "hash", damage)
        with pytest.raises(StateError, check=has_code("database-altered")):
            waiting.enter()


def test_nothing_is_written_after_an_altered_record_of_another_command(place):
    with opened(place, "client") as waiting:
        waiting.append_records(UsedRecord(1, 1, 0))
        waiting.leave()
        with opened(place, "client") as other:
            other.append_records(UsedRecord(2, 2, 0))
            added = other.store.height - 1
        alter(place, added)
        with pytest.raises(
            StateError, match=f"record {added} does not follow", check=has_code("database-altered")
        ):
            waiting.append_records(UsedRecord(3, 3, 0))


def test_a_command_that_writes_all_the_time_opens_its_records_once_a_second(
    place: DataDir, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = [100.0]
    slept: list[float] = []
    monkeypatch.setattr(device_line, "time", SimpleNamespace(monotonic=lambda: clock[0], sleep=slept.append))
    with opened(place, "client") as party:
        records = device_line._SharedLog(party)
        for number in range(1, 81):
            records.append([note(UsedRecord(number, number, 0))])
            if number == 25:
                with pytest.raises(StateError, check=has_code("datadir-in-use")):
                    place.lock(0.3)
            records.leave(device_line.LOCK_HOLD_S)
            if party.left is not None:
                with opened(place, "client") as other:
                    assert used(other)[-1] == number
            clock[0] += 0.0625
        assert used(party) == list(range(1, 81))
    # The lock was released four times, each after a second, and yielded the one time that another process
    # wanted it.
    assert slept == pytest.approx([0, device_line.LOCK_YIELD_S - 0.0625, 0, 0])


@pytest.mark.parametrize(("handovers", "ends_at_s"), [(0, 20), (1, 40), (3, None), (100, 120)])
def test_a_command_waits_longer_while_other_waiters_get_the_lock(place, monkeypatch, handovers, ends_at_s):
    """Another waiter takes the lock over every 15 s. With three of them, it is free after a minute."""
    clock = SimpleNamespace(now_s=0, holder=place.lock(), left=handovers)

    def sleep(_):
        clock.now_s += 1
        if clock.left and clock.now_s % 15 == 0:
            clock.left -= 1
            clock.sleep = lambda _: clock.holder.release()
            clock.holder = place.lock(20)
            clock.sleep = sleep
        elif ends_at_s is None and clock.now_s == 60:
            clock.holder.release()

    clock.sleep = sleep
    clock.monotonic = lambda: clock.now_s
    monkeypatch.setattr("cluster.io.storage.datadir.time", clock)
    if ends_at_s is None:
        place.lock(20).release()
    else:
        with pytest.raises(StateError, check=has_code("datadir-in-use")):
            place.lock(20)
    clock.holder.release()
    assert clock.now_s == (ends_at_s or 60)
