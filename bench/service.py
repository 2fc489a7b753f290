"""The wallet service under a program's withdrawals over HTTP: CPU, rate and memory.

`ASSENT_BENCH_WITHDRAWALS` sets the number of unbatched withdrawals from concurrent callers.

btcd is reached over P2P and mines every 10 s. The limits are the defaults, and `batch_every` is 2 s. Without batches
the bottleneck is the one thread that drafts, requests and broadcasts, and with them the service's one core.

On two idle EPYC cores, a withdrawal takes 7.2 ms of the service's CPU and 8.2 ms of the cluster's with 16 callers,
1.8 and 0.2 ms in batches of 100, and 32.6 and 16.0 ms with one caller.
"""

from __future__ import annotations

import http.client
import itertools
import json
import os
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from worlds import btcd
from worlds.ports import free_port

from assent.demo.local_cluster import CLIENT, COORDINATOR
from bench.living import FRIEND, THRESHOLD
from bench.signers.process import resident_mib
from bench.speed import BenchCluster
from bench.table import Table
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at

CALLERS, COINS, BLOCK_EVERY_S = 16, 400, 10.0
ALONE, UNBATCHED, BATCHED = 100, int(os.environ.get("ASSENT_BENCH_WITHDRAWALS", "1000")), 10_000


def cpu_ms(pid: int) -> float:
    """Return the CPU time of all threads of a process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")


@dataclass
class Run:
    """What one load cost. `cpu_ms` is per withdrawal, by process. `memory_mib` is sampled after each fifth of them."""

    count: int
    per_minute: float
    cpu_ms: dict[str, float]
    memory_mib: list[float]


@dataclass
class Program:
    """A user of one wallet's HTTP API, with a connection for each thread."""

    port: int
    token: str
    wallet: str
    cursor: str = ""
    numbers: Iterator[int] = field(default_factory=itertools.count)
    local: threading.local = field(default_factory=threading.local)

    def call(self, method: str, path: str, body: object = None) -> dict:
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        path = f"/v1/wallets/{self.wallet}{path}"
        while True:
            try:
                self.local.connection.request(method, path, body and json.dumps(body), headers)
                reply = self.local.connection.getresponse()
            except ConnectionError:  # the service closes idle connections
                self.local.connection.close()
                continue
            facts = json.load(reply)
            if reply.status < 300:
                return facts
            if reply.status != 429:
                raise RuntimeError(f"{method} {path}: {reply.status} {facts}")
            time.sleep(float(reply.headers["Retry-After"]))

    def events(self) -> list[dict]:
        """Wait for the next events."""
        page = self.call("GET", f"/events?wait=20&limit=1000{self.cursor and '&after='}{self.cursor}")
        self.cursor = page["cursor"]
        return page["events"]


@dataclass(kw_only=True)
class Exchange(Program):
    """A program that pays withdrawals, and follows the events until each is broadcast."""

    pids: dict[str, list[int]]
    paid: set[str] = field(default_factory=set)

    def withdraw(self, *, batch: bool) -> None:
        number = next(self.numbers)
        outputs = [{"address": FRIEND, "sats": 1_000 + number}]
        self.call("POST", "/payments", {"key": f"w{number}", "outputs": outputs, "batch": batch})

    def follow(self, total: int) -> None:
        """Read events until `total` withdrawals have been broadcast."""
        while len(self.paid) < total:
            for event in self.events():
                if event["type"] == "payment.failed":
                    raise RuntimeError(f"a withdrawal failed: {event}")
                if event["type"] in ("payment.broadcast", "payment.confirmed"):
                    self.paid.add(event["payment"]["key"])

    def measure(self, count: int, *, batch: bool = False, callers: int = CALLERS) -> Run:
        """Pay `count` withdrawals. A single caller waits for each broadcast before it asks for the next."""
        before, first, began = self._cpu_ms(), len(self.paid), time.monotonic()
        memory = []
        with ThreadPoolExecutor(callers) as pool:
            sent = [pool.submit(self.withdraw, batch=batch) for _ in range(count if callers > 1 else 0)]
            for done in range(1, count + 1):
                if not sent:
                    self.withdraw(batch=batch)
                self.follow(first + done)
                if done % (count // 5) == 0:
                    memory.append(resident_mib(self.pids["service"][0]))
                    print(f"    {done:,} of {count:,}", file=sys.stderr, flush=True)
            for future in sent:
                future.result()
        per_minute, after = count * 60 / (time.monotonic() - began), self._cpu_ms()
        return Run(count, per_minute, {name: (after[name] - before[name]) / count for name in after}, memory)

    def _cpu_ms(self) -> dict[str, float]:
        return {name: sum(map(cpu_ms, pids)) for name, pids in self.pids.items()}


@contextmanager
def mining(node: btcd.Btcd) -> Iterator[None]:
    """Mine a block every `BLOCK_EVERY_S` during a `with` block."""
    has_ended = threading.Event()

    def mine() -> None:
        while not has_ended.wait(BLOCK_EVERY_S):
            node.mine(1)

    miner = threading.Thread(target=mine)
    miner.start()
    try:
        yield
    finally:
        has_ended.set()
        miner.join()


def start_with_wallet(cluster: BenchCluster) -> None:
    """Start a cluster, and make the wallet `bench`."""
    cluster.create()
    cluster.accept_roster()
    cluster.start(COORDINATOR, *cluster.nodes)
    cluster.make_wallet("bench", THRESHOLD)


@contextmanager
def exchange(
    cluster: BenchCluster, node: btcd.Btcd, coins: int = COINS, store: str = ""
) -> Iterator[Exchange]:
    """Start a cluster with a funded wallet, and its wallet service with the default limits."""
    start_with_wallet(cluster)
    node.give(str(cluster.run(CLIENT, "receive").need()["address"]), 2_000_000, coins)
    node.mine(1)
    if store:
        cluster.run(CLIENT, "store", "use", store, passphrase=True).need()
    with served(cluster, node.where, [node.process.pid]) as program:
        yield program


@contextmanager
def served(cluster: BenchCluster, chain: str, btcd_pids: Sequence[int] = ()) -> Iterator[Exchange]:
    """Run the wallet service of a started cluster, with the peer at `chain` as its backend."""
    datadir, port = DataDir(cluster.datadir(CLIENT), "regtest"), free_port()
    datadir.config_file.write_text(f"{datadir.config_file.read_text()}chain: {chain}\n")
    cluster.run(CLIENT, "balance").need()
    cluster.run(CLIENT, "service", "configure", "--http", f"127.0.0.1:{port}", "--batch-every", "2s").need()
    token = cluster.run(CLIENT, "token", "create", "exchange", "--scope", "read,pay", passphrase=True).need()
    cluster.run(CLIENT, "service", "run", "--background", passphrase=True).need()
    try:
        pids = {
            "service": [process_at(datadir.control_socket)],
            "cluster": [process.pid for process in cluster.running.values()],
            "btcd": list(btcd_pids),
            "callers": [os.getpid()],
        }
        yield Exchange(port, str(token["token"]), "bench", pids=pids)
    finally:
        cluster.run(CLIENT, "stop")


def measured(folder: Path) -> dict[str, Run]:
    """Return the result of each load."""
    with ExitStack() as stack:
        node = stack.enter_context(btcd.Btcd(folder / "btcd", btcd.FAUCET))
        node.mine(104)
        cluster = stack.enter_context(BenchCluster(folder / "cluster"))
        program = stack.enter_context(exchange(cluster, node))
        stack.enter_context(mining(node))
        program.measure(10, callers=1)
        loads = {
            "one at a time": lambda: program.measure(ALONE, callers=1),
            f"{CALLERS} callers": lambda: program.measure(UNBATCHED),
            f"{CALLERS} callers, batched": lambda: program.measure(BATCHED, batch=True),
        }
        runs = {}
        for name, load in loads.items():
            print(f"  {name}", file=sys.stderr, flush=True)
            runs[name] = load()
    return runs


def tables() -> Iterator[Table]:
    """Yield the tables of CPU time and of memory."""
    if not btcd.program().exists():
        yield Table("service", "The wallet service", ("result",), (("skipped: needs `make peers`",),))
        return
    with tempfile.TemporaryDirectory() as folder:
        runs = measured(Path(folder))
    yield Table(
        name="service",
        title="Withdrawals over HTTP, until their broadcast; CPU in milliseconds for each",
        columns=("load", "count", "a minute", "service", "cluster", "btcd", "callers"),
        rows=tuple((name, run.count, run.per_minute, *run.cpu_ms.values()) for name, run in runs.items()),
    )
    yield Table(
        name="service-memory",
        title="Resident memory of the wallet service in MiB, after each fifth of a load",
        columns=("load", "1/5", "2/5", "3/5", "4/5", "5/5"),
        rows=tuple((name, *run.memory_mib) for name, run in runs.items()),
    )
