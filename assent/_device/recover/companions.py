"""Restore the coordinator and client of the device that ran `assent start`, whose seeds derive from the node's."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from assent._client.client_device import first_client
from assent._client.keeping import uses_store
from assent._device.directory.datadir import make_datadir
from assent._device.recover.client import client_records
from assent._device.recover.common import RecoveryOptions, part_of_entry
from assent._device.recover.coordinator import coordinator_records
from assent._device.recover.events import CompanionRemoved, CompanionRestored, StandbyNotRestored
from assent._device.recover.settings import restored_config
from assent._device.recover.stored_client import become_standby, save_settings
from assent.events import Progress
from cluster.devices.taking import Read
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import own_identity_beside, seal_seed
from cluster.process.settings.config import COMPANION_ROLES, Config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.history import History
from cluster.protocol.roster.public_part import own_entry
from cluster.protocol.roster.roster import ClientEntry, CoordinatorEntry, Roster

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
    """Restore the coordinator and client whose keys derive from `node_seed`, and return their roles.

    A directory left by an interrupted recovery is kept, with the new passphrase. A client that has a state store
    becomes a standby. Otherwise that of a computer that joined waits for `assent client enable`.
    """
    roles = []
    stored = kept["client"] if "client" in kept and kept["client"].state_store else None
    for role in COMPANION_ROLES:
        seed, datadir = node_seed.beside(role), node.beside(role)
        keys = seed.keys(roster.network)
        if (entry := _entry(roster, role, keys.identity().public, stored, progress)) is None:
            continue
        roles.append(role)
        config = restored_config(Config(role, entry.name, roster.network), kept)
        if exists(datadir.seed_file):
            _check_same_party(datadir, entry.identity)
            write_private(datadir.seed_file, seal_seed(seed, passphrase, options.cost))
            if uses_store(datadir) and not exists(datadir.store_role_file):
                become_standby(datadir, keys, roster.cluster_id, progress)
            continue
        part = part_of_entry(config, seed, entry)
        own_entry(roster, part)
        is_client = role == "client"
        records = client_records(history, backups, options) if is_client else coordinator_records(history)
        make_datadir(datadir, config, seed, part, passphrase, options.cost, records=records)
        if config.state_store is None:
            progress(CompanionRestored(role, entry.name))
        else:
            become_standby(datadir, keys, roster.cluster_id, progress)
        seed.wipe()
    if stored is not None and "client" not in roles:
        save_settings(node, stored)
    return tuple(roles)


def _entry(
    roster: Roster, role: str, identity: bytes, stored: Config | None, progress: Progress
) -> ClientEntry | CoordinatorEntry | None:
    """Return the companion to restore. `stored` has the settings of the device's client, if that had a store."""
    if roster.standing(identity).is_gone:
        progress(CompanionRemoved(role, roster.name_of(identity)))
    if role == "coordinator":
        return roster.coordinator(identity)
    entry = roster.client(identity)
    if stored is None:
        return entry if first_client(roster) in {None, entry} else None
    if entry is None or entry.name != stored.name:
        progress(StandbyNotRestored(stored.name))
        return None
    return entry


def _check_same_party(datadir: DataDir, identity: bytes) -> None:
    if own_identity_beside(datadir.database) != identity:
        raise StateError(
            f"{datadir.path} was created from a different seed; recover into a new --datadir",
            code="datadir-exists",
        )
