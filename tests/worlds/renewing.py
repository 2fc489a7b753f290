"""A simulated cluster whose first device takes a new seed phrase, and that device as real data directories."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from hashlib import sha256
from itertools import count
from pathlib import Path

import pytest
from msgspec.structs import replace
from worlds.members import DAY_MS
from worlds.seeded import SeededNodeWorld, seed_of
from worlds.world import Seat

from assent._device.directory.datadir import kdf_cost, make_datadir, make_part
from assent._device.renewal import renewal
from cluster.features.pairing.protocol.admission.messages import Seat as OfferedSeat
from cluster.io.state_store.config import DirectoryLocation
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.settings.config import Config
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Edits, Member, NodeEdits

PASSPHRASE = b"horse"
ENDPOINT = "tcp://127.0.0.1:5555"
SEATS = (
    OfferedSeat("node", "node0", ("node0",)),
    OfferedSeat("client", "node0-client"),
    OfferedSeat("coordinator", "node0-coordinator", endpoint=ENDPOINT),
)
CRASHED = 9


class RenewingWorld(SeededNodeWorld):
    """A seeded world that began four days ago, with the names that `assent start` gives. node0 becomes `new0`."""

    start_ms = time.time_ns() // 1_000_000 - 4 * DAY_MS

    def _roster(self):
        roster = super()._roster()
        return replace(
            roster,
            coordinators=(replace(roster.coordinators[0], name="node0-coordinator"),),
            clients=(replace(roster.clients[0], name="node0-client"),),
        )

    def renewal(self, way: Exit = Exit.RENEWED) -> NodeEdits:
        """Return the change that gives node0, its client and its coordinator the keys of `new0`."""
        added = self._heir("client", "client", ""), self._heir("coord", "coordinator", ENDPOINT)
        others = Edits(added, tuple(member.replaces for member in added))
        return self.node_edits("node0", self.new_node("new0", replaces="node0"), others=others, node0=way)

    def _heir(self, seat: str, kind: str, endpoint: str) -> Member:
        keys, old = seed_of("new0").beside(kind).keys("regtest"), self.key(seat)
        identity, transport = keys.identity().public, keys.transport().public
        self.seats[f"new-{seat}"] = Seat(f"new-{seat}", keys.identity())
        self._by_key[identity] = f"new-{seat}"
        return Member(kind, f"node0-{kind}", identity, transport, endpoint=endpoint, replaces=old)

    def write_device(self, root: Path, **settings) -> DataDir:
        """Write the disks of node0, the client and the coordinator as the data directories of one device."""
        datadir = DataDir(root, "regtest")
        for seat, role in (("node0", "node"), ("client", "client"), ("coord", "coordinator")):
            place = datadir if role == "node" else datadir.beside(role)
            config = (
                Config(role, seat, "regtest", **settings)
                if role == "node"
                else Config(role, f"node0-{role}", "regtest")
            )
            listen, roles = ENDPOINT if role == "coordinator" else "", (seat,) if role == "node" else ()
            seed = seed_of(seat)
            part = make_part(config, seed, listen, roles)
            make_datadir(place, config, seed, part, PASSPHRASE, kdf_cost(19), records=self.seats[seat].disk)
        return datadir


@pytest.fixture(autouse=True)
def quick_passphrase_hash(monkeypatch):
    monkeypatch.setattr(
        "cluster.protocol.keys.sealed._derive_key", lambda text, salt, cost: sha256(text + salt).digest()
    )


def device_of(world: RenewingWorld, root: Path) -> DataDir:
    datadir = world.write_device(root / "device", state_store=DirectoryLocation(root / "store", "chosen"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(renewal, "Seed", lambda entropy: seed_of("new0"))
        keys = renewal.make_successor(datadir, SEATS, PASSPHRASE, lambda name, words: None, 19)
    assert all(world.roster_store("coord").history.current.has(key.identity) for key in keys)
    return datadir


def killed_at(step: int, act: Callable[[], object]) -> bool:
    """Run `act` in a process that is killed before its change of the disk with this number. Return True if it was."""
    if pid := os.fork():
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        assert status in {0, CRASHED}
        return status == CRASHED
    steps = count()

    def dying(real):
        return lambda *args, **named: os._exit(CRASHED) if next(steps) == step else real(*args, **named)

    try:
        for name in ("rename", "replace", "mkdir", "rmdir", "unlink"):
            setattr(os, name, dying(getattr(os, name)))
        Store.append = dying(Store.append)
        act()
        os._exit(0)
    finally:
        os._exit(1)
