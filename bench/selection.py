"""CPU time of drafting from 10,000 coins, as a ratio to release 15 in the same run."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from bench.release import checked_out
from bench.table import Table

ROOT = Path(__file__).resolve().parent.parent
AGAINST = "a375d659b"
SHAPES = ("spread", "saver", "shop", "tips")
"""The wallets of `bench/selection_rival.py`."""
TURNS = 5


def _begun(tree: Path, shape: str) -> subprocess.Popen[str]:
    env = {**os.environ, "PYTHONPATH": os.pathsep.join((str(tree), str(tree / "tests")))}
    command = [str(tree / ".venv/bin/python"), "-P", str(ROOT / "bench/selection_rival.py"), shape]
    return subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def _turn(rival: subprocess.Popen[str], way: str) -> float:
    print(way, file=rival.stdin, flush=True)
    return float(rival.stdout.readline())


def tables() -> Iterator[Table]:
    """Yield one row for each shape of wallet and way of paying. The two programs take turns."""
    rows, trees = [], (checked_out(AGAINST), ROOT)
    for shape in SHAPES:
        with ExitStack() as stack:
            rivals = [stack.enter_context(_begun(tree, shape)) for tree in trees]
            for way in ("command", "service"):
                turns = [[_turn(rival, way) for rival in rivals] for _ in range(TURNS + 1)][1:]
                old_ms, new_ms = map(median, zip(*turns, strict=True))
                print(f"  {shape}, {way}: {old_ms:.1f} and {new_ms:.1f} ms", file=sys.stderr, flush=True)
                rows.append((f"{shape}, {way}", old_ms, new_ms, new_ms / old_ms))
    yield Table(
        name="selection",
        title="CPU of one draft from 10,000 coins (medians, milliseconds)",
        columns=("wallet", AGAINST, "now", "ratio"),
        rows=tuple(rows),
        notes=("Bar: no ratio above 1. The service drafts ten queued payments in a round.",),
    )
