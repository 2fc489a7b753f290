"""Latency and throughput of a whole cluster on loopback, against a baseline measured in the same run.

Three node processes and a coordinator are set up through the CLI, with durable writes, CURVE encryption, and
policies that evaluate every rule and approve. Cluster and baseline run in alternating batches, so that
background load affects both.

The time runs from before the client reads its PSBT until it has verified the transaction. It omits deriving
addresses: the 2,000 up to the gap limit take 0.13 s of CPU for FROST, 0.7 s for a 3-of-5 MuSig2 tree, and 3.6 s for
5-of-8.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.cryptography.crypto import Rivals, deal
from bench.living import NODES, THRESHOLD, Asker, living
from bench.measure import percentile
from bench.signers.floor import Baseline, Echo, Ledger, Seals, crypto_ms, echoing
from bench.signers.observed import Commits, Sizes, observed
from bench.table import Cell, Table

N = len(NODES)


@dataclass(frozen=True, slots=True)
class Load:
    """One row's workload: `pieces` batches of `count` requests with `inputs` inputs, `in_flight` at a time."""

    name: str
    inputs: int
    in_flight: int
    count: int
    pieces: int


LOADS = (
    Load("alone, 1 input", 1, 1, 20, 8),
    Load("16 in flight, 1 input", 1, 16, 64, 6),
    Load("alone, 100 inputs", 100, 1, 3, 5),
)


class Row:
    """The measurements of one workload, on the cluster and on the baseline."""

    def __init__(self, load: Load, asker: Asker, echo: Echo, ledger: Ledger, sizes: Sizes) -> None:
        self.load = load
        self._asker, self._echo, self._ledger = asker, echo, ledger
        self._rivals = Rivals(deal(THRESHOLD, N))
        self._seals = Seals(sizes, t=THRESHOLD, n=N)
        self.baseline = Baseline()
        self.taken: list[float] = []
        self.rates: list[float] = []
        asker.sign(asker.psbts(3, inputs=load.inputs))
        echo.run(5)

    def piece(self) -> None:
        """Measure one batch on the cluster, then one on the baseline."""
        load = self.load
        taken, rate = self._asker.sign(
            self._asker.psbts(load.count, inputs=load.inputs), in_flight=load.in_flight
        )
        self.taken += taken
        self.rates.append(rate)
        messages = self._echo.run(max(load.count, 10), in_flight=load.in_flight)
        commits = self._ledger.run(10, shared_by=load.in_flight)
        crypto, seals = zip(*(self._crypto_ms() for _ in range(10)), strict=True)
        self.baseline.add(messages, commits, crypto, seals)

    def _crypto_ms(self) -> tuple[float, float]:
        """Return the baseline's BIP 445 and Ed25519 milliseconds per request.

        With one request in flight the nodes work in parallel. With many, all the work is spread over all cores.
        """
        signer, closing = crypto_ms(self._rivals, inputs=self.load.inputs)
        client, coordinator, judging, signing = self._seals.run()
        if self.load.in_flight == 1:
            return signer + closing, client + coordinator + judging + signing
        share = self.load.in_flight / min(os.cpu_count() or 1, N + 2)
        seals = client + coordinator + N * judging + THRESHOLD * signing
        return share * (THRESHOLD * signer + closing), share * seals

    @property
    def cells(self) -> tuple[Cell, ...]:
        """The row's table cells."""
        p50 = median(self.taken)
        return (
            self.load.name,
            p50,
            percentile(self.taken, 0.99),
            median(self.rates),
            *self.baseline.parts,
            self.baseline.ms,
            p50 / self.baseline.ms,
        )


def tables() -> Iterator[Table]:
    """Yield the cluster table, with one row per workload."""
    paths = {load.inputs: observed(inputs=load.inputs, t=THRESHOLD, n=N) for load in LOADS}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        with living(root / "cluster") as asker:
            rows = tuple(_measured(load, asker, root, *paths[load.inputs]).cells for load in LOADS)
    yield Table(
        name="cluster",
        title="A whole 2-of-3 cluster on loopback: from the request to the verified transaction (milliseconds)",
        columns=(
            "load",
            "p50",
            "p99",
            "signed/s",
            "letters",
            "commits",
            "BIP 445",
            "Ed25519",
            "floor",
            "p50/floor",
        ),
        rows=rows,
        notes=(
            "floor (baseline): the messages that the client waits for, echoed over the same sockets; serial commits;",
            "the bare C calls for the partial signatures and the message signatures. No parsing and no policy.",
            "With 16 in flight, 16 requests share each baseline commit, and their crypto is spread over all cores.",
        ),
    )


def _measured(load: Load, asker: Asker, root: Path, sizes: Sizes, commits: Commits) -> Row:
    ledger = Ledger(root / f"floor-{load.inputs}-{load.in_flight}.sqlite", commits)
    try:
        with echoing(sizes, t=THRESHOLD, n=N) as echo:
            row = Row(load, asker, echo, ledger, sizes)
            for _ in range(load.pieces):
                row.piece()
            return row
    finally:
        ledger.close()
