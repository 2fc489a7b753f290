"""One side of `bench/release.py`: runs a live cluster with this checkout's code, and one measurement per line.

The stdin line `sign INPUTS IN_FLIGHT COUNT` requests signatures, and `wallets` runs `assent wallets`.
"""

import json
import resource
import shutil
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from bench.living import CLIENT, living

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
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    cluster.run(name, "wallets").need()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) * 1000


def wallets(asker) -> dict[str, float]:
    cluster = asker.cluster
    return {"client_ms": wallets_ms(cluster, NEW_CLIENT), "node_ms": wallets_ms(cluster, cluster.nodes[0])}


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, living(Path(folder) / "cluster") as asker:
        shutil.copytree(asker.cluster.datadir(CLIENT), asker.cluster.datadir(NEW_CLIENT))
        for line in sys.stdin:
            what, *numbers = line.split()
            figures = {"sign": sign, "wallets": wallets}[what](asker, *map(int, numbers))
            print(json.dumps(figures), flush=True)


if __name__ == "__main__":
    main()
