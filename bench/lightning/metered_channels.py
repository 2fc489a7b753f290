"""An in-process channel cluster that counts the CPU time and the stored bytes of its host and members."""

from __future__ import annotations

import gc
import tempfile
import time
import tracemalloc
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any
from unittest.mock import patch

from worlds.channel_members import HOST
from worlds.forwarding import send_terms
from worlds.many_peers import Many

from cluster.features.channels.signer import judging
from cluster.io.storage.anchor import Anchor
from cluster.io.storage.store import Store
from cluster.protocol.machine.step import Step

TURNS, PAYMENTS = 9, 5
"""In both directions together these make over 256 entries, and so at least one whole state."""

MSAT, PAUSE_MS, IDLE_MS = 5_000_000, 2_000, 10_000


def grown(channels: int) -> Any:
    """Return a cluster with this many channels, each with its own peer, which has paid once."""
    world = Many(books=channels)
    world.watch.look = lambda *_: None
    with patch.object(judging, "MAX_VERDICTS_AN_HOUR", channels + 1):
        for _ in range(channels):
            world.add_peer()
            send_terms(world)
            world.be_paid(world.invoice(MSAT))
    return world


class Meter:
    """Counts the work of a cluster's machines, and commits their records to files in `folder`."""

    def __init__(self, world: Any, party: list[object], folder: Path, stack: ExitStack) -> None:
        self.world, self._party = world, party
        self.cpu_s, self.stored = 0.0, 0
        self.turns: dict[str, list[float]] = defaultdict(list)
        self._first_height = world.hosted().parts.records.state.height
        for name in (HOST, *world.node_names):
            store, machine = stack.enter_context(Store.create(folder / name)), world.seats[name].machine
            anchor = None if name == HOST else Anchor(folder / f"{name}.anchor", bytes(32))
            for method in ("receive", "tick", "visited"):
                setattr(machine, method, partial(self._counted, store, anchor, getattr(machine, method)))

    def _counted(
        self, store: Store, anchor: Anchor | None, method: Callable[..., Step], *args: object
    ) -> Step:
        self._party[0], began_s = store, time.thread_time()
        step = method(*args)
        if step.store:
            head = store.append(step.store)
            if anchor is not None:
                anchor.write(head, 0)
        self.cpu_s += time.thread_time() - began_s
        self.stored += sum(len(record.body) + len(record.side) for record in step.store)
        self._party[0] = None
        return step

    def pay(self) -> None:
        """Pay the newest peer."""
        assert self.world.pay_invoice(self.world.peer_invoice(MSAT)[0]).preimage

    def be_paid(self) -> None:
        """Make an invoice, and let the newest peer pay it."""
        assert isinstance(self.world.be_paid(self.world.invoice(MSAT))[0], bytes)

    def _cost(self, work: Callable[[], None], pause_ms: int) -> tuple[float, float]:
        cpu_s, began_ms = self.cpu_s, self.world.now.monotonic_ms
        work()
        self.world.run(ms=pause_ms)
        return 1_000 * (self.cpu_s - cpu_s), (self.world.now.monotonic_ms - began_ms) / 1_000

    def take_turn(self) -> None:
        """Measure the idle cluster, and payments in each direction."""
        ms, seconds = self._cost(lambda: None, IDLE_MS)
        self.turns["idle"].append(idle := ms / seconds)
        for name, work in (("out", self.pay), ("in", self.be_paid)):
            costs = [self._cost(work, PAUSE_MS) for _ in range(PAYMENTS)]
            self.turns[name].append(sum(ms - idle * seconds for ms, seconds in costs) / PAYMENTS)

    def result(self) -> dict[str, float]:
        """Return the costs of one payment, and a member's memory."""
        payments = 2 * PAYMENTS * len(self.turns["idle"])
        entries = self.world.hosted().parts.records.state.height - self._first_height
        counts = {
            "kB": self.stored / payments / 1_000,
            "entries": entries / payments,
            "MiB": self._member_mib(),
        }
        return {name: median(each) for name, each in self.turns.items()} | counts

    def _member_mib(self) -> float:
        name = self.world.node_names[-1]
        self.world.snapshot(name)
        self._party[0] = self
        tracemalloc.start()
        self.world.restart(name)
        gc.collect()
        size = tracemalloc.get_traced_memory()[0]
        tracemalloc.stop()
        return size / 2**20


def measure(worlds: Sequence[Any], party: list[object]) -> list[dict[str, float]]:
    """Return the costs in each cluster. `party[0]` is set to whose turn it is."""
    with ExitStack() as stack:
        folders = (Path(stack.enter_context(tempfile.TemporaryDirectory())) for _ in worlds)
        meters = [Meter(world, party, folder, stack) for world, folder in zip(worlds, folders, strict=True)]
        gc.freeze()  # or each machine would pay for collecting the objects of all
        for _ in range(TURNS):
            for meter in meters:
                meter.take_turn()
        return [meter.result() for meter in meters]
