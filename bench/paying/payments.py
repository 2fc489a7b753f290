"""How the CPU time of `assent pay` and `assent balance` grows with the number of earlier payments.

`bench.paying.history` makes the history. `ASSENT_BENCH_PAYMENTS` sets its length.

Each command runs after a new block from btcd, with the cheapest key derivation, and is mostly imports. The long
record log is padded so that a snapshot is almost due. Until its first snapshot, at about 750 payments, a client
verifies its whole log in each command, which adds up to 20 %.

Rebuilding a lost wallet database from 500 blocks takes 11 s of CPU for 10,000 payments, and 158 s for 100,000. In
single runs outside this part, `assent export` of 100,000 took 54 s in constant memory, and 200 unconfirmed payments,
which are all rebroadcast, made `pay` take 3.0 s.
"""

from __future__ import annotations

import os
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from msgspec.structs import replace
from worlds import btcd

from assent._client.syncing.state import open_wallet
from assent.cli.common.known_wallet import known_wallet
from assent.demo.local_cluster import CLIENT, COORDINATOR
from bench.blocks import Blocks
from bench.living import FRIEND, THRESHOLD
from bench.paying.history import RENT_SATS, History, Template
from bench.speed import BenchCluster, Row, children_cpu_ms, compare, skipped
from bench.table import Table
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.device_snapshots import NEEDED, records_until_snapshot, write_snapshot
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.sealed import passphrase_bytes
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import note

FEW, MANY = 100, int(os.environ.get("ASSENT_BENCH_PAYMENTS", "100000"))
BAR = 2.0
TURNS = 7
BLOCKS = 500

_MATURITY = 100
_REWARD_SATS = 50 * 100_000_000

PLACES = {"just before a snapshot": 10, "writing a snapshot": 0}
"""The two worst places in the snapshot cycle, as the number of records that are missing until a snapshot is due."""

_MEASURED = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
"""
"""Runs a command and prints its CPU time and peak memory. A child of the benchmark would inherit the latter's peak."""


@dataclass(slots=True)
class Payer:
    """A running cluster whose client has made `count` payments."""

    cluster: BenchCluster
    count: int
    template: Template | None = None
    paid: int = 0

    @property
    def datadir(self) -> DataDir:
        return DataDir(self.cluster.datadir(CLIENT), "regtest")

    def start(self) -> None:
        """Create the cluster and its wallet."""
        self.cluster.create()
        self.cluster.accept_roster()
        self.cluster.start(COORDINATOR, *self.cluster.nodes)
        self.cluster.make_wallet("bench", THRESHOLD)

    def use(self, node: btcd.Btcd) -> None:
        """Make `node` the client's chain backend."""
        config = self.datadir.config_file
        config.write_text(f"{config.read_text()}chain: {node.where}\n")

    def pay(self, node: btcd.Btcd) -> None:
        """Pay the rent under a new key, like one in ten of the earlier payments."""
        self.paid += 1
        words = ("pay", FRIEND, f"{RENT_SATS}sat", "--fee", "2sat/vB", "--wait", "0s")
        more = ("--key", f"rent-{self.paid}", "--note", "the rent")
        result = self.cluster.run(CLIENT, *words, *more, passphrase=True).need()
        if result["outcome"] != "paid" or result["txid"] not in node("getrawmempool"):
            raise RuntimeError(f"btcd did not get a new payment: {result}")

    def balance(self, node: btcd.Btcd) -> None:
        """Show the balance, as of the newest block."""
        result = self.cluster.run(CLIENT, "balance").need()
        if result["height"] != node("getblockcount") or not result["available_sats"]:
            raise RuntimeError(f"unexpected balance: {result}")

    def move_to(self, missing: int) -> None:
        """Add signed requests to the client's log, until a snapshot is due in `missing` more records."""
        known = known_wallet(self.datadir, "")
        with Store.open(self.datadir.database) as store:
            if records_until_snapshot(store) <= missing:
                write_snapshot(store, NEEDED["client"])
            bodies = self._signed_requests(records_until_snapshot(store) - missing)
            *most, last = (note(body, known.wallet.wallet_id) for body in bodies)
            store.append(most)
        with open_wallet(lambda event: None, self.datadir, known):
            pass  # the commands that wrote these records would have indexed them
        with Store.open(self.datadir.database) as store:
            store.append([last])

    def _signed_requests(self, records: int) -> list[Body]:
        bodies: list[Body] = []
        while len(bodies) < records:
            request_id = os.urandom(32)
            bodies.append(self.template.request_with(request_id, os.urandom(32))[1])
            bodies.append(replace(self.template.final, request_id=request_id))
        return bodies[:records]


def _pay_once(payers: Sequence[Payer], folder: Path) -> tuple[bytes, str]:
    """Give each payer the template of a real payment on another chain, which its cluster then forgets.

    Return what such a payment leaves only in the wallet database: its verdicts, and where it was broadcast.
    """
    with btcd.Btcd(folder / "first-btcd", btcd.FAUCET) as node:
        node.mine(_MATURITY + 4)
        for payer in payers:
            root, saved = payer.cluster.root, folder / "saved"
            with _stopped(payer.cluster):
                shutil.copytree(root, saved, ignore=shutil.ignore_patterns("*.sock"))
            node.give(str(payer.cluster.run(CLIENT, "receive").need()["address"]), 100_000_000)
            node.mine(1)
            payer.use(node)
            payer.pay(node)
            payer.template = _template(payer)
            with _wallet_database(payer) as db:
                [evidence] = db.execute("SELECT verdicts, checked FROM payment_attempt")
            with _stopped(payer.cluster):  # a client that alone forgot a request would be held
                shutil.rmtree(root)
                saved.rename(root)
    return evidence


@contextmanager
def _stopped(cluster: BenchCluster) -> Iterator[None]:
    cluster.stop(COORDINATOR, *cluster.nodes)
    yield
    cluster.start(COORDINATOR, *cluster.nodes)


def _template(payer: Payer) -> Template:
    text = (payer.cluster.root / f"{CLIENT}.passphrase").read_text(encoding="utf-8")
    with opened(payer.datadir) as party:
        keys = party.keys(unseal_seed(payer.datadir, passphrase_bytes(text.strip())))
        return Template.of(keys.identity(), list(party.records))


@contextmanager
def _wallet_database(payer: Payer) -> Iterator[sqlite3.Connection]:
    file = payer.datadir.coins_file(known_wallet(payer.datadir, "").wallet.wallet_id)
    with closing(sqlite3.connect(file)) as db, db:
        yield db


def _write_histories(payers: Sequence[Payer], blocks: Blocks) -> list[History]:
    """Write each payer's earlier payments into its record log, and their transactions into `blocks`."""
    wallets = [known_wallet(payer.datadir, "").wallet for payer in payers]
    histories = [
        History(wallet.public, payer.template, payer.count, (blocks.mine((), _REWARD_SATS), _REWARD_SATS))
        for payer, wallet in zip(payers, wallets, strict=True)
    ]
    for _ in range(_MATURITY):
        blocks.mine()
    with ExitStack() as stack:
        stores = [stack.enter_context(Store.open(payer.datadir.database)) for payer in payers]
        for block in range(BLOCKS):
            mined = []
            for payer, wallet, history, store in zip(payers, wallets, histories, stores, strict=True):
                numbers = range(payer.count * block // BLOCKS, payer.count * (block + 1) // BLOCKS)
                steps = [history.payment(number, len(blocks.raw) + 1) for number in numbers]
                steps += [history.spare_coins()] if block == BLOCKS - 1 else []
                mined += [tx for transactions, _ in steps for tx in transactions]
                _append(store, [records for _, records in steps], wallet.wallet_id)
            blocks.mine(mined)
    for payer, wallet, history in zip(payers, wallets, histories, strict=True):
        _tell_used_addresses(payer.cluster, history, wallet.wallet_id)
    return histories


def _append(store: Store, steps: Sequence[Sequence[Body]], wallet_id: bytes) -> None:
    """Append the records of several commands, with a snapshot after each command at which one is due."""
    records = []
    for bodies in steps:
        records += [note(body, wallet_id) for body in bodies]
        if len(records) >= records_until_snapshot(store):
            store.append(records)
            write_snapshot(store, NEEDED["client"])
            records = []
    store.append(records)


def _tell_used_addresses(cluster: BenchCluster, history: History, wallet_id: bytes) -> None:
    """Let the nodes and the coordinator know the addresses that signing the history would have shown them."""
    used = UsedRecord(time.time_ns() // 1_000_000, history.next_receive, history.next_change)
    with _stopped(cluster):
        for name in (COORDINATOR, *cluster.nodes):
            with Store.open(DataDir(cluster.datadir(name), "regtest").database) as store:
                store.append([note(used, wallet_id)])


def cost_of(command: Sequence[str]) -> tuple[float, float, int]:
    """Run a command, and return its CPU seconds, its peak MiB and its number of lines of progress."""
    measured = [sys.executable, "-c", _MEASURED, *command]
    done = subprocess.run(measured, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"the measured command failed: {done.stderr}")
    cpu_s, peak_kib = map(float, done.stdout.splitlines()[-1].split())
    return cpu_s, peak_kib / 1024, len(done.stderr.splitlines()) - 1


def _rebuild(payer: Payer) -> Row:
    """Have `assent balance` build the wallet database from the record log and the chain. Return what that took."""
    return f"{payer.count:,}", *cost_of(payer.cluster.words(CLIENT, "balance"))


def _complete_database(payer: Payer, history: History, evidence: tuple[bytes, str]) -> None:
    """Add the rows that years of use leave in the wallet database, and that a rebuild does not restore."""
    with _wallet_database(payer) as db:
        [(paid,)] = db.execute("SELECT count(*) FROM payment_record WHERE is_paid")
        if paid != payer.count:
            raise RuntimeError(f"the wallet database has {paid:,} of {payer.count:,} payments")
        db.executemany("INSERT INTO label VALUES (?, ?, ?, NULL)", history.labels)
        query = "UPDATE payment_attempt SET verdicts = ?, checked = ?, has_evidence = 1 WHERE raw <> x''"
        db.execute(query, evidence)
        db.execute(  # each payment has the wallet watch one more address, from the next block on
            "INSERT OR IGNORE INTO scan_start SELECT branch, place + ?, height + 1 FROM coin JOIN tx USING (txid)",
            (history.wallet.gap_limit,),
        )


@contextmanager
def with_histories(
    folder: Path, counts: tuple[int, int] = (FEW, MANY), prepare: Callable[[Payer], None] = lambda _: None
) -> Iterator[tuple[btcd.Btcd, list[Payer], list[Row]]]:
    """Yield btcd, the payers with few and with many payments, and the cost of rebuilding their databases.

    `prepare` is called for each payer while it has no history yet.
    """
    with ExitStack() as stack:
        clusters = [stack.enter_context(BenchCluster(folder / name)) for name in ("few", "many")]
        payers = [Payer(cluster, count) for cluster, count in zip(clusters, counts, strict=True)]
        for payer in payers:
            payer.start()
        evidence, blocks = _pay_once(payers, folder), Blocks(int(time.time()) - 86_400)
        for payer in payers:
            prepare(payer)
        print(f"  writing {counts[1]:,} payments", file=sys.stderr, flush=True)
        histories = _write_histories(payers, blocks)
        node = stack.enter_context(btcd.Btcd(folder / "btcd", btcd.FAUCET, more=[blocks.checkpoint]))
        for raw in blocks.raw:
            if rejection := node("submitblock", raw.hex()):
                raise RuntimeError(f"btcd did not accept a block of the history: {rejection}")
        node.mine(6)
        print("  rebuilding the wallet databases", file=sys.stderr, flush=True)
        rebuilds = []
        for payer, history in zip(payers, histories, strict=True):
            payer.use(node)
            rebuilds.append(_rebuild(payer))
            _complete_database(payer, history, evidence)
        yield node, payers, rebuilds


def _turn(node: btcd.Btcd, payer: Payer, command: str, missing: int) -> float:
    """Mine a block, and return the CPU milliseconds of one command. Only the long log is moved in its cycle."""
    if payer.count != FEW:
        payer.move_to(missing)
    node.mine(1)
    return children_cpu_ms(partial(getattr(payer, command), node))


def measure(node: btcd.Btcd, payers: Sequence[Payer]) -> Iterator[Row]:
    """Yield a row for each command at each place in the snapshot cycle."""
    for command in ("pay", "balance"):
        for place, missing in PLACES.items():
            sides = [partial(_turn, node, payer, command, missing) for payer in payers]
            yield compare(f"assent {command}, {place}", BAR, sides, turns=TURNS)


def tables() -> Iterator[Table]:
    """Yield the ratios, and the cost of rebuilding a lost wallet database."""
    rows, rebuilds = [skipped("assent pay, assent balance", BAR, "needs `make peers`")], []
    if btcd.program().exists():
        with (
            tempfile.TemporaryDirectory() as folder,
            with_histories(Path(folder)) as (node, payers, rebuilds),
        ):
            rows = list(measure(node, payers))
    yield Table(
        name="payments",
        title="CPU of a whole process by the number of earlier payments, in milliseconds",
        columns=("command", f"{FEW:,}", f"{MANY:,}", "ratio", "at most", "result"),
        rows=tuple(rows),
        has_failed=any(row[-1] != "met" for row in rows),
    )
    yield Table(
        name="rebuild",
        title="`assent balance` after the loss of the wallet database",
        columns=("payments", "s of CPU", "peak MiB", "lines of progress"),
        rows=tuple(rebuilds),
    )
