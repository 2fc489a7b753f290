# tier: ci
"""Kill processes at random while one client requests hundreds of signatures.

Every 0.7 s (on a slow machine, 0.7 times the last restart) one of the four processes is killed and restarted,
unless it is still starting. Every request must be signed, and `audit` must pass. `ASSENT_KILL_REQUESTS` sets
the least number of requests (default 100); more follow until every process has been killed, and there was a
kill for each 25 of that number.

The run has no time limit, which would only measure the machine. When a request outlives `OVERDUE` kills,
killing pauses until it is signed: a slow cluster can catch up, and no restart can hide a stall.
"""

from __future__ import annotations

import math
import os
import shutil
import signal
import statistics
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

import pytest
from e2e.crash_cluster import NETWORK, CrashCluster, audit, profiles
from worlds.bitcoin_rules import core_accepts, prevouts

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.devices.client_views import SigningView
from cluster.devices.client_wallets import ClientWallets
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import ClientConnection, now
from cluster.process.party import opened, unseal_seed
from cluster.protocol.wallets.wallet import Wallet

pytestmark = pytest.mark.patient

REQUESTS = int(os.environ.get("ASSENT_KILL_REQUESTS", "100"))
KILL_EVERY_S = 0.7
AT_ONCE = 8
"""The number of concurrent requests."""

OVERDUE = 8
CALM_S = 120
"""How long an overdue request may take after the last kill; less than the life of a verdict, which ends a stall."""

ENDED = frozenset({"refused", "rejected", "expired", "closed"})


@dataclass
class Killer:
    """Kills and starts the processes of a cluster."""

    cluster: CrashCluster
    random: Random
    restart_s: float
    next_at: float = 0.0
    starting: dict[str, float] = field(default_factory=dict)
    killed_at: float = field(default_factory=time.monotonic)
    kills: Counter[str] = field(default_factory=Counter)

    @property
    def every_s(self) -> float:
        """Return the interval between kills."""
        return KILL_EVERY_S * max(1.0, self.restart_s)

    def turn(self, *, rests: bool) -> None:
        """Restart dead processes, and kill one if that is due and killing is not paused."""
        for name, process in tuple(self.cluster.running.items()):
            if process.poll() is not None:
                assert process.returncode == -signal.SIGKILL, (
                    name,
                    process.returncode,
                    self.cluster.log(name),
                )
                self.cluster.forget(name)
                self.cluster.spawn(name)
                self.starting[name] = time.monotonic()
            elif name in self.starting and self.cluster.is_up(name):
                self.restart_s = time.monotonic() - self.starting.pop(name)
        if not rests and time.monotonic() >= self.next_at:
            self.next_at = time.monotonic() + self.every_s
            name = self.random.choice(sorted(self.cluster.running))
            if self.cluster.is_up(name):
                self.cluster.running[name].kill()
                self.kills[name] += 1
                self.killed_at = time.monotonic()


@contextmanager
def line_of(cluster: CrashCluster, wallet: str) -> Iterator[tuple[ClientConnection, Wallet]]:
    """Open the client's connection in this process, and load its wallet."""
    secret = (cluster.root / f"{CLIENT}.passphrase").read_bytes().strip()
    with opened(DataDir(cluster.datadir(CLIENT), NETWORK), "client") as party:
        keys = party.keys(unseal_seed(party.datadir, secret))
        made = ClientWallets.of(party.records).wallets[wallet].wallet
        assert made is not None
        with ClientConnection(party, keys, ClientWallets.of(party.records)) as line:
            yield line, made


@dataclass
class Asked:
    """An open request."""

    psbt: Path
    view: SigningView
    kills_before: int
    at: float = field(default_factory=time.monotonic)


def said(view: SigningView) -> str:
    """Describe a request's state and each node's verdict."""
    nodes = [(one.reach, one.verdict and one.verdict.codes) for one in view.nodes.values()]
    return f"{view.state} {view.codes} {nodes}"


def restart_s(cluster: CrashCluster, name: str) -> float:
    """Measure the time from a kill until the restarted process is ready."""
    cluster.stop(name, kill=True)
    started = time.monotonic()
    cluster.start(name)
    return time.monotonic() - started


def test_every_request_is_signed_though_processes_are_killed_all_the_time(
    enrolled: Path, tmp_path: Path
) -> None:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    taken: list[float] = []
    with CrashCluster(root, profiles(), kdf_memory_mib=19) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        done = cluster.keygen("w", 2)
        cluster.await_wallet("w", done.need()["descriptor"])
        psbts = [cluster.payment("w", f"soak{i}") for i in range(REQUESTS)]
        restart = statistics.median(restart_s(cluster, name) for name in (*cluster.nodes, COORDINATOR))
        killer = Killer(cluster, Random(REQUESTS), restart)
        begun = time.monotonic()
        with line_of(cluster, "w") as (line, wallet):
            waiting, under_way = psbts[::-1], list[Asked]()

            def turn() -> bool:
                kills = killer.kills.total()
                killer.turn(rests=any(kills - asked.kills_before >= OVERDUE for asked in under_way))
                assert time.monotonic() - killer.killed_at < CALM_S, [said(a.view) for a in under_way]
                for asked in [asked for asked in under_way if asked.view.final is not None]:
                    taken.append(time.monotonic() - asked.at)
                    final = asked.view.final
                    assert final is not None
                    assert core_accepts(final.tx, prevouts(asked.psbt.read_bytes(), wallet.public))
                    under_way.remove(asked)
                    del line.client.signing[asked.view.subject.request_id]
                assert not [asked.view for asked in under_way if asked.view.state in ENDED]
                is_enough = len(killer.kills) == len(cluster.running) and kills >= REQUESTS // 25
                if not waiting and not is_enough:
                    psbts.append(cluster.payment("w", f"soak{len(psbts)}"))
                    waiting.append(psbts[-1])
                while waiting and len(under_way) < AT_ONCE:
                    psbt = waiting.pop()
                    request_id, step = line.client.request(
                        wallet, psbt.read_bytes(), "", now(), os.urandom(32)
                    )
                    line.send(step)
                    under_way.append(Asked(psbt, line.client.signing[request_id], kills))
                return not under_way

            assert line.wait(turn, math.inf)
        whole = time.monotonic() - begun
    counts = audit(cluster)
    print(
        f"\n{len(taken)} signed in {whole:.0f} s; {killer.kills.total()} kills, {dict(killer.kills)}, at last "
        f"one each {killer.every_s:.1f} s; a restart {restart:.2f} s, the slowest request "
        f"{max(taken) / restart:.1f} of it, the median {statistics.median(taken) / restart:.1f}; {dict(counts)}"
    )
    assert len(taken) == len(psbts) >= REQUESTS
