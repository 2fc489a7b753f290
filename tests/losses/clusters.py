"""Clusters to lose things of: one for each kind of wallet, made once and copied, and those of earlier releases."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from e2e.owners import Owners
from e2e.seed_phrases import seed_phrase
from e2e.warm import Warm
from losses.kinds import MINE, NODES, Kind
from stored.port_lock import alone_at
from stored.stored_cluster import unpacked

from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster

BOARDS = "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg"
"""An address of the owner's, to which nothing goes without a treasurer's yes."""
POLICY = f"""\
schema: 1
name: NODE
network: regtest
leaves: [alone, heirs]
limits:
  amount: {{sent: unlimited}}
  velocity: [{{window: 24h, sum: 1btc}}]
tiers:
  - {{name: mine, when: {{pays_only: [{MINE}]}}, then: approve}}
  - {{name: boards, when: {{pays_only: [{BOARDS}]}}, then: {{ask: {{people: {{treasurer: 1}}}}}}}}
rescue: {{to: {MINE}, fee: 200_000sat}}
change: {{cooldown: 1s}}
"""


def local(root: Path) -> Owners:
    """Three nodes, two coordinators, two clients and a person."""
    return Owners(
        root,
        {name: POLICY.replace("NODE", name) for name in NODES},
        popen=Warm,
        kdf_memory_mib=19,
        spares=("spare",),
        clients=("tablet",),
        people={"ann": ("treasurer",)},
    )


def enroll(root: Path) -> Path:
    """Everybody accepts one roster."""
    cluster = local(root)
    cluster.create()
    cluster.accept_roster()
    write_seed_phrases(cluster)
    return root


def write_seed_phrases(cluster: LocalCluster) -> None:
    """The 24 words of everybody."""
    for passphrase in cluster.root.glob("*.passphrase"):
        seed_phrase(cluster, passphrase.stem)


def make(kind: Kind, root: Path) -> Path:
    """All disks at rest after the ceremony, and the copies that the owners made in it."""
    with local(root) as cluster:
        cluster.start(COORDINATOR, *NODES)
        words = ("--name", kind.wallet, "--threshold", str(kind.threshold), *kind.made)
        process = cluster.begin(CLIENT, "wallet", "create", *words)
        while process.poll() is None:
            cluster.owners_answer(kind.wallet)
            time.sleep(0.05)
        cluster.finish(process).need()
    return root


@contextmanager
def at_rest(kind: Kind, made: Callable[[Kind], Path], root: Path) -> Iterator[LocalCluster]:
    """A cluster of its own for one test."""
    if kind.archive is None:
        with local(shutil.copytree(made(kind), root)) as cluster:
            yield cluster
    else:
        cluster = unpacked(kind.archive, root)
        write_seed_phrases(cluster)
        with alone_at(cluster.facts["endpoint"]), cluster:
            yield cluster
