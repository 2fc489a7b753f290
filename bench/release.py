"""Compares this checkout's cluster with that of another commit. Both run at once and work alternately.

`ASSENT_BENCH_AGAINST` names the commit (default: HEAD), which runs with this environment's Python and libraries.
`ASSENT_BENCH_PAIRS` sets the number of pairs of clusters.

Several pairs are needed, because two clusters of the same code can differ by 8 %. This needs Linux. `release:paying`
compares only `assent pay` and withdrawals over HTTP, and `release:channels,batches` a channel wallet.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import sysconfig
import venv
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from bench.table import Table

ROOT = Path(__file__).resolve().parents[1]
PAIRS = int(os.environ.get("ASSENT_BENCH_PAIRS", "6"))
"""Several pairs of clusters are needed, because two clusters of the same code can differ by a steady 8 %."""

SIGNING = (
    ("1 input: CPU of all processes, ms", "sign 1 1 30", "cpu_ms"),
    ("1 input: p50, ms", "sign 1 1 30", "p50_ms"),
    ("16 in flight: signed/s", "sign 1 16 64", "rate"),
    ("100 inputs: p50, ms", "sign 100 1 3", "p50_ms"),
    ("100 inputs: CPU of all processes, ms", "sign 100 1 3", "cpu_ms"),
    ("assent wallets at a client: CPU, ms", "wallets", "client_ms"),
    ("assent wallets at a node: CPU, ms", "wallets", "node_ms"),
)
PAYING = (
    ("a lone withdrawal over HTTP: CPU of the service, ms", "withdraw 5 1", "service"),
    ("16 callers: CPU of the service for each, ms", "withdraw 20 16", "service"),
    ("assent pay beside the service: CPU of both, ms", "pay", "cpu_ms"),
    ("assent pay without a service: CPU, ms", "pay-alone", "cpu_ms"),
)
CHANNELS = (
    ("a channel payment out: CPU of all processes, ms", "out 1", "cpu_ms"),
    ("a channel payment in: CPU of all processes, ms", "in 1", "cpu_ms"),
)
BATCHES = (
    ("30 out at once: CPU for each, ms", "out 30", "cpu_ms"),
    ("30 in at once: CPU for each, ms", "in 30", "cpu_ms"),
)
ROWS = {"signing": SIGNING, "paying": PAYING, "channels": CHANNELS, "batches": BATCHES}
"""By kind of cluster: each row's label, the line that measures it, and its key in the reply."""

TURNS = dict.fromkeys(ROWS, 8) | {"channels": 24}


def checked_out(commit: str) -> Path:
    """Return a checkout of `commit` that uses this same interpreter and libraries, since builds differ in speed."""
    full_hash = subprocess.check_output(["git", "rev-parse", commit], cwd=ROOT, text=True).strip()
    tree = (
        Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "assent" / "releases" / full_hash
    )
    if not tree.exists():
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, tree], check=True)
    subprocess.run(["git", "checkout", "--quiet", full_hash], cwd=tree, check=True)
    _make_environment(tree)
    return tree


def _make_environment(tree: Path) -> None:
    """Install a checkout beside links to this environment's libraries. Its own `make env` may refuse this Python."""
    venv.create(tree / ".venv", clear=True, symlinks=True)
    libraries = Path(sysconfig.get_path("purelib", "venv", {"base": str(tree / ".venv")}))
    for entry in Path(sysconfig.get_path("purelib")).iterdir():
        if not entry.name.lstrip("_").startswith("assent"):
            (libraries / entry.name).symlink_to(entry)
    options = "--quiet", "--no-deps", "--no-index", "--no-build-isolation", "--ignore-requires-python"
    subprocess.run([tree / ".venv/bin/python", "-m", "pip", "install", *options, "-e", tree], check=True)


def begun(tree: Path, kind: str) -> subprocess.Popen[str]:
    script = "channel_rival.py" if kind in {"channels", "batches"} else "rival.py"
    command = [tree / ".venv/bin/python", "-P", ROOT / "bench" / script, kind]
    env = {**os.environ, "PYTHONPATH": f"{tree}:{tree}/tests", "PYTHONDONTWRITEBYTECODE": ""}
    return subprocess.Popen(
        command, cwd=tree, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )


def turn(rival: subprocess.Popen[str], load: str) -> dict[str, float]:
    print(load, file=rival.stdin, flush=True)
    return json.loads(rival.stdout.readline())


def one_pair(trees: tuple[Path, Path], kind: str) -> dict[str, list[list[dict[str, float]]]]:
    """Return each load's per-turn measurements for a new pair of clusters, after two warm-up turns."""
    results = {}
    with ExitStack() as stack:
        rivals = [stack.enter_context(begun(tree, kind)) for tree in trees]
        for load in dict.fromkeys(load for _, load, _ in ROWS[kind]):
            print(f"  {load}", file=sys.stderr, flush=True)
            results[load] = [[turn(rival, load) for rival in rivals] for _ in range(TURNS[kind] + 2)][2:]
    if any(rival.returncode for rival in rivals):
        raise RuntimeError("a cluster exited with an error")
    return results


def compared(trees: tuple[Path, Path], kind: str) -> Iterator[tuple[str | float, ...]]:
    pairs = [one_pair(trees, kind) for _ in range(PAIRS)]
    for name, load, key in ROWS[kind]:
        turns = [(then[key], today[key]) for results in pairs for then, today in results[load]]
        each = [median(today[key] / then[key] for then, today in results[load]) for results in pairs]
        ratio = median(new / old for old, new in turns)
        yield name, *map(median, zip(*turns, strict=True)), ratio, min(each), max(each)


def tables(kinds: Sequence[str] = tuple(ROWS)) -> Iterator[Table]:
    """Yield the comparison table, with one row per measurement."""
    commit = os.environ.get("ASSENT_BENCH_AGAINST", "HEAD")
    trees = (checked_out(commit), ROOT)
    rows = [row for kind in kinds for row in compared(trees, kind)]
    yield Table(
        name="release",
        title=f"A whole cluster against {commit} (medians of {PAIRS} pairs of clusters)",
        columns=("figure", "then", "today", "ratio", "lowest pair", "highest pair"),
        rows=tuple(rows),
    )
