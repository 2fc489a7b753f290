"""`assent node log` as text, JSON and CSV, with its bad input, and on long logs."""

from __future__ import annotations

import csv
import io
import json
import re
import shutil
import sqlite3
import subprocess
import sys
import tracemalloc
from contextlib import closing
from datetime import date

import pytest
from worlds.call_counts import at_most_calls
from worlds.message_proofs import request_proof
from worlds.node_logs import repeat_last_request, stored
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment

from assent._device.node_log import listing
from assent._device.node_log.selection import Selection
from assent.cli.commands import run
from assent.cli.node_log.days import day_of
from cluster.io.storage.store import Store
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.requests.notes import write_note
from policy.judging.registry import TAGS

NOTE = '=cmd|"/c calc"!A0\x1b[2J\n2027-01-15 08:00:00 UTC\u202e'
STRICTER = FRIENDS.replace("5_000sat", "4_000sat") + "# since the audit\n"


@pytest.fixture(scope="module")
def world():
    """Two payments, on Friday 2027-01-15 and on the Tuesday after, with a new policy in between."""
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    world.request(wallet, payment(wallet, script=STRANGER), write_note(NOTE, ""), names={0: "@SUM(A1)"})
    world.run(ms=3_000)
    world.advance(4 * 86_400_000)
    world.adopt("node0", STRICTER)
    world.run(ms=30_000)
    view = world.request(wallet, payment(wallet, script=STRANGER, label="tuesday"), "tuesday")
    assert world.run(lambda: view.final is not None)
    world.run(ms=1_000)
    return world


@pytest.fixture
def datadir(world, tmp_path):
    return stored(world, tmp_path)


@pytest.fixture
def log(datadir, capsys):
    def log(*words, exits=0):
        assert run(["node", "log", "--datadir", str(datadir.root), *words]) == exits
        return capsys.readouterr()

    return log


def kinds(shown):
    return [entry["kind"] for entry in json.loads(shown.out)["entries"]]


def test_a_period_has_whole_days_in_utc(log):
    assert kinds(log("--json", "--day", "2027-01-19")) == ["policy", "payment"]
    assert kinds(log("--json", "--until", "2027-01-18")) == ["members", "policy", "wallet", "payment"]
    assert kinds(log("--json", "--from", "2027-01-16", "--to", "2027-01-18", "--wallet", "vault")) == []


@pytest.mark.parametrize(
    ("typed", "day"), [("Tuesday", 19), ("wed", 20), ("thursday", 14), ("today", 20), ("yesterday", 19)]
)
def test_a_weekday_is_the_last_one(typed, day):
    assert day_of(typed, "--day", date(2027, 1, 20)) == date(2027, 1, day)


def test_a_note_stays_text_in_the_terminal_and_is_marked_unverified(log):
    lines = log("--day", "2027-01-15").out.splitlines()
    assert all(line.isprintable() for line in lines)
    assert "    the requester calls it “@SUM(A1)” (unverified)" in lines
    assert "  note (unverified):" in lines
    assert not any(word in line for line in lines[:-1] for word in ("paid", "mined"))


@pytest.mark.parametrize("place", ["note", "name", "origin", "proof"])
def test_a_requesters_text_starts_no_row_and_keeps_its_amounts(tmp_path, capsys, monkeypatch, place):
    world, forged = PolicedWorld(FRIENDS), "5_000sat”" + "一" * 30 + " forged"
    wallet, texts = world.make_wallet(), dict.fromkeys(("note", "name", "origin"), "") | {place: forged}
    if place == "proof":
        view = request_proof(world, wallet, "I owe 5_000sat" + " " * 80 + "forged")
    else:
        note = write_note(texts["note"], texts["origin"])
        view = world.request(wallet, payment(wallet, script=STRANGER), note, names={0: texts["name"]})
    world.run(ms=3_000)
    at_node = "--datadir", str(stored(world, tmp_path).path)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    for words in (("node", "log"), ("explain", view.subject.request_id.hex())):
        assert run([*words, *at_node]) == 0
        out = capsys.readouterr().out
        rows = [row for row in out.splitlines() if "一" in row or "forged" in row or "5_000sat" in row]
        assert rows
        assert all(" | “" in row[:10] and len(row) + row.count("一") <= 80 for row in rows)
        assert "5_000sat" in out


def test_a_note_stays_text_in_the_csv(log):
    rows = list(csv.DictReader(io.StringIO(log("--csv").out.removeprefix("\ufeff"), newline="")))
    starts = [
        part.lstrip(' "') for row in rows for cell in row.values() for part in re.split("[;\t\r\n]", cell)
    ]
    assert all(part.isprintable() and not part.startswith(("=", "+", "-", "@")) for part in starts)
    first, second = (row for row in rows if row["kind"] == "payment")
    assert (first["unverified_name"], first["unverified_note"][:5]) == ("'@SUM(A1)", "'=cmd")
    assert (second["sats"], second["fee"], second["policy_version"]) == ("40000", "500", "2")


def test_the_csv_of_a_period_has_only_its_days(log):
    text = log("--since", "2027-01-16", "--until", "2027-12-31", "--csv").out.removeprefix("\ufeff")
    rows = csv.DictReader(io.StringIO(text, newline=""))
    assert [row["unverified_note"] for row in rows if row["kind"] == "payment"] == ["tuesday"]


def test_the_listing_says_which_days_it_took(log):
    assert log("--day", "2027-01-16").out.startswith("0 entries of 2027-01-16 (UTC) from")
    assert log("--since", "2028-01-01", "--until", "2028-02-01").out.startswith(
        "0 entries since 2028-01-01 until 2028-02-01 (UTC) from"
    )


@pytest.mark.parametrize("below", ["", "regtest"])
def test_the_files_that_an_auditor_collects_are_enough(log, datadir, tmp_path, capsys, below):
    whole, folder = json.loads(log("--json").out), tmp_path / "office"
    (folder / below).mkdir(parents=True)
    for file in (*datadir.path.glob("records.sqlite3*"), datadir.path / "public.json"):
        shutil.copy(file, folder / below)
    files = sorted(folder.rglob("*"))
    assert run(["node", "log", "--json", "--datadir", str(folder)]) == 0
    assert json.loads(capsys.readouterr().out) == whole
    assert run(["explain", whole["entries"][-1]["txid"], "--datadir", str(folder)]) == 0
    assert "note “tuesday”" in capsys.readouterr().out
    assert run(["explain", "28dfb3225002", "--datadir", str(folder)]) == 3
    advice = capsys.readouterr().err
    assert "give the txid" in advice
    assert "assent run" not in advice
    assert sorted(folder.rglob("*")) == files


@pytest.fixture
def refusal(tmp_path, capsys):
    """Return what `explain` prints for a payment that a policy refused, which was replaced afterwards."""

    def refusal(policy, *words):
        world = PolicedWorld(policy)
        wallet = world.make_wallet()
        view = world.request(wallet, payment(wallet, script=STRANGER))
        world.run(ms=3_000)
        world.adopt("node0", policy.replace("1_000sat", "900sat").replace("5_000sat", "4_000sat"))
        world.run(ms=1_000)
        at_node = "--datadir", str(stored(world, tmp_path).path)
        assert run(["explain", view.subject.request_id.hex(), *at_node, *words]) == 0
        return capsys.readouterr().out

    return refusal


LIMITED = FRIENDS.replace("sent: unlimited", "sent: 1_000sat").replace(
    "velocity: unlimited", "velocity: [{window: 24h, sum: 30_000sat}, {window: 7d, count: 50}]"
)


def test_a_past_refusal_is_explained_with_the_limits_of_its_time(refusal):
    out = refusal(LIMITED)
    assert "within the limit per spend" in out
    assert "limits.amount.sent was 1_000sat (line 8 of friends)" in out
    assert "limit on the sum was 30_000sat per" in out
    assert "900sat" not in out
    assert "at least one of these" not in out
    assert "count" not in out.partition("why it was refused")[2]


def test_a_past_refusal_lists_several_limits_as_candidates(refusal):
    lines = refusal(LIMITED.replace("count: 50", "sum: 90_000_000sat")).splitlines()
    [at] = (i for i, line in enumerate(lines) if "at least one of these" in line)
    assert "30_000sat" in lines[at + 1]
    assert "90_000_000sat" in lines[at + 2]
    assert any("a node signs only its part" in line for line in lines)


def test_a_past_refusal_by_a_tier_names_the_condition_and_its_line(refusal):
    out = refusal(FRIENDS.replace("pays_only: [friends, own]", "sent_up_to: 1_000sat"))
    assert "policy-tier-sent: A tier's condition `sent_up_to` was not met" in out
    assert "others receive no more than the value that the tier sets." in out
    assert "the tier `friends` set `sent_up_to` (line 12 of friends)" in out


def test_a_past_refusal_without_a_limit_names_the_rule_and_the_policy_to_read(refusal):
    shown = json.loads(refusal(FRIENDS.replace("then: approve", "then: refuse"), "--json"))
    [code] = shown["codes"]
    [meaning] = (tag.checks for tag in TAGS if tag.name == code)
    assert f"  {code}: {meaning}" in shown["lines"]
    assert "`assent node log --policy 1`" in shown["lines"][-1]


def test_explain_says_that_an_id_is_too_short(datadir, capsys):
    assert run(["explain", "7fd7e9", "--datadir", str(datadir.path)]) == 3
    assert "at least 8 digits" in capsys.readouterr().err


def test_a_past_policy_is_printed_whole(log):
    assert log("--policy", "1").out.partition("\n")[2] == FRIENDS
    digest = json.loads(log("--json").out)["entries"][-1]["policy"]["digest"]
    assert json.loads(log("--policy", digest[:8], "--json").out)["text"] == STRICTER


@pytest.mark.parametrize(
    ("words", "exits", "code"),
    [
        ("--since 2027-02-30", 2, "invalid-period"),
        ("--day someday", 2, "invalid-period"),
        ("--since 2027-01-02 --until 2027-01-01", 2, "invalid-period"),
        ("--day today --until today", 2, "invalid-period"),
        ("--csv", 2, "usage"),
        ("--policy 1 --day today", 2, "usage"),
        ("--policy old", 2, "invalid-id"),
        ("--policy 3", 2, "unknown-id"),
        ("--wallet other", 3, "unknown-wallet"),
        ("--datadir /nonexistent", 3, "no-datadir"),
    ],
)
def test_bad_input_gets_one_line(log, words, exits, code):
    shown = log("--json", *words.split(), exits=exits)
    assert json.loads(shown.out)["error"]["code"] == code
    assert len(shown.err.splitlines()) == 1


def test_an_altered_payment_is_reported_and_not_listed(log, datadir, capsys):
    tuesday = json.loads(log("--json").out)["entries"][-1]
    with closing(sqlite3.connect(datadir.database, isolation_level=None)) as connection:
        connection.execute("DROP TRIGGER record_is_never_changed")
        [(body,)] = connection.execute("SELECT body FROM record WHERE height = ?", (tuesday["record"],))
        forged = body.replace(b"tuesday", b"someday"), tuesday["record"]
        connection.execute("UPDATE record SET body = ? WHERE height = ?", forged)
    shown = log("--json", exits=3)
    assert json.loads(shown.out)["error"]["code"] == "database-altered"
    assert kinds(shown) == ["members", "policy", "wallet", "payment", "policy"]
    assert f"record {tuesday['record']} " in shown.err
    assert "INCOMPLETE" in log(exits=3).out


@pytest.mark.parametrize("kind", ["request", "of-a-later-release"])
def test_a_record_that_cannot_be_read_is_reported(log, datadir, kind):
    with Store.open(datadir.database) as store:
        store.append([Record(kind, NO_WALLET, b"\x90")])
    assert json.loads(log("--json", exits=3).out)["error"]["code"] == "database-damaged"


def test_a_long_log_shows_progress_on_stderr(log, monkeypatch):
    monkeypatch.setattr(listing, "PROGRESS_EVERY", 10)
    shown = log("--json")
    assert shown.err.startswith(f"read 10 of {json.loads(shown.out)['records']} records\n")


def test_a_closed_pipe_ends_the_listing_quietly(datadir):
    repeat_last_request(datadir, 400)
    command = [sys.executable, "-m", "assent", "node", "log", "--datadir", datadir.root]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        process.stdout.readline()
        process.stdout.close()
        assert (process.stderr.read(), process.wait()) == (b"", 0)


def count_entries(datadir):
    with listing.read_log(datadir, Selection()) as whole:
        return sum(1 for _ in whole.entries)


@pytest.mark.parametrize("copied", [(), ("request", "judged")], ids=["signed", "never-ended"])
def test_ten_times_the_requests_take_no_more_memory_and_the_same_work_each(world, tmp_path, copied):
    peaks = []
    for count in (100, 100, 1_000):  # the first run fills the caches
        datadir = stored(world, tmp_path)
        repeat_last_request(datadir, count, copied)
        tracemalloc.start()
        try:
            assert count_entries(datadir) == count + 6
            peaks.append(tracemalloc.get_traced_memory()[1])
        finally:
            tracemalloc.stop()
    assert peaks[2] < peaks[1] + 50_000
    with at_most_calls(1_500 * count):
        count_entries(datadir)
