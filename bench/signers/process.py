"""Start-up cost of a signer process: resident memory, and the time until it is ready.

`assent node run` is timed from launch to its ready line. The same key derivation is timed alternately in a
separate process, and the difference is the start-up time without key derivation.
"""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from assent.demo.local_cluster import LocalCluster
from bench.living import made
from bench.table import Cell, Table
from cluster.protocol.keys.sealed import DEFAULT_COST, MINIMUM_COST, KdfCost

ROOT = Path(__file__).resolve().parents[2]
TURNS = 5
MAX_MIB, MAX_MS = 62, 1500

# Each step imports one more layer. The difference between steps is that layer's cost.
SIGNER = "import curve, frost, taproot; taproot.require_c_backend()"
STEPS = (
    ("Python alone", "pass"),
    ("+ curve, frost", "import curve, frost"),
    ("+ taproot", SIGNER),
    ("+ policy", f"{SIGNER}; import policy"),
    (
        "+ a node's runtime",
        f"{SIGNER}; import policy, assent.cli.by_hand.run, cluster.main.serving_node, cluster.admin.node_handler",
    ),
)
PROBE = """
import re
print(re.search(r"VmRSS:\\s+(\\d+)", open("/proc/self/status").read())[1])
"""
DERIVE = """
import time
from nacl.pwhash import argon2id
started = time.perf_counter()
argon2id.kdf(32, b"a passphrase", bytes(16), opslimit={passes}, memlimit={memory_kib} * 1024)
print((time.perf_counter() - started) * 1000)
"""


def printed(code: str) -> str:
    """Run `code` in a fresh Python process and return its stdout."""
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    return done.stdout


def imported(code: str) -> tuple[float, float]:
    """Return the wall-clock milliseconds and resident MiB of a process that runs `code` and exits."""
    started = time.perf_counter()
    resident = int(printed(f"{code}\n{PROBE}")) / 1024
    return (time.perf_counter() - started) * 1000, resident


def derivation_ms(cost: KdfCost) -> float:
    """Return the milliseconds of one key derivation in a fresh process, excluding its start-up."""
    return float(printed(DERIVE.format(passes=cost.passes, memory_kib=cost.memory_kib)))


def resident_mib(pid: int) -> float:
    """Return the resident memory of a running process, in MiB."""
    match = re.search(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(encoding="ascii"))
    assert match is not None
    return int(match[1]) / 1024


def started(cluster: LocalCluster, name: str) -> tuple[float, float]:
    """Start and stop a party. Return the milliseconds until its ready line, and its resident MiB just after."""
    began = time.perf_counter()
    cluster.start(name)
    taken = (time.perf_counter() - began) * 1000
    time.sleep(0.3)
    resident = resident_mib(cluster.running[name].pid)
    cluster.stop(name)
    return taken, resident


def run_rows(cost: KdfCost) -> Iterator[tuple[Cell, ...]]:
    """Yield the row for a node that is started repeatedly with this key derivation cost."""
    memory_mib = cost.memory_kib // 1024
    with (
        tempfile.TemporaryDirectory() as folder,
        made(Path(folder) / "cluster", names=("home",), kdf_memory_mib=memory_mib) as cluster,
    ):
        started(cluster, "home")  # warms the files
        runs = [(*started(cluster, "home"), derivation_ms(cost)) for _ in range(TURNS)]
    whole, resident, derived = (median(column) for column in zip(*runs, strict=True))
    without = median(total - derivation for total, _, derivation in runs)
    yield (f"assent node run, {memory_mib} MiB derivation", whole, derived, without, resident)


def tables() -> Iterator[Table]:
    """Yield the table of time and memory for each import layer and for a whole node."""
    rows: list[tuple[Cell, ...]] = []
    for name, code in STEPS:
        runs = [imported(code) for _ in range(TURNS)]
        rows.append((name, median(ms for ms, _ in runs), None, None, median(mib for _, mib in runs)))
    for cost in (MINIMUM_COST, DEFAULT_COST):
        rows += run_rows(cost)
    yield Table(
        name="process",
        title="A signer process from its start to its ready line (medians of whole processes)",
        columns=("process", "ms", "derivation ms", "ms without it", "MiB resident"),
        rows=tuple(rows),
        notes=(
            f"Bars: under {MAX_MIB} MiB resident after the start, ready in under {MAX_MS} ms without the derivation.",
            "The upper rows are processes that each import one more layer and exit.",
        ),
    )
