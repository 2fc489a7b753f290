"""The parts of the wallet service that need no cluster."""

from __future__ import annotations

import re
import sqlite3
import subprocess
import sys
import threading
import time
from contextlib import closing
from pathlib import Path

import pytest

from assent._client.retrying import Retry, ServiceTrouble
from assent.service.event_logging import EventLog
from assent.service.events import StatusChanged
from chain.headers import Headers
from cluster.errors import ChainError
from cluster.io.storage.files import create_private
from cluster.io.walletdb.sqlite_file import SqliteFile
from taproot import Network

ROOT = Path(__file__).parents[2]


def test_the_delay_doubles_up_to_its_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    clock, retry, tried_at = [0], Retry(longest_s=8), []
    monkeypatch.setattr(time, "monotonic", lambda: clock[0])
    for clock[0] in range(32):
        if retry.is_due:
            tried_at.append(clock[0])
            retry.postpone()
    assert tried_at == [0, 1, 3, 7, 15, 23, 31]


def test_a_step_reports_each_kind_of_failure_once_and_no_text_of_a_bug() -> None:
    retry, reported = Retry(longest_s=8), []
    for error in (ChainError("peer 1", code="down"), ChainError("peer 2", code="down"), ValueError("secret")):
        retry.report(reported.append, ServiceTrouble.of("chain", error))
    assert [trouble.code for trouble in reported] == ["down", "bug"]
    assert "secret" not in reported[1].describe()


def test_a_bug_is_reported_with_the_line_that_raised_it() -> None:
    with pytest.raises(ValueError) as raised:
        int("secret")
    reason = ServiceTrouble.of("chain", raised.value).reason
    assert reason == f"unexpected ValueError at {__name__}:{raised.tb.tb_lineno}; please report it"


def test_a_recurring_event_is_logged_once(capsys: pytest.CaptureFixture[str]) -> None:
    log = EventLog()
    for payment in ("a", "b", "a", "a"):
        log(StatusChanged(payment, "signed"))
    assert len(capsys.readouterr().err.splitlines()) == 2


def test_one_thread_does_not_release_the_database_locks_of_another(tmp_path: Path) -> None:
    file = tmp_path / "headers.sqlite3"
    database = SqliteFile(file)
    database.lay_out("CREATE TABLE header (height)")
    create_private(file)
    other = "import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); db.execute('SELECT * FROM header'); db.close()"
    subprocess.run([sys.executable, "-c", other, file], check=True)
    assert file.with_name("headers.sqlite3-wal").exists(), "the other process took itself for the last user"
    database.close()


def test_the_log_remembers_a_bounded_number_of_events_and_keeps_the_recurring_ones(capsys) -> None:
    log, recurring = EventLog(), ServiceTrouble("chain", "backend-unreachable", "down")
    for number in range(3_000):
        log(StatusChanged(str(number), "signed"))
        log(recurring)
    lines = capsys.readouterr().err.splitlines()
    assert (len(lines), len(log._logged_at)) == (3_001, 1_024)
    assert "payment='0' status='signed'" in lines[0]
    assert "code='backend-unreachable'" in lines[1]


def test_new_headers_wait_for_another_wallet_that_is_creating_their_file(tmp_path: Path) -> None:
    other = sqlite3.connect(tmp_path / "headers", isolation_level=None, check_same_thread=False)
    other.execute("BEGIN IMMEDIATE")
    threading.Timer(0.1, other.close).start()
    with closing(Headers(tmp_path / "headers", Network.REGTEST)) as headers:
        assert headers.tip.height == 0


def test_no_thread_of_the_service_is_the_first_to_import_a_package_of_btclib() -> None:
    """Two threads that do so can take Python's import locks in opposite orders."""
    sources = (
        file.read_text() for package in ("taproot", "chain") for file in (ROOT / package).rglob("*.py")
    )
    late = {
        name for text in sources for name in re.findall(r"^ +from (btclib\S*) import", text, re.MULTILINE)
    }
    script = """
import sys
from assent.service import commands
commands._serve = lambda options: None
assert commands.run(["serve-wallets", "--seed-fd", "0"]) == 0
before = set(sys.modules)
for name in sys.argv[1:]:
    __import__(name)
print([name for name in sys.modules.keys() - before if "btclib" in name and hasattr(sys.modules[name], "__path__")])
"""
    assert "btclib_wallet.psbt" in late
    assert subprocess.check_output([sys.executable, "-c", script, *late], text=True) == "[]\n"
