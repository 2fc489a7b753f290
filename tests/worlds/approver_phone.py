"""Moves an approver of a cluster of real processes onto the phone's own code, which connects through the gateway."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from worlds.phone_owner import PhoneOwner, SocketWorld

from assent.demo.local_cluster import NETWORK, LocalCluster
from cluster.features.phone.device.device import DEVICE_VERSION, DeviceRecord, keep_device, sealed
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, unseal_seed
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import note

SECRET = b"f" * 32


@contextmanager
def approver_phone(cluster: LocalCluster, name: str, gateway: str) -> Iterator[PhoneOwner]:
    """Yield the owner of an unlocked phone with the seed and the roster of the approver `name`."""
    datadir, world = DataDir(cluster.datadir(name), NETWORK), SocketWorld()
    seed = sealed(unseal_seed(datadir, f"the passphrase of {name}".encode()), SECRET, world)
    with opened(datadir, "person") as party:
        world.records.append(note(RosterRecord(world.now().wall_ms, encode(party.need_roster()))))
    world.things |= keep_device(DeviceRecord(DEVICE_VERSION, "person", name, seed, b"id", NETWORK, gateway))
    owner = PhoneOwner(world, SECRET)
    try:
        owner.does(lambda: owner.phone.live(SECRET))
        yield owner
    finally:
        owner.closes()
