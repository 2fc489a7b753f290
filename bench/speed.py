"""CPU of the chain readers and the audit, and the helpers of other parts that time whole processes.

`python -m bench speed` measures all rows, and `python -m bench speed:block,audit` only those.

Parsing and verifying block 866,342 takes 100 ms, and testing a filter of 8,700 items against 2,000 scripts 5.6 ms.
Auditing 4,000 signatures in four databases, without transcripts, takes 9.9 s.
"""

from __future__ import annotations

import hashlib
import json
import lzma
import random
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from statistics import median

from worlds.outside import CHAIN_DATA
from worlds.paper_peer import a_filter

from assent.demo.local_cluster import COORDINATOR, LocalCluster, program
from bench.living import NODES, PROFILE, THRESHOLD, living
from bench.measure import interleaved
from bench.table import Cell, Table
from chain.blocks import transactions
from chain.filters import matches
from cluster.protocol.keys.sealed import MINIMUM_COST

ITEMS_IN_A_FILTER = 8_700
"""A filter of 23 kB, the size of those of full mainnet blocks."""

SIGNATURES, SIGNED_AT_ONCE = (1_000, 4_000), 100

Row = tuple[Cell, ...]
Turn = Callable[[], float]
"""A function that does the work once and returns its CPU time in milliseconds."""


class BenchCluster(LocalCluster):
    """A 2-of-3 with the benchmarks' policy and the cheapest key derivation."""

    def __init__(self, root: Path) -> None:
        profiles = {name: PROFILE.replace("NAME", name) for name in NODES}
        super().__init__(root, profiles, kdf_memory_mib=MINIMUM_COST.memory_kib // 1024)


def median_cpu_ms(act: Callable[[], object], turns: int) -> float:
    """Return the median CPU time of `act` in this process."""
    return interleaved({"act": lambda: act}, turns=turns)["act"] / 1000


def children_cpu_ms(act: Callable[[], object]) -> float:
    """Return the CPU time of the processes that `act` waits for, and of their own children."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    act()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) * 1000


def compare(name: str, bar: float, sides: Sequence[Turn], *, turns: int, warm_up: int = 1) -> Row:
    """Alternate two sides, swapping their order each turn. The ratio is the median of the turns' ratios."""
    pairs = []
    for turn in range(warm_up + turns):
        taken = {side: sides[side]() for side in ((0, 1), (1, 0))[turn % 2]}
        pairs.append((taken[0], taken[1]))
    return row_of(name, bar, pairs[warm_up:])


def row_of(name: str, bar: float, pairs: Sequence[tuple[float, float]]) -> Row:
    ratio = median(new / base for base, new in pairs)
    base_ms, new_ms = map(median, zip(*pairs, strict=True))
    return name, base_ms, new_ms, f"{ratio:.3f}", bar, "met" if ratio <= bar else "MISSED"


def skipped(name: str, bar: float, reason: str) -> Row:
    return name, None, None, None, bar, f"skipped: {reason}"


def block() -> Iterator[Row]:
    name, packed = "a full mainnet block", CHAIN_DATA / "mainnet-866342.bin.xz"
    if not packed.is_file():
        yield name, f"skipped: needs {packed.name}"
        return
    payload = lzma.decompress(packed.read_bytes())
    block_hash = hashlib.sha256(hashlib.sha256(payload[:80]).digest()).digest()[::-1]
    yield name, median_cpu_ms(partial(transactions, payload, block_hash), turns=11)


def filters() -> Iterator[Row]:
    draw = random.Random(1)
    data = a_filter(bytes(32), [draw.randbytes(22) for _ in range(ITEMS_IN_A_FILTER)])
    for count in (2_000, 20_000):
        draw = random.Random(2)
        match = partial(matches, bytes(32), data, [b"\x51\x20" + draw.randbytes(32) for _ in range(count)])
        if match():
            raise RuntimeError("a match would end the search early")
        yield f"a filter against {count:,} scripts", median_cpu_ms(match, turns=61)


def _audit_ms(count: int) -> float:
    """Return the CPU time of auditing a cluster that has signed `count` payments."""
    with tempfile.TemporaryDirectory() as folder:
        with living(Path(folder, "cluster")) as asker:
            for _ in range(count // SIGNED_AT_ONCE):
                asker.sign(asker.psbts(SIGNED_AT_ONCE, inputs=1), in_flight=16)
            time.sleep(1)  # the nodes store the last result after the client has it
        datadirs = [asker.cluster.datadir(name) / "regtest" for name in (COORDINATOR, *NODES)]

        def run() -> None:
            done = subprocess.run(
                [*program(), "audit", *datadirs, "--json"], capture_output=True, check=False
            )
            report = {
                rule["rule"]: (rule["outcome"], rule["checked"]) for rule in json.loads(done.stdout)["rules"]
            }
            if report["N4"] != ("holds", THRESHOLD * count):
                raise RuntimeError(f"unexpected audit of {count:,} signatures: {report}")

        return children_cpu_ms(run)


def audit() -> Iterator[Row]:
    for count in SIGNATURES:
        yield f"assent audit, {count:,} signatures", _audit_ms(count)


ROWS = {"block": block, "filters": filters, "audit": audit}


def tables(names: Sequence[str] = tuple(ROWS)) -> Iterator[Table]:
    """Measure the rows with these names."""
    rows: list[Row] = []
    for name in names:
        print(f"  {name}", file=sys.stderr, flush=True)
        rows += ROWS[name]()
    yield Table("speed", "CPU of the chain readers and the audit", ("work", "ms"), tuple(rows))
