"""One side of `bench/release.py`: runs a live cluster with this checkout's code, and one measurement per line.

With the argument `signing`, the line `sign INPUTS IN_FLIGHT COUNT` requests signatures, and `wallets` is timed.
With `paying`, the lines are `withdraw COUNT CALLERS`, `pay` and, last, `pay-alone`, which stops the wallet service.
"""

import json
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from statistics import median

from bench.living import CLIENT, FRIEND, living
from bench.service import Exchange
from bench.service import cpu_ms as process_cpu_ms
from bench.speed import BenchCluster, children_cpu_ms
from bench.withdrawals import beside_peer

Loads = dict[str, Callable[..., dict[str, float]]]

NEW_CLIENT = "new-client"
"""A copy of the client's data directory from before its first payment. This process locks the original."""

SETTLE_S = 0.4
"""Seconds to wait, so that the nodes' work after the client has its transaction is counted too."""


def cpu_ms(cluster) -> float:
    """Return the CPU milliseconds used so far by all threads of the cluster's processes and this one."""
    files = (
        file
        for process in cluster.running.values()
        for file in Path(f"/proc/{process.pid}/task").glob("*/schedstat")
    )
    return (sum(int(file.read_text().split()[0]) for file in files) + time.process_time_ns()) / 1e6


def sign(asker, inputs: int, in_flight: int, count: int) -> dict[str, float]:
    psbts = asker.psbts(count, inputs=inputs)
    before_ms = cpu_ms(asker.cluster)
    taken, rate = asker.sign(psbts, in_flight=in_flight)
    time.sleep(SETTLE_S)
    return {"cpu_ms": (cpu_ms(asker.cluster) - before_ms) / count, "p50_ms": median(taken), "rate": rate}


def wallets_ms(cluster, name: str) -> float:
    return children_cpu_ms(lambda: cluster.run(name, "wallets").need())


def wallets(asker) -> dict[str, float]:
    cluster = asker.cluster
    return {"client_ms": wallets_ms(cluster, NEW_CLIENT), "node_ms": wallets_ms(cluster, cluster.nodes[0])}


def withdraw(program: Exchange, count: int, callers: int) -> dict[str, float]:
    return program.measure(count, callers=callers).cpu_ms


def pay_ms(cluster: BenchCluster, program: Exchange) -> float:
    words = "pay", FRIEND, f"{100_000 + next(program.numbers)}sat", "--fee", "2sat/vB", "--wait", "0s"
    return children_cpu_ms(lambda: cluster.run(CLIENT, *words, passphrase=True).need())


def pay(cluster: BenchCluster, program: Exchange) -> dict[str, float]:
    [pid] = program.pids["service"]
    before_ms = process_cpu_ms(pid)
    command_ms = pay_ms(cluster, program)
    time.sleep(SETTLE_S)
    return {"cpu_ms": command_ms + process_cpu_ms(pid) - before_ms}


def pay_alone(cluster: BenchCluster, program: Exchange) -> dict[str, float]:
    cluster.run(CLIENT, "stop")
    return {"cpu_ms": pay_ms(cluster, program)}


@contextmanager
def signing(root: Path) -> Iterator[Loads]:
    with living(root) as asker:
        shutil.copytree(asker.cluster.datadir(CLIENT), asker.cluster.datadir(NEW_CLIENT))
        yield {"sign": partial(sign, asker), "wallets": partial(wallets, asker)}


@contextmanager
def paying(root: Path) -> Iterator[Loads]:
    with BenchCluster(root) as cluster, beside_peer(cluster, coins=500) as (program, _):
        yield {
            "withdraw": partial(withdraw, program),
            "pay": partial(pay, cluster, program),
            "pay-alone": partial(pay_alone, cluster, program),
        }


def main() -> None:
    start = {"signing": signing, "paying": paying}[sys.argv[1]]
    with tempfile.TemporaryDirectory() as folder, start(Path(folder) / "cluster") as loads:
        for line in sys.stdin:
            what, *numbers = line.split()
            print(json.dumps(loads[what](*map(int, numbers))), flush=True)


if __name__ == "__main__":
    main()
