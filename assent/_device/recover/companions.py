"""Restore the coordinator and client of the device that ran `assent start`, whose seeds derive from the node's."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from assent._client.client_device import first_client
from assent._device.datadir import make_datadir
from assent._device.recover.client import client_records
from assent._device.recover.common import RecoveryOptions, part_of_entry
from assent._device.recover.coordinator import coordinator_records
from assent._device.recover.events import CompanionRemoved, CompanionRestored
from assent._device.recover.settings import restored_config
from assent.events import Progress
from cluster.devices.taking import Read
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.config import COMPANION_ROLES, Config
from cluster.process.party import own_identity_beside, seal_seed
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.history import History
from cluster.protocol.roster.public_part import own_entry
from cluster.protocol.roster.roster import Roster

__all__ = ["recover_companions"]


def recover_companions(
    options: RecoveryOptions,
    node: DataDir,
    node_seed: Seed,
    history: History,
    roster: Roster,
    passphrase: bytes,
    backups: Sequence[Read],
    kept: Mapping[str, Config],
    progress: Progress,
) -> tuple[str, ...]:
    """When restoring a node, also restore the coordinator and client that ran on the same device. Return their
    roles.

    They are recognised in the roster by their keys, which derive from `node_seed`. Their data directories go
    inside the node's. A directory left by an interrupted recovery is kept, and its seed is re-encrypted with
    `passphrase`. The client of a computer that joined needs no directory until `assent client enable` makes one.
    A companion that has been removed or replaced is not restored.
    """
    roles = []
    for role in COMPANION_ROLES:
        seed, datadir = node_seed.beside(role), node.beside(role)
        identity = seed.keys(roster.network).identity().public
        if roster.has_left(identity):
            progress(CompanionRemoved(role, roster.name_of(identity)))
        entry = roster.coordinator(identity) or roster.client(identity)
        if entry is None or (role == "client" and first_client(roster) not in {None, entry}):
            continue
        roles.append(role)
        if datadir.seed_file.exists():
            _check_same_party(datadir, identity)
            write_private(datadir.seed_file, seal_seed(seed, passphrase, options.cost))
            continue
        config = restored_config(Config(role, entry.name, roster.network), kept)
        part = part_of_entry(config, seed, entry)
        own_entry(roster, part)
        is_client = role == "client"
        records = client_records(history, backups, options) if is_client else coordinator_records(history)
        make_datadir(datadir, config, seed, part, passphrase, options.cost, records=records)
        seed.wipe()
        progress(CompanionRestored(role, entry.name))
    return tuple(roles)


def _check_same_party(datadir: DataDir, identity: bytes) -> None:
    if own_identity_beside(datadir.database) != identity:
        raise StateError(
            f"{datadir.path} was created from a different seed; recover into a new --datadir",
            code="datadir-exists",
        )
