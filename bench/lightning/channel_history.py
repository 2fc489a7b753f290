"""The bytes that a payment leaves at a member, the host and the client, with and without `keep_channel_history`.

Only what a snapshot has archived is deleted, so the receipts go on in rounds of `ASSENT_BENCH_CHANNEL_RECEIPTS`.

With rounds of 2,000, a batched receipt leaves 1.66 kB at a member. With a limited history it leaves 0.22 kB there and
at the host, and 0.89 kB at the client.
"""

from __future__ import annotations

import os
import sqlite3
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK
from bench.channel_load import Load, loaded, skipped
from bench.table import Table
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.witness import Witness
from cluster.process.settings.config_edit import store_keep_history

RECEIPTS = int(os.environ.get("ASSENT_BENCH_CHANNEL_RECEIPTS", "5000"))
SINGLES, AT_ONCE, SATS, LIFE_S = 30, 100, 100, 60

_TITLE = "Lasting bytes of a payment through a channel"

_ROWS = """
SELECT total(108 + length(kind) + length(r.body) + coalesce(length(s.body) + 8, 0) + 12 * (d.height IS NOT NULL))
FROM record r LEFT JOIN side s USING (height) LEFT JOIN deleted d USING (height) WHERE height >= ? AND height < ?
"""
"""The bytes of some records' rows, with their hashes and SQLite's headers."""


class _Mark(NamedTuple):
    height: int
    file_bytes: int


def _size(file: Path) -> int:
    """Return a file's size. A database that we can open counts as if its write-ahead log were applied."""
    if not file.with_name(f"{file.name}-shm").exists():
        return file.stat().st_size
    with closing(sqlite3.connect(f"{file.as_uri()}?mode=ro", uri=True)) as db:
        return db.execute(
            "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
        ).fetchone()[0]


def _mark(datadir: DataDir) -> _Mark:
    files = [file for name in ("records.*", "coins-*") for file in datadir.path.glob(name)]
    size = sum(_size(file) for file in files if not file.name.endswith(("-wal", "-shm")))
    return _Mark(Witness.head_in(Witness.beside(datadir.database).read_bytes()).height, size)


def _receive(load: Load) -> None:
    def bill(_: int) -> str:
        body = {"key": f"in{next(load.shop.numbers)}", "amount_msat": 1000 * SATS, "life_s": LIFE_S}
        return str(load.shop.call("POST", "/invoices", body)["invoice"]["invoice"])

    for _ in range(RECEIPTS // AT_ONCE):
        load.be_paid(list(load.pool.map(bill, range(AT_ONCE))))
    time.sleep(LIFE_S + 5)  # the host keeps an invoice until it has expired


def _row(datadir: DataDir, marks: list[_Mark]) -> tuple[float, ...]:
    with closing(sqlite3.connect(datadir.database)) as db:
        single, receipt = (
            db.execute(_ROWS, (marks[i].height, marks[i + 1].height)).fetchone()[0] for i in (0, 1)
        )
    grown = (marks[4].file_bytes - marks[2].file_bytes) / 2
    return single / SINGLES / 1000, receipt / RECEIPTS / 1000, grown / RECEIPTS / 1000


def tables() -> Iterator[Table]:
    """Yield the table of what each role has kept."""
    if (table := skipped("channel-history", _TITLE)) is not None:
        yield table
        return
    with loaded(2, 3, book_bits=max(10, RECEIPTS.bit_length())) as load:
        cluster = load.world.cluster
        keeper, member = cluster.nodes[:2]
        roles = {
            keeper: "a member that keeps all",
            member: "a member",
            COORDINATOR: "the host",
            CLIENT: "the client",
        }
        dirs = {name: DataDir(cluster.datadir(name), NETWORK) for name in roles}
        for name in (member, COORDINATOR, CLIENT):
            store_keep_history(dirs[name], 3_000)
        cluster.stop(member, COORDINATOR)
        cluster.start(COORDINATOR, member)
        load.world.returns_to(load.peer, load.channel)
        marks = [list(map(_mark, dirs.values()))]
        for invoice in load.bills(load.peer, SINGLES):
            load.pay([invoice])
        for _ in range(3):
            marks.append(list(map(_mark, dirs.values())))
            _receive(load)
        marks.append(list(map(_mark, dirs.values())))
        cluster.stop(keeper, member, COORDINATOR)
        rows = [(roles[name], *_row(dirs[name], [mark[i] for mark in marks])) for i, name in enumerate(dirs)]
    yield Table(
        name="channel-history",
        title=_TITLE,
        columns=(
            "machine",
            "records of a single payment (kB)",
            "of a receipt (kB)",
            "files grow by a receipt (kB)",
        ),
        rows=tuple(rows),
        notes=("Aims: 4 kB for a single payment and 0.3 kB for a receipt in batches; 2 kB at the client.",),
    )
