"""Facts that reach the wallet database first, and become records in the commit of the wallet's next ones.

They are the answers to signing requests, apps' requests to pay, swaps' providers, and swaps from elsewhere. A fact
that is *due* gets a commit of its own if no other comes before it is reported.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from enum import IntEnum
from sqlite3 import Connection

from msgspec import ValidationError, msgpack
from msgspec.structs import astuple

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import (
    Answers,
    AnswersRecord,
    AppRequestRecord,
    StoredAnswer,
    SwapProviderRecord,
    SwapTakenRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.requests.service.payment_results import NodeVerdict

__all__ = [
    "Fact",
    "has_due_facts",
    "index_fact",
    "lay_out_facts",
    "note_answers",
    "note_fact",
    "records_of_facts",
    "recorded_provider",
    "verdicts_column",
    "verdicts_in",
]

_TABLES = """
BEGIN IMMEDIATE;
CREATE TABLE IF NOT EXISTS swap_provider (script BLOB PRIMARY KEY, url TEXT, id TEXT) STRICT;
CREATE TABLE IF NOT EXISTS unrestored_swap (script BLOB PRIMARY KEY, terms BLOB) STRICT;
CREATE TABLE IF NOT EXISTS unrecorded_fact (kind INTEGER, ref ANY, seen_ms INTEGER, is_due INTEGER,
    PRIMARY KEY (kind, ref)) STRICT, WITHOUT ROWID;
INSERT OR IGNORE INTO unrecorded_fact
    SELECT 0, txid, 0, 1 FROM payment_attempt WHERE verdicts IS NOT NULL UNION ALL
    SELECT 0, payment, 0, 1 FROM channel_payment WHERE verdicts IS NOT NULL UNION ALL
    SELECT 1, key, at_ms, 1 FROM app_request UNION ALL
    SELECT 2, script, 0, 1 FROM swap WHERE provider <> '' UNION ALL
    SELECT 3, script, 0, 1 FROM swap WHERE provider = '' AND preimage = x'';
COMMIT;
"""

_NOTE = """
INSERT INTO unrecorded_fact VALUES (?1, ?2, ?3, ?4)
ON CONFLICT DO UPDATE SET seen_ms = max(seen_ms + 1, ?3), is_due = max(is_due, ?4)
"""

_ANSWERS = """
SELECT verdicts, is_delayed FROM payment_attempt WHERE txid = ?1 UNION ALL
SELECT verdicts, 0 FROM channel_payment WHERE payment = ?1
"""

_PROVIDER = (
    "SELECT provider, coalesce(id, '') FROM swap LEFT JOIN swap_report USING (script) WHERE script = ?"
)

_AT_ONCE = 2_000
_ANSWERS_IN_A_RECORD = 20


class Fact(IntEnum):
    """What a row of `unrecorded_fact` refers to. The SQL uses the numbers."""

    ANSWERS = 0
    APP_REQUEST = 1
    SWAP_PROVIDER = 2
    SWAP_TAKEN = 3


def lay_out_facts(book: WalletDb) -> None:
    """Create the tables, after those of payments and swaps. All facts of a database without them are due."""
    if not book.rows("SELECT 1 FROM sqlite_schema WHERE name = 'unrecorded_fact'"):
        book.lay_out(_TABLES)


def note_fact(db: Connection, kind: Fact, ref: bytes | str, *, is_due: bool = False) -> None:
    """Store that the log lacks a fact."""
    db.execute(_NOTE, (int(kind), ref, time.time_ns() // 1_000_000, is_due))


def note_answers(db: Connection, ref: bytes, answers: Sequence[NodeVerdict], *, is_delayed: bool) -> None:
    """Note what is new in a request's answers, before they are stored. A person's answer or a delay is due."""
    for stored, was_delayed in db.execute(_ANSWERS, (ref,)).fetchall():
        earlier = {(said.approver, said.node): said.decision for said in verdicts_in(stored)}
        # A node that only comes and goes must not make the log grow.
        new = [it for it in answers if it.decision not in (None, earlier.get((it.approver, it.node)))]
        is_by_person = any(said.approver or earlier.get((False, said.node)) == "ask" for said in new)
        is_extended = is_delayed and not was_delayed
        if new or is_extended:
            note_fact(db, Fact.ANSWERS, ref, is_due=is_by_person or is_extended)


def verdicts_in(stored: bytes | None) -> tuple[NodeVerdict, ...]:
    """Decode a column `verdicts`."""
    try:
        answers = msgpack.decode(stored, type=tuple[StoredAnswer, ...]) if stored else ()
    except ValidationError:
        from assent_migrations.verdicts import answers_in_column

        answers = answers_in_column(stored or b"")
    return tuple(NodeVerdict(*answer) for answer in answers)


def verdicts_column(verdicts: Sequence[NodeVerdict]) -> bytes:
    """Encode a column `verdicts`."""
    return msgpack.encode([astuple(verdict) for verdict in verdicts])


def has_due_facts(book: WalletDb, *, or_any: bool = False) -> bool:
    """Return True if the log lacks a fact that is due, or with `or_any` any fact."""
    return bool(book.rows("SELECT 1 FROM unrecorded_fact WHERE is_due OR ? LIMIT 1", or_any))


def records_of_facts(book: WalletDb, now_ms: int, most: int = _AT_ONCE) -> list[Body]:
    """Return the records for up to `most` facts that the log lacks. Indexing them marks the facts as recorded."""
    records: list[Body] = []
    answers = []
    for kind, ref, seen_ms in book.rows("SELECT kind, ref, seen_ms FROM unrecorded_fact LIMIT ?", most):
        if kind == Fact.ANSWERS:
            stored, is_delayed = next(iter(book.rows(_ANSWERS, ref)), (None, False))
            answers.append(Answers(ref, seen_ms, tuple(map(astuple, verdicts_in(stored))), bool(is_delayed)))
        elif kind == Fact.APP_REQUEST:
            records.append(AppRequestRecord(seen_ms, ref))
        elif kind == Fact.SWAP_TAKEN:
            (terms,) = next(iter(book.rows("SELECT terms FROM swap WHERE script = ?", ref)), (b"",))
            records.append(SwapTakenRecord(now_ms, ref, terms))
        else:
            url, provider_id = next(iter(book.rows(_PROVIDER, ref)), ("", ""))
            records.append(SwapProviderRecord(now_ms, ref, url, provider_id))
    for start in range(0, len(answers), _ANSWERS_IN_A_RECORD):
        records.append(AnswersRecord(now_ms, tuple(answers[start : start + _ANSWERS_IN_A_RECORD])))
    return records


def index_fact(
    db: Connection, entry: AnswersRecord | AppRequestRecord | SwapProviderRecord | SwapTakenRecord
) -> None:
    """Apply a record of the log."""
    match entry:
        case AnswersRecord():
            for answers in entry.answers:
                _index_answers(db, answers)
        case AppRequestRecord():
            db.execute("REPLACE INTO app_request VALUES (?, ?)", (entry.key, entry.at_ms))
            _mark_recorded(db, Fact.APP_REQUEST, entry.key)
        case SwapProviderRecord():
            db.execute("REPLACE INTO swap_provider VALUES (?, ?, ?)", (entry.script, entry.url, entry.id))
            _mark_recorded(db, Fact.SWAP_PROVIDER, entry.script)
        case SwapTakenRecord():
            db.execute("REPLACE INTO unrestored_swap VALUES (?, ?)", (entry.script, entry.terms))
            _mark_recorded(db, Fact.SWAP_TAKEN, entry.script)


def recorded_provider(book: WalletDb, script: bytes) -> tuple[str, str]:
    """Return the URL of a swap's provider and its id for the swap. Each is "" if the log lacks it."""
    rows = book.rows("SELECT url, id FROM swap_provider WHERE script = ?", script)
    return (rows[0][0], rows[0][1]) if rows else ("", "")


def _index_answers(db: Connection, answers: Answers) -> None:
    newer = "SELECT 1 FROM unrecorded_fact WHERE kind = 0 AND ref = ? AND seen_ms > ?"
    if db.execute(newer, (answers.ref, answers.seen_ms)).fetchone():
        return  # answers are stored without the client's lock, so more have come while this record was written
    verdicts = msgpack.encode(answers.verdicts)
    db.execute(
        "UPDATE payment_attempt SET verdicts = ?1, is_delayed = max(is_delayed, ?3)"
        " WHERE txid = ?2 AND (verdicts IS NOT ?1 OR is_delayed < ?3)",
        (verdicts, answers.ref, answers.is_delayed),
    )
    db.execute("UPDATE channel_payment SET verdicts = ? WHERE payment = ?", (verdicts, answers.ref))
    _mark_recorded(db, Fact.ANSWERS, answers.ref)


def _mark_recorded(db: Connection, kind: Fact, ref: bytes | str) -> None:
    db.execute("DELETE FROM unrecorded_fact WHERE kind = ? AND ref = ?", (int(kind), ref))
