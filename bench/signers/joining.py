"""Time from empty directories to a first address: guided pairing against manual setup.

Without pauses, a 2-of-3 took 43 s by pairing and 126 s by hand, in three runs at a load average of 21.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from e2e.joined import Devices

from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster
from bench.table import Table

TURNS = 3
NAMES = ("home", "phone", "offline")
POLICY = """\
schema: 1
name: {name}
network: regtest
limits: {{amount: {{sent: unlimited}}, velocity: unlimited}}
tiers: [{{name: all, when: {{pays_only: anyone}}, then: ask}}]
"""


class Counted(LocalCluster):
    """A cluster that counts its commands and runs them one at a time, as a single user would."""

    commands = 0

    def _opened(self, *words, **more):
        Counted.commands += 1
        return super()._opened(*words, **more)

    @staticmethod
    def _each(names, act) -> None:
        for name in names:
            act(name)


def joined(root: Path) -> int:
    """Set up a wallet with `assent start` and `assent join`, and return the number of commands."""
    devices = Devices(root, cost=())
    try:
        assert devices.all_the_way().startswith("bcrt1p")
        return len(devices.typed)
    finally:
        devices.close()


def by_hand(root: Path) -> int:
    """Set up a wallet manually, with passphrase files and no fingerprint checks. Return the number of commands."""
    Counted.commands = 0
    with Counted(root, {name: POLICY.format(name=name) for name in NAMES}) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NAMES)
        cluster.make_wallet("savings", 2)
        cluster.run(CLIENT, "address").need()
        return Counted.commands


def tables() -> tuple[Table, ...]:
    """Return the table that compares both ways."""
    ways: dict[str, Callable[[Path], int]] = {"start and join": joined, "the long way": by_hand}
    took: dict[str, list[float]] = {name: [] for name in ways}
    typed = {}
    for _ in range(TURNS):
        for name, way in ways.items():
            with TemporaryDirectory(prefix="assent-joining-") as root:
                started = time.monotonic()
                typed[name] = way(Path(root))
                took[name].append(time.monotonic() - started)
    rows = tuple((name, typed[name], median(took[name])) for name in ways)
    return (
        Table(
            "joining",
            "From nothing to the first address of a 2-of-3 on one machine, typed without a pause",
            ("way", "commands", "seconds"),
            rows,
            (f"medians of {TURNS} turns; load {os.getloadavg()[0]:.1f}",),
        ),
    )
