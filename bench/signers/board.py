"""Measures the CPU time in which a node catches up on statements, with its records on disk.

Storing 10,000 and delivering their receipts took 6.1 s, and 100,000 took 72 s, in one run on two idle cores of a 2
GHz Xeon with Python 3.14.
"""

import tempfile
import time
from pathlib import Path

from worlds.boards import sign
from worlds.changing import HEAD
from worlds.members import MemberWorld

from bench.table import Table
from cluster.io.storage.store import Store
from cluster.protocol.messages.changes.board import StatementKind

COUNTS = 10_000, 100_000
LIMIT_S, LIMIT_RATIO = 10, 12
SPARE = "node1"


class TimedWorld(MemberWorld):
    """Adds up the CPU time of one node's steps and commits."""

    clients = ("client", "shop")
    store = None
    spent_s = 0.0

    def restart(self, name):
        super().restart(name)
        if name == SPARE and self.store is not None:
            node = self.node(name)
            node.receive, node.tick = self._timed(node.receive), self._timed(node.tick)

    def _timed(self, handle):
        def timed(*arguments):
            started = time.process_time()
            step = handle(*arguments)
            if step.store:
                self.store.append(step.store)
            self.spent_s += time.process_time() - started
            return step

        return timed


def catch_up(count):
    """Return the CPU seconds until a node has `count` stops and has delivered its receipts."""
    world = TimedWorld(HEAD, 2, 2)
    world.make_wallet()
    for name in world.node_names:
        world.stop(name)
    for client in world.clients:
        sign(world, client, StatementKind.TAG_WITHDRAWAL, count // 2)
    board = world.coordinator.board
    world.run(lambda: board.count >= count, ms=600_000)
    for client in world.clients:
        world.stop(client)
    with tempfile.TemporaryDirectory() as folder, Store.create(Path(folder) / "node.db") as world.store:
        world.restart(SPARE)
        if not world.run(lambda: board.count >= 2 * count, ms=600_000):
            raise RuntimeError("the node did not catch up")
    return world.spent_s


def tables():
    """Yield the table of catching up."""
    seconds = [catch_up(count) for count in COUNTS]
    yield Table(
        "board",
        "A node catches up on the board",
        ("statements", "CPU s", "ratio"),
        tuple((count, spent, spent / seconds[0]) for count, spent in zip(COUNTS, seconds, strict=True)),
        (
            f"With a receipt for each, and commits to disk. The limits are {LIMIT_S} s and a ratio of {LIMIT_RATIO}.",
        ),
        has_failed=seconds[0] >= LIMIT_S or seconds[1] > LIMIT_RATIO * seconds[0],
    )
