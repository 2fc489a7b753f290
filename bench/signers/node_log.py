"""The time and the peak memory of `assent node log` on long logs.

Each log repeats the records of one real payment, which two treasurers approved, with other ids and coins.

In one run on shared cores, 100,000 signed requests took 75 s of CPU and 60 MiB. A short period, and `assent explain`
for a past payment, also read the whole log: an empty day took 51 s.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from worlds.company import Company
from worlds.node_logs import repeat_last_request, stored

from bench.table import Cell, Table

SIZES = (10_000, 100_000)
LOGS = {"signed": (), "never ended": ("request", "judged", "person-said")}
"""The kinds of record that each log repeats, or none for all."""

# Linux gives a child its parent's peak, so a small process starts the command.
_MEASURING = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
"""


def tables() -> Iterator[Table]:
    """List each log as CSV."""
    company = Company()
    company.says("ann")
    company.says("bob")
    assert company.signed()
    company.world.run(ms=1_000)
    rows = tuple(_row(company, name, count) for name in LOGS for count in SIZES)
    columns = ("requests", "count", "database MB", "wall s", "CPU s", "peak MiB")
    yield Table("node_log", "`assent node log --csv` on a node's whole log (Linux)", columns, rows)


def _row(company: Company, name: str, count: int) -> tuple[Cell, ...]:
    with tempfile.TemporaryDirectory() as root:
        datadir = stored(company.world, Path(root))
        repeat_last_request(datadir, count, LOGS[name])
        command = [sys.executable, "-m", "assent", "node", "log", "--csv", "--datadir", str(datadir.root)]
        started = time.monotonic()
        cpu_s, peak_kib = subprocess.check_output([sys.executable, "-c", _MEASURING, *command]).split()
        wall_s = time.monotonic() - started
        return name, count, datadir.database.stat().st_size / 1e6, wall_s, float(cpu_s), int(peak_kib) / 1024
