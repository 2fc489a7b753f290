"""Put to use the client of a computer that joined a wallet.

The roster lists that client from the start, and its key derives from the node's seed. But it gets a data directory
only on its owner's command. Until then the first device tracks all payments, and so recognises every repeat.

No command falls back to it by itself. The first device may have accepted a request that it did not answer, and
idempotency keys belong to one client, so a silent fallback could pay twice.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import replace

from assent._client.client_device import first_client
from assent._client.keeping import uses_store
from assent._client.members.roster_stores import present_roster
from assent._client.relayed.connection import RelayError, ServiceConnection
from assent._client.relayed.reading import fetch_report
from assent._client.stored_log.role import Role, read_role, standby_text
from assent._device.directory.datadir import clear_half_made, make_datadir, make_part
from assent._device.recover.stored_client import become_standby, finds_log
from assent.events import ignore
from assent.node import Node
from cluster.devices.client_wallets import ClientWallets
from cluster.devices.taking import import_records
from cluster.errors import ClusterError, ConfigError, Refused, StateError
from cluster.io.presence import exists
from cluster.io.state_store.config import StoreLocation
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config, read_config
from cluster.protocol.keys.sealed import KdfCost
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.copies import (
    history_of,
    joint_history,
    open_backup,
    roster_records,
    verified_history,
)
from cluster.protocol.messages.states import Stage
from cluster.protocol.records.client.own import ProgramsHeld
from cluster.protocol.records.journal import WalletCreationTime
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup import made_ms_in

__all__ = ["enable_client", "wallet_records"]

_SILENT = frozenset(
    {"coordinator-unreachable", "service-not-running", "malformed-reply", "no-serving-client"}
)


def enable_client(
    datadir: DataDir, confirm: Callable[[], bool], unlock: Callable[[], tuple[bytes, Seed]], cost: KdfCost
) -> str:
    """Create the data directory of the client beside the running node in `datadir`, and return the client's name.

    `confirm` asks the owner whether to go on, and `unlock` returns the node's passphrase and seed. Raise Refused
    while the first device's wallet service answers.
    """
    config, target, node = read_config(datadir), datadir.beside("client"), Node(datadir)
    if config.role != "node":
        raise ConfigError(f"{datadir.path}: run this command on a computer with a node", code="wrong-role")
    if exists(target.seed_file):
        _refuse_standby(target)
        return read_config(target).name
    roster = present_roster(node)
    wallets = [wallet.name for wallet in node.wallets() if wallet.stage == Stage.COMPLETE]
    if wallets and first_client(roster) is not None:
        _check_service_is_silent(datadir, wallets[0])
    if not confirm():
        raise Refused("not confirmed, so nothing was changed", code="not-confirmed")
    passphrase, node_seed = unlock()
    seed = node_seed.beside("client")
    node_seed.wipe()
    entry = roster.client(seed.keys(roster.network).identity().public)
    if entry is None:
        raise StateError(
            "the cluster has no client for this computer; see `assent member add`", code="not-in-roster"
        )
    own = replace(_client_config(config, entry.name), state_store=_own_store(config, seed))
    clear_half_made(target)
    part, records = make_part(own, seed, "", (), entry.person), _records(node, roster, wallets)
    make_datadir(target, own, seed, part, passphrase, cost, records=records)
    if own.state_store is not None:
        become_standby(target, seed.keys(roster.network), roster.cluster_id, ignore)
    seed.wipe()
    _refuse_standby(target)
    return entry.name


def _refuse_standby(client: DataDir) -> None:
    if uses_store(client) and (role := read_role(client)).role is not Role.WRITER:
        raise StateError(standby_text(role), code="not-writer")


def _own_store(node: Config, seed: Seed) -> StoreLocation | None:
    """Return the node's store if this client has a log there, as after the loss of the client's folder."""
    if node.state_store is None:
        return None
    location = replace(node.state_store, store_id="")
    return location if finds_log(location, seed.keys(node.network)) else None


def _check_service_is_silent(datadir: DataDir, wallet: str) -> None:
    connection = ServiceConnection.open(datadir, wallet)
    try:
        fetch_report(connection, with_history=False)
    except ClusterError as error:
        if isinstance(error, RelayError) and error.code in _SILENT:
            return
    raise Refused(
        "the first device's wallet service is running, and tracks this computer's payments too; nothing was changed",
        code="first-device-answers",
    )


def _client_config(node: Config, name: str) -> Config:
    """Return settings with which the client reaches the coordinator and the chain as the node does."""
    config = Config("client", name, node.network, node.allow_mainnet)
    return replace(config, chain=node.chain, coordinators=node.coordinators, socks=node.socks)


def _records(node: Node, roster: Roster, wallets: list[str]) -> list[Record]:
    backups = [open_backup(node.backup(name).file.encode()) for name in wallets]
    history = joint_history([verified_history(roster.first), *(history_of(backup) for backup, _ in backups)])
    at_ms = time.time_ns() // 1_000_000
    held = [note(ProgramsHeld(at_ms))] if wallets else []  # it knows none of the first device's keys
    return [*roster_records(history, at_ms), *wallet_records(node, dict.fromkeys(wallets, (0, 0))), *held]


def wallet_records(node: Node, used: Mapping[str, tuple[int, int]]) -> list[Record]:
    """Return the records that give a new client a node's wallets. `used` has their first unused indexes, by name."""
    at_ms, files = time.time_ns() // 1_000_000, [node.backup(name).file.encode() for name in used]
    backups = [open_backup(file) for file in files]
    records = import_records(
        backups, ClientWallets(), at_ms, lambda wallet: used.get(wallet.charter.name, (0, 0))
    )
    for file, (_, wallet) in zip(files, backups, strict=True):
        if created_ms := made_ms_in(file):
            records.append(note(WalletCreationTime(at_ms, created_ms), wallet.wallet_id))
    return records
