"""The coordinator keeps serving under floods from unauthenticated peers and from a member.

These tests check that it signs, that strangers cost little memory, and that the memory of a member's flood is
returned afterwards. `python -m bench flood` measures the slowdown.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import pytest
from e2e.crash_cluster import NETWORK, CrashCluster, profiles
from worlds.waiting import PATIENCE_S, eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from bench.signers.flood import flood, flooder_words
from bench.signers.process import resident_mib
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import control_call
from cluster.process.party import opened

STRANGERS = 4_000
MOST_MORE_MIB = 20.0
KNOCKER = Path(__file__).with_name("flooding.py")


@pytest.fixture
def cluster(enrolled: Path, tmp_path: Path) -> Iterator[CrashCluster]:
    """A running cluster that has signed once."""
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19, is_cold=True) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        done = cluster.keygen("w", 2)
        cluster.await_wallet("w", done.need()["descriptor"])
        sign(cluster, "first")
        yield cluster


def sign(cluster: CrashCluster, label: str) -> None:
    psbt = cluster.payment("w", label)
    done = cluster.finish(cluster.begin_sign("w", psbt))
    assert done.code == 0, done
    cluster.verify("w", psbt, done)


def traffic(cluster: CrashCluster) -> Mapping[str, int]:
    """Wait long: the coordinator first handles a member's whole burst, which takes seconds on a busy machine."""
    control = DataDir(cluster.datadir(COORDINATOR), NETWORK).control_socket
    found = control_call(control, {"do": "status"}, PATIENCE_S)["traffic"]
    assert isinstance(found, dict)
    return found


def await_line(cluster: CrashCluster, node: str) -> None:
    """Wait until a node is connected to the coordinator."""
    eventually(lambda: "connected" in str(cluster.ask(node, {"do": "status"})["links"]))


def await_hanging_up(pid: int) -> None:
    """Wait until the coordinator has closed most unauthenticated connections."""
    eventually(lambda: len(list(Path(f"/proc/{pid}/fd").iterdir())) < STRANGERS / 2)


@contextmanager
def strangers(cluster: CrashCluster, kind: str) -> Iterator[None]:
    """Keep this many unauthenticated connections open for the duration of the block."""
    with opened(DataDir(cluster.datadir(CLIENT), NETWORK)) as party:
        port = party.need_roster().coordinators[0].endpoint.rpartition(":")[2]
    words = [sys.executable, str(KNOCKER), "127.0.0.1", port, str(STRANGERS), kind]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            while int(process.stdout.readline().split()[1]) < STRANGERS:
                assert process.poll() is None
            yield
        finally:
            process.stdin.close()
            process.wait(PATIENCE_S)


def test_thousands_of_strangers_cost_nobody_anything(cluster: CrashCluster) -> None:
    """Runs three floods in turn (silent, greeting only, 100 MiB frames) and measures memory across all."""
    pid = cluster.running[COORDINATOR].pid
    sign(cluster, "first")  # loads the PSBT code
    before = resident_mib(pid)
    most = before
    for kind in ("silent", "greeting", "huge"):
        with strangers(cluster, kind):
            if kind == "greeting":
                cluster.stop("phone", kill=True)
                cluster.start("phone")  # a member can still connect
                await_line(cluster, "phone")
            sign(cluster, kind)
            most = max(most, resident_mib(pid))
            await_hanging_up(pid)
    print(f"\nthe coordinator's memory: {before:.1f} MiB before, {most:.1f} at most")
    assert most - before < MOST_MORE_MIB


def test_a_member_that_floods_is_put_off_and_the_others_sign(cluster: CrashCluster) -> None:
    cluster.stop("offline")
    pid = cluster.running[COORDINATOR].pid
    before = resident_mib(pid)
    for size in (200, 500_000):
        barred = traffic(cluster)["put_off"]
        with flood(flooder_words(cluster, "offline", size)):
            sign(cluster, f"while {size}")
            eventually(lambda barred=barred: traffic(cluster)["put_off"] > barred)
    counted = traffic(cluster)
    assert counted["flooded"] > 200
    assert counted["put_off"] >= 1
    eventually(  # the flood's last messages may still be queued
        lambda: resident_mib(pid) - before < 100,
        lambda: f"the coordinator had {before:.1f} MiB, and keeps {resident_mib(pid):.1f}; {counted}",
    )
    cluster.start("offline")
    await_line(cluster, "offline")
