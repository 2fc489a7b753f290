"""Lets a machine of an in-process world delete its history, with the real sweep on a real database."""

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host.history import HostHistory
from cluster.features.channels.process.history import HistorySweep
from cluster.features.channels.signer.history import MemberHistory
from cluster.io.storage.archive import Archive
from cluster.io.storage.store import Store
from cluster.signer.node.node import Node

DAY_MS = 86_400_000
KEEP_MS = 30 * DAY_MS


def delete_history(world, name, ahead_ms=100 * KEEP_MS, copied=None):
    """Take a snapshot, and sweep with a clock that is `ahead_ms` ahead. Return the deleted records as they were."""
    world.snapshot(name)
    disk, machine, now_ms = world.seats[name].disk, world.seats[name].machine, world.now.wall_ms + ahead_ms
    before = list(disk)

    def commit(body):
        world.perform(
            name, machine.visited(lambda turn: turn.store(body), world.clock(name), world.entropy())
        )
        store.append(disk[store.height :])
        disk[:] = store.read()

    def rules():
        return MemberHistory(machine) if isinstance(machine, Node) else HostHistory(host_of(machine), now_ms)

    with TemporaryDirectory() as folder, Store.create(Path(folder) / "records.sqlite3") as store:
        store.append(disk)
        with closing(Archive(store)) as archive:
            sweep = HistorySweep(store, archive, KEEP_MS, commit)
            while sweep.step(rules(), now_ms, copied):
                pass
    return [old for old, new in zip(before, disk, strict=False) if old != new]
