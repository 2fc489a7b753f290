"""Restores a client that has a state store as a standby, since another copy of it may be the writer by now."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import replace

from assent._client.members.known import node_beside
from assent._client.stored_log.faults import explained
from assent._client.stored_log.remote import Remote
from assent._client.stored_log.role import LocalRole, write_role
from assent._client.takeover.taking import take_log
from assent._device.directory.datadir import make_datadir, unused_datadir
from assent._device.recover.client import RecoveredClient, client_records
from assent._device.recover.common import Prompts, RecoveryOptions, part_of_entry, recovered_fields, removed
from assent._device.recover.events import StandbyRestored
from assent._device.stores.events import Caution
from assent.events import Progress
from cluster.errors import ClusterError, ConfigError, StateError
from cluster.io.presence import exists
from cluster.io.state_store import NoSuchKey
from cluster.io.state_store.batches import Batch
from cluster.io.state_store.config import StoreLocation
from cluster.io.state_store.reading import read_chain
from cluster.io.state_store.sealing import HEAD_ROLE
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process import state_mirror
from cluster.process.settings.config import Config, read_config, write_config
from cluster.process.settings.kept_configs import with_kept
from cluster.protocol.keys.seed import Keys
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import Record
from cluster.protocol.roster.roster import RosterError

__all__ = ["become_standby", "finds_log", "recover_stored_client", "save_settings"]

_SAVED = "client-settings"


def finds_log(location: StoreLocation, keys: Keys) -> bool:
    """Return True if the store answers, and has a log for `keys`.

    A store that fails must not lock the owner out. A client that is restored without it is held.
    """
    with suppress(ClusterError):
        return _has_log(location, keys)
    return False


def _has_log(location: StoreLocation, keys: Keys) -> bool:
    """Return True if the owner of `keys` has written to this store. Raise ClusterError if it does not answer."""
    with closing(state_mirror.open_store(location, keys)) as store, suppress(NoSuchKey):
        store.get_object(state_mirror.sealer_of(location, keys).name(HEAD_ROLE))
        return True
    return False


def become_standby(datadir: DataDir, keys: Keys, cluster_id: bytes, progress: Progress) -> None:
    """Make a new directory a standby of the store in its config.yaml, with that store's log if it answers."""
    write_role(datadir, LocalRole(cluster_id=cluster_id))
    config, trouble = read_config(datadir), ""
    # No log is opened before the owner has accepted mainnet, and a takeover fetches it anyway.
    if config.network != "mainnet" or config.allow_mainnet:
        try:
            with closing(Remote.open(datadir, keys)) as remote:
                take_log(remote, progress)
        except (ClusterError, ValueError) as error:  # a standby's thief can write any record
            trouble = str(error)
    progress(StandbyRestored(config.name, trouble))


def recover_stored_client(
    options: RecoveryOptions,
    location: StoreLocation,
    networks: Sequence[str],
    prompts: Prompts,
    progress: Progress,
) -> RecoveredClient:
    """Restore a client that has a seed phrase of its own, from that and its store."""
    seed, where = prompts.seed(), state_mirror.where_of(location)
    candidates = networks if options.network is None else (options.network,)
    network = next((name for name in candidates if _has_log(location, seed.keys(name))), None)
    if network is None:
        raise StateError(
            f"state store {where} has no log for this seed phrase; check the location and the login",
            code="store-empty",
        )
    keys = seed.keys(network)
    roster_store = _stored_roster_store(location, keys)
    roster, identity = roster_store.roster, keys.identity().public
    if roster.standing(identity).is_gone:
        raise removed(roster, identity)
    if (entry := roster.client(identity)) is None or options.name not in ("", entry.name):
        raise ConfigError("this is not that client's seed phrase; check --role and --name", code="wrong-seed")
    datadir = unused_datadir(options.root, network)
    config = replace(_with_saved(Config("client", entry.name, network), datadir), state_store=location)
    part, records = part_of_entry(config, seed, entry), client_records(roster_store.history, (), options)
    make_datadir(datadir, config, seed, part, prompts.new_passphrase(), options.cost, records=records)
    become_standby(datadir, keys, roster.cluster_id, progress)
    seed.wipe()
    if not config.chain:
        progress(Caution("this client names no chain backend; to use your own, run `assent chain use` first"))
    names = tuple(charter.name for charter in roster_store.current_charters())
    return RecoveredClient(*recovered_fields(config, datadir), wallets=names)


def save_settings(node: DataDir, kept: Config) -> None:
    """Leave the settings of a client with a seed phrase of its own beside its node, for `recover_stored_client`."""
    if not exists((place := node.beside(_SAVED)).config_file):
        place.create()
        write_private(place.config_file, write_config(kept))


def _with_saved(config: Config, client: DataDir) -> Config:
    node = node_beside(client)
    if node is None or not exists(node.beside(_SAVED).config_file):
        return config
    return with_kept(config, read_config(node.beside(_SAVED)))


def _stored_roster_store(location: StoreLocation, keys: Keys) -> RosterStore:
    records: list[Record] = []

    def take(batch: Batch) -> None:
        records.extend(
            record for record in batch.records if record.kind in {"roster", "roster-link", "wallet"}
        )

    with closing(state_mirror.open_store(location, keys)) as store, explained(store.where):
        read_chain(store, state_mirror.sealer_of(location, keys), take, is_live=True)
    with suppress(RosterError, ValueError):
        if (roster_store := RosterStore.of(records, NO_ID)) is not None:
            return roster_store
    raise StateError("the state store has no valid member list; recover with --backup", code="invalid-roster")
