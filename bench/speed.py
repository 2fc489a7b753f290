"""CPU of the chain readers, the audit, `assent pay` and `assent demo`, as a ratio to release 2 in the same run.

`python -m bench speed` measures all rows, and `python -m bench speed:block,pay` only those.
"""

from __future__ import annotations

import json
import lzma
import os
import random
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

from worlds import btcd
from worlds.outside import CHAIN_DATA
from worlds.paper_peer import a_filter

from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster
from bench.living import FRIEND, NODES, PROFILE, THRESHOLD
from bench.release import ROOT, checked_out
from bench.table import Cell, Table
from cluster.protocol.keys.sealed import MINIMUM_COST

RELEASE_2 = "875a154"
ITEMS_IN_A_FILTER = 8_700
"""A filter of 23 kB, the size of those of full mainnet blocks."""

FEW_SIGNATURES, MANY_SIGNATURES = 1_000, 4_000

Row = tuple[Cell, ...]
Turn = Callable[[], float]
"""A function that does the work once and returns its CPU time in milliseconds."""


@dataclass(frozen=True, slots=True)
class Tree:
    """A checkout with its own environment."""

    root: Path

    @property
    def program(self) -> str:
        return str(self.root / ".venv/bin/assent")

    @property
    def environment(self) -> dict[str, str]:
        """The environment for child processes, without our PYTHONPATH, which would make release 2 import our code."""
        return {**os.environ, "PYTHONPATH": "", "PYTHONDONTWRITEBYTECODE": ""}

    def compile(self) -> None:
        """Write the byte code, so that no turn pays for that."""
        packages = [folder.parent for folder in self.root.glob("*/py.typed")]
        subprocess.run([sys.executable, "-m", "compileall", "-q", *packages], check=True)

    def run(self, *words: str | Path) -> subprocess.CompletedProcess[str]:
        command = [self.program, *words, "--json"]
        return subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)

    @contextmanager
    def rival(self) -> Iterator[Callable[..., float]]:
        """Yield a function that runs a job of `bench/speed_rival.py` with this tree's code."""
        command = [self.root / ".venv/bin/python", "-P", ROOT / "bench/speed_rival.py"]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, env=self.environment, stdin=pipe, stdout=pipe, text=True) as process:

            def run_job(*job: object) -> float:
                print(json.dumps(job, default=str), file=process.stdin, flush=True)
                return json.loads(process.stdout.readline())

            yield run_job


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


def block(trees: Sequence[Tree], folder: Path) -> Iterator[Row]:
    name, bar, packed = "a full mainnet block", 0.10, CHAIN_DATA / "mainnet-866342.bin.xz"
    if not packed.is_file():
        yield skipped(name, bar, f"needs {packed.name}")
        return
    (folder / "block").write_bytes(lzma.decompress(packed.read_bytes()))
    with ExitStack() as stack:
        sides = [partial(stack.enter_context(tree.rival()), "block", folder / "block") for tree in trees]
        yield compare(name, bar, sides, turns=11)


def filters(trees: Sequence[Tree], folder: Path) -> Iterator[Row]:
    draw = random.Random(1)
    (folder / "filter").write_bytes(
        a_filter(bytes(32), [draw.randbytes(22) for _ in range(ITEMS_IN_A_FILTER)])
    )
    with ExitStack() as stack:
        rivals = [stack.enter_context(tree.rival()) for tree in trees]
        for count, bar in ((2_000, 0.60), (20_000, 0.35)):
            sides = [partial(rival, "filter", folder / "filter", count) for rival in rivals]
            yield compare(f"a filter against {count:,} scripts", bar, sides, turns=61)


def signed_records(release: Tree, count: int) -> list[Path]:
    """Return the cached data directories of a release 2 cluster that has signed `count` payments."""
    cached = release.root.with_name(f"{release.root.name}-signed-{count}")
    if not cached.exists():
        print(f"  signing {count:,} payments, once", file=sys.stderr, flush=True)
        with tempfile.TemporaryDirectory(dir=cached.parent) as folder:
            with release.rival() as run_job:
                run_job("sign", Path(folder, "cluster"), count)
            Path(folder, "cluster").rename(cached)
    return [cached / name / "regtest" for name in (COORDINATOR, *NODES)]


def audit(trees: Sequence[Tree], folder: Path) -> Iterator[Row]:
    """Yield the audit rows. Release 2 takes minutes, so it runs only once, between two runs of the current code."""
    release, today = trees
    records = {count: signed_records(release, count) for count in (FEW_SIGNATURES, MANY_SIGNATURES)}
    reports: dict[int, object] = {}

    def run(tree: Tree, count: int) -> None:
        rules = json.loads(tree.run("audit", *records[count]).stdout)["rules"]
        report = {rule["rule"]: (rule["outcome"], rule["checked"]) for rule in rules}
        if report != reports.setdefault(count, report) or report["N4"] != ("holds", THRESHOLD * count):
            raise RuntimeError(f"unexpected audit of {count:,} signatures by {tree.root}: {report}")

    def cpu_ms(tree: Tree, count: int) -> float:
        return children_cpu_ms(partial(run, tree, count))

    few, many = [cpu_ms(today, FEW_SIGNATURES)], [cpu_ms(today, MANY_SIGNATURES)]
    release_ms = cpu_ms(release, MANY_SIGNATURES)
    many.append(cpu_ms(today, MANY_SIGNATURES))
    few.append(cpu_ms(today, FEW_SIGNATURES))
    yield row_of(f"assent audit, {MANY_SIGNATURES:,} signatures", 0.15, [(release_ms, ms) for ms in many])
    growth = MANY_SIGNATURES / FEW_SIGNATURES
    yield row_of(
        f"the same, against today's {FEW_SIGNATURES:,}", 1.1 * growth, list(zip(few, many, strict=True))
    )


class TreeCluster(LocalCluster):
    """A cluster that runs the program of one tree."""

    def __init__(self, tree: Tree, root: Path) -> None:
        profiles = {name: PROFILE.replace("NAME", name) for name in NODES}
        popen = partial(subprocess.Popen, env=tree.environment)
        super().__init__(root, profiles, kdf_memory_mib=MINIMUM_COST.memory_kib // 1024, popen=popen)
        self.tree = tree

    def program(self, name: str) -> list[str]:
        return [self.tree.program]


def pay(trees: Sequence[Tree], folder: Path) -> Iterator[Row]:
    name, bar = "assent pay", 0.85
    if not btcd.program().exists():
        yield skipped(name, bar, "needs `make peers`")
        return
    with ExitStack() as stack:
        node = stack.enter_context(btcd.Btcd(folder / "btcd", btcd.FAUCET))
        node.mine(104)
        clusters = [stack.enter_context(TreeCluster(tree, folder / str(i))) for i, tree in enumerate(trees)]
        yield compare(name, bar, [payer(cluster, node) for cluster in clusters], turns=15, warm_up=2)


def payer(cluster: LocalCluster, node: btcd.Btcd) -> Turn:
    """Start the cluster and fund its wallet. Each turn mines a block, then pays a Taproot address."""
    cluster.create()
    cluster.accept_roster()
    cluster.start(COORDINATOR, *cluster.nodes)
    cluster.make_wallet("bench", THRESHOLD)
    node.give(str(cluster.run(CLIENT, "receive").need()["address"]), 100_000_000)
    config = cluster.datadir(CLIENT) / "regtest" / "config.yaml"
    config.write_text(f"{config.read_text()}chain: {node.where}\n")
    amounts = iter(range(100_000, 200_000))

    def run() -> None:
        words = ("pay", FRIEND, f"{next(amounts)}sat", "--fee", "2sat/vB", "--wait", "1s")
        txid = cluster.run(CLIENT, *words, passphrase=True).need()["txid"]
        if node("getrawmempool") != [txid]:
            raise RuntimeError(f"btcd did not accept the payment {txid}")

    def turn() -> float:
        node.mine(1)
        return children_cpu_ms(run)

    return turn


def demo(trees: Sequence[Tree], folder: Path, *, bar: float = 0.75, turns: int = 3) -> Iterator[Row]:
    def run(tree: Tree) -> None:
        tree.run("demo", "--dir", Path(tempfile.mkdtemp(dir=folder), "cluster")).check_returncode()

    sides = [partial(children_cpu_ms, partial(run, tree)) for tree in trees]
    yield compare("assent demo, all its processes", bar, sides, turns=turns, warm_up=0)


ROWS = {"block": block, "filters": filters, "audit": audit, "pay": pay, "demo": demo}


def tables(names: Sequence[str] = tuple(ROWS)) -> Iterator[Table]:
    """Measure the rows with these names."""
    trees, rows = (Tree(checked_out(RELEASE_2)), Tree(ROOT)), []
    for tree in trees:
        tree.compile()
    for name in names:
        print(f"  {name}", file=sys.stderr, flush=True)
        with tempfile.TemporaryDirectory() as folder:
            rows += ROWS[name](trees, Path(folder))
    yield Table(
        name="speed",
        title=f"CPU against release 2 ({RELEASE_2}), in milliseconds",
        columns=("work", "baseline", "today", "ratio", "at most", "result"),
        rows=tuple(rows),
    )
