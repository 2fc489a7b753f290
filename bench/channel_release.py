"""Compares payments through a channel with release 14: their wait on slow links, and the CPU of outgoing batches.

`python -m bench channel_release:ROW` measures only one of `ROWS`. The settings are those of part `channels`, but
their product can be only 1,500.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median

from bench.channel_load import CALLERS, skipped
from bench.channels import BATCH, TURNS
from bench.release import ROOT, checked_out, turn
from bench.table import Cell, Table

ROWS = ("distant", "batches")
COMMIT, WAIT_BAR_MS, CPU_BAR = "23eea9fa", 100, 0.85

_MEMBERS = "node0", "node1", "node2", "node3"
_ONE_FAR = "one member at 400 ms"
_LINKS = {
    _ONE_FAR: {"node0": 400},
    "all members at 400 ms": dict.fromkeys(_MEMBERS, 400),
    "the members and the peer at 2 s": dict.fromkeys((*_MEMBERS, "peer"), 2_000),
}


def _begun(tree: Path, script: str, *arguments: str) -> subprocess.Popen[str]:
    """Start a script of this checkout with the code of `tree`."""
    command = [tree / ".venv/bin/python", "-P", ROOT / script, *arguments]
    env = {**os.environ, "PYTHONPATH": f"{tree}:{tree / 'tests'}", "PYTHONDONTWRITEBYTECODE": ""}
    return subprocess.Popen(
        command, env=env, cwd=tree, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )


def _simulated(tree: Path) -> dict[str, list[int]]:
    return json.loads(_begun(tree, "tests/worlds/distant_channels.py", json.dumps(_LINKS)).communicate()[0])


def _distant(tree: Path) -> Table:
    then, today = _simulated(tree), _simulated(ROOT)
    rows: list[tuple[Cell, ...]] = []
    for name, (wait_ms, entries) in today.items():
        old_ms, old_entries = then[name]
        result = ("met" if wait_ms < WAIT_BAR_MS else "MISSED") if name.startswith(_ONE_FAR) else None
        rows.append((name, old_ms, wait_ms, wait_ms / old_ms, old_entries, entries, result))
    return Table(
        "channel_distant",
        f"The wait for the preimage in a 3-of-4, in simulated milliseconds, against {COMMIT}",
        ("round trips", "then", "today", "ratio", "entries then", "entries today", f"bar {WAIT_BAR_MS}"),
        tuple(rows),
        ("Medians of three payments. Other members have a round trip of 2 ms, and work takes no time.",),
        has_failed=any(row[-1] == "MISSED" for row in rows),
    )


def _batches(tree: Path) -> Table:
    name, title = (
        "channel_batches",
        f"CPU milliseconds for each payment of an outgoing batch, against {COMMIT}",
    )
    if (table := skipped(name, title)) is not None:
        return table
    then, today = list[dict[str, float]](), list[dict[str, float]]()
    with _begun(tree, "bench/channel_rival.py") as old, _begun(ROOT, "bench/channel_rival.py") as new:
        for rival in (old, new):
            turn(rival, str(CALLERS))
        for number in range(TURNS):
            print(f"  batches, turn {number + 1} of {TURNS}", file=sys.stderr, flush=True)
            for rival, costs in ((old, then), (new, today))[:: -1 if number % 2 else 1]:
                costs.append(turn(rival, str(BATCH)))
    rows: list[tuple[Cell, ...]] = []
    for role in today[0]:
        ratios = [ours[role] / theirs[role] for theirs, ours in zip(then, today, strict=True)]
        result = ("met" if median(ratios) <= CPU_BAR else "MISSED") if role == "all" else None
        medians = (median(cost[role] for cost in costs) for costs in (then, today))
        rows.append((role, *medians, median(ratios), min(ratios), max(ratios), result))
    return Table(
        name,
        title,
        ("processes", "then", "today", "ratio", "least", "most", f"bar {CPU_BAR}"),
        tuple(rows),
        (f"Two 3-of-4 clusters each pay an lnd, in {TURNS} alternating turns of {BATCH:,} payments.",),
        has_failed=rows[-1][-1] == "MISSED",
    )


def tables(rows: Sequence[str] = ROWS) -> Iterator[Table]:
    """Yield a table for each of `rows`."""
    tree = checked_out(COMMIT)
    if "distant" in rows:
        yield _distant(tree)
    if "batches" in rows:
        yield _batches(tree)
