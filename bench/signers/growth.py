"""How the start-up cost of a node, and of a client command, grows with the number of past signatures.

A live cluster signs one payment. Its records are then copied with different ids, coins and times spread over
ten years, and each node takes snapshots along the way as it normally would. `ASSENT_BENCH_SIGNATURES=1000000`
takes about 15 minutes.
"""

from __future__ import annotations

import os
import resource
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from statistics import median

from msgspec.structs import replace

from assent.demo.local_cluster import CLIENT, LocalCluster
from bench.living import living
from bench.signers.process import resident_mib
from bench.table import Cell, Table
from cluster.io.storage.archive import Archive
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.main.loading_node import node_of, policy_judge
from cluster.process.party import Party, opened, unseal_seed
from cluster.protocol.keys.sealed import passphrase_bytes
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.records.journal import RequestRecord, SignedRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import note, read
from curve import tagged_hash

FEW, MANY = 1_000, int(os.environ.get("ASSENT_BENCH_SIGNATURES", "100000"))
PAYMENTS = 10_000
YEARS_MS = 10 * 366 * 86_400_000
WEEK_MS = 7 * 86_400_000
AT_ONCE = 10_000
TURNS = 5
OLD_CLIENT = "old-client"
OF_REQUESTS = {"request", "judged", "signed", "final"}


class Template:
    """The records of one signed payment, used as a template for synthetic ones."""

    def __init__(self, records: Sequence[Record]) -> None:
        entries = [(read(record), record.wallet_id) for record in records if record.kind in OF_REQUESTS]
        self.entries = entries
        self.request_id = next(entry.request_id for entry, _ in entries if hasattr(entry, "request_id"))
        self.at_ms = entries[0][0].at_ms

    def copy(self, number: int, at_ms: int) -> list[Record]:
        """Return the records of synthetic payment `number`, dated `at_ms`."""
        moved_ms = at_ms - self.at_ms
        return [note(self._moved(entry, number, moved_ms), wallet_id) for entry, wallet_id in self.entries]

    def _moved(self, entry: Body, number: int, moved_ms: int) -> Body:
        request_id = tagged_hash("bench/request", number.to_bytes(8))
        changes: dict[str, object] = {"at_ms": entry.at_ms + moved_ms}
        if isinstance(entry, RequestRecord):
            message = entry.request.letter.replace(self.request_id, request_id)
            for old_ms in _times(message, self.at_ms):
                message = message.replace(_packed(old_ms), _packed(old_ms + moved_ms))
            return replace(entry, request=SignedMessage(message, entry.request.signature), **changes)
        if hasattr(entry, "spend_id"):
            changes["spend_id"] = tagged_hash("bench/spend", number.to_bytes(8))
        if isinstance(entry, SignedRecord):
            changes["budget_ms"] = entry.budget_ms + moved_ms
            changes["outpoints"] = ((tagged_hash("bench/coin", number.to_bytes(8)), 0),)
        return replace(entry, request_id=request_id, **changes)


def _packed(value: int) -> bytes:
    """Return the MessagePack uint64 encoding of a timestamp."""
    return b"\xcf" + value.to_bytes(8)


def _times(message: bytes, near_ms: int) -> list[int]:
    """Return the timestamps in a message that are within a week of `near_ms`."""
    offsets = (at for at in range(len(message) - 9) if message[at] == 0xCF)
    values = (int.from_bytes(message[at + 1 : at + 9]) for at in offsets)
    return [value for value in values if abs(value - near_ms) <= WEEK_MS]


def records_of(datadir: DataDir) -> list[Record]:
    """Return all records in the data directory of a stopped party."""
    with opened(datadir) as party:
        return list(party.records)


def grow(datadir: DataDir, secret: bytes, template: Template, count: int) -> None:
    """Replace a party's request records with those of `count` synthetic signatures."""
    others = [record for record in records_of(datadir) if record.kind not in OF_REQUESTS]
    for file in datadir.path.glob("records.sqlite3*"):
        file.unlink()
    with Store.create(datadir.database) as store:
        store.append(others)
    first_ms = template.at_ms - YEARS_MS
    for batch_start in range(0, count, AT_ONCE):
        batch_end = min(count, batch_start + AT_ONCE)
        with opened(datadir) as party:
            for first in range(batch_start, batch_end, 500):
                numbers = range(first, min(batch_end, first + 500))
                copies = (template.copy(i, first_ms + YEARS_MS * i // count) for i in numbers)
                party.store.append([record for copy in copies for record in copy])
            if party.config.role == "node":
                _archive(
                    party, party.keys(unseal_seed(datadir, secret)), first_ms + YEARS_MS * batch_end // count
                )
        print(f"\r{batch_end:,} signatures on record", end="", file=sys.stderr, flush=True)
    print(file=sys.stderr)


def _archive(party: Party, keys: Keys, at_ms: int) -> None:
    """Archive old records and take a snapshot, as a node does when idle."""
    with closing(Archive(party.store)) as archive:
        while archive.mark_more():
            pass
        if archive.is_due:
            judge = policy_judge(party.need_roster(), party.part.identity, archive)
            node = node_of(party, keys, judge, (), None, archive)
            party.store.append(node.snapshot(Now(at_ms, 0), os.urandom(32)).store)


def started(cluster: LocalCluster, name: str) -> tuple[float, float]:
    """Start and stop a node. Return its CPU seconds until it is ready, and its resident MiB."""
    cluster.start(name)
    pid = cluster.running[name].pid
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rsplit(")", 1)[1].split()
    cpu = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    resident = resident_mib(pid)
    cluster.stop(name)
    return cpu, resident


def listed(cluster: LocalCluster, name: str) -> tuple[float, None]:
    """Return the CPU seconds of `assent wallets`, and None for the memory column."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    cluster.run(name, "wallets").need()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, None


def tables() -> Iterator[Table]:
    """Yield the table of start-up costs after few and after many signatures."""
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder) / "cluster"
        with living(root) as asker:
            asker.sign(asker.psbts(1, inputs=1))
            time.sleep(1)
        with asker.cluster as cluster:
            rows = tuple(_rows(cluster, root))
    yield Table(
        name="growth",
        title="Start-up cost by the number of signatures over ten years (medians of whole processes)",
        columns=("start", "s of CPU", "MiB resident"),
        rows=rows,
        notes=(
            "Bars: at most 3 times the CPU and 2 times the memory; a command of a client stays the same.",
        ),
    )


def _rows(cluster: LocalCluster, root: Path) -> Iterator[tuple[Cell, ...]]:
    datadirs = {name: DataDir(cluster.datadir(name), "regtest") for name in (*cluster.nodes, CLIENT)}
    disks = [records_of(datadirs[name]) for name in cluster.nodes]
    # Two of the three have signed it.
    of_node = Template(next(disk for disk in disks if any(record.kind == "signed" for record in disk)))
    few, many = cluster.nodes[:2]
    sizes = {few: FEW, many: MANY}
    for name, count in sizes.items():
        secret = passphrase_bytes((root / f"{name}.passphrase").read_text(encoding="utf-8").strip())
        grow(datadirs[name], secret, of_node, count)
    yield from _by_turns(
        {
            f"a node, {count:,} signatures": lambda name=name: started(cluster, name)
            for name, count in sizes.items()
        }
    )
    shutil.copytree(cluster.datadir(CLIENT), cluster.datadir(OLD_CLIENT))
    grow(
        DataDir(cluster.datadir(OLD_CLIENT), "regtest"), b"", Template(records_of(datadirs[CLIENT])), PAYMENTS
    )
    yield from _by_turns(
        {
            "assent wallets, 1 payment": lambda: listed(cluster, CLIENT),
            f"assent wallets, {PAYMENTS:,} payments": lambda: listed(cluster, OLD_CLIENT),
        }
    )


def _by_turns(what: dict[str, Callable[[], tuple[float, float | None]]]) -> Iterator[tuple[Cell, ...]]:
    runs = [{name: act() for name, act in what.items()} for _ in range(TURNS)]
    for name in what:
        yield name, median(run[name][0] for run in runs), runs[-1][name][1]
