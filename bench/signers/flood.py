"""How much a member that floods the coordinator slows down signing for the others.

One node of a 2-of-3 cluster is stopped, and a process with its transport key sends messages as fast as it can.
Quiet and flooded periods alternate on one cluster, so that their ratio is meaningful on any machine.

The mean time of a signature rises from 22.6 to 25.8 ms with 200-byte messages, and from 23.6 to 31.6 ms with 64 KiB.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import mean

from assent.demo.local_cluster import LocalCluster
from bench.living import living
from bench.table import Table
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.sealed import passphrase_bytes

FLOODER = Path(__file__).resolve().parents[2] / "tests" / "e2e" / "flooder.py"
MAD = "offline"
ROUNDS, AT_A_TIME = 3, 200
MAX_RATIO = 2.0


def flooder_words(cluster: LocalCluster, name: str, size: int) -> list[str]:
    """Return the command that floods the coordinator using a stopped node's transport key."""
    with opened(DataDir(cluster.datadir(name), "regtest"), "node") as party:
        secret = passphrase_bytes((cluster.root / f"{name}.passphrase").read_text(encoding="utf-8").strip())
        keys = party.keys(unseal_seed(party.datadir, secret))
        entry = party.need_roster().coordinators[0]
        arguments = [entry.endpoint, entry.transport.hex(), keys.transport().secret.hex(), str(size)]
    return [sys.executable, str(FLOODER), *arguments]


@contextmanager
def flood(command: list[str]) -> Iterator[subprocess.Popen[str]]:
    """Run the flood for the duration of the `with` block, which starts once the flood is under way."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        process.stdout.readline()
        try:
            yield process
        finally:
            process.kill()


def tables() -> Iterator[Table]:
    """Yield the flood table, with one row per message size."""
    rows = []
    with tempfile.TemporaryDirectory() as folder, living(Path(folder) / "cluster") as asker:
        cluster = asker.cluster
        cluster.stop(MAD)
        asker.sign(asker.psbts(5, inputs=1))
        for size in (200, 64 * 1024):
            command = flooder_words(cluster, MAD, size)
            quiet: list[float] = []
            flooded: list[float] = []
            for _ in range(ROUNDS):
                quiet += asker.sign(asker.psbts(AT_A_TIME, inputs=1))[0]
                with flood(command):
                    flooded += asker.sign(asker.psbts(AT_A_TIME, inputs=1))[0]
            rows.append(
                (f"messages of {size} bytes", mean(quiet), mean(flooded), mean(flooded) / mean(quiet))
            )
    yield Table(
        name="flood",
        title="One signature of 2-of-3 while the third node floods the coordinator (means, one input)",
        columns=("flood", "ms without", "ms with", "ratio"),
        rows=tuple(rows),
        notes=(f"Bar: ratio under {MAX_RATIO:.0f}. The flood takes a core of the same machine.",),
    )
