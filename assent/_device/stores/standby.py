"""Hands a client to another computer, and prepares that computer as its standby."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from msgspec import Struct

from assent._client.client_device import roster_of_node
from assent._client.keeping import kept_client, unlock_store, uses_store
from assent._client.members.known import node_beside
from assent._client.price.source import source_file as price_file
from assent._client.settings.device_access import record_gateway_access
from assent._client.settings.service_config import parse_service_config, read_service_text, service_file
from assent._client.stored_log.faults import explained
from assent._client.stored_log.remote import Remote
from assent._client.stored_log.role import Role, read_role
from assent._client.takeover.choosing import use_store
from assent._client.takeover.starting import begin
from assent._device.directory.datadir import clear_half_made, make_datadir
from assent._device.stores.client_store import ClientStore, warn_if_left
from assent._device.stores.events import Caution
from assent._device.stores.handover import Handover, write_handover
from assent._device.stores.logins import check_client_login, former_store_ids, warn_of_shared_directory
from assent._device.stores.takeover import NO_NODE, catch_up_wallets
from assent.events import Progress
from cluster.errors import ClusterError, ConfigError, StateError
from cluster.io.presence import exists
from cluster.io.settings.reading import read_settings_text
from cluster.io.state_store.config import StoreLocation
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file, write_private
from cluster.process.party import own_identity_beside, public_file, seal_seed
from cluster.process.settings.config import Config, parse_config, read_config, write_config
from cluster.process.settings.config_edit import with_key
from cluster.protocol.keys.sealed import KdfCost
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import Head
from cluster.protocol.roster.public_part import read_public_part

__all__ = ["Standby", "hand_over", "prepare_standby"]


class Standby(Struct, frozen=True):
    """The directory `datadir` can take over `client` from the host `writer`, and has its first `records` records."""

    client: str
    datadir: str
    where: str
    writer: str
    records: int


def hand_over(client: ClientStore, file: Path, progress: Progress) -> str:
    """Write the file for a standby, on the writer, and return its code."""
    datadir = client.datadir
    with client.connected() as remote:
        check_client_login(remote)
        warn_of_shared_directory(datadir, remote.location, progress)
    unlock_store(datadir, client.keys)
    begin(datadir, progress)
    with kept_client(datadir) as party:
        roster = party.need_roster()
        record_gateway_access(party)
    if roster.coordinator(client.keys.beside("coordinator").identity().public) is not None:
        raise ConfigError(
            "this client's seed also gives a coordinator's keys, so no standby may have it; "
            "first replace one of the two with `assent member replace`",
            code="seed-shared",
        )
    head, price = remote.marks.read().head, price_file(datadir)
    handover = Handover(
        seed=client.seed.expose(),
        public=read_file(public_file(datadir)),
        config=write_config(party.config).decode(),
        service=read_service_text(datadir),
        price=read_settings_text(price) if exists(price) else "",
        cluster_id=roster.cluster_id,
        height=head.height,
        hash=head.hash,
        former_store_ids=former_store_ids(datadir),
    )
    return write_handover(file, handover)


def prepare_standby(
    root: Path | None,
    handover: Handover,
    location: StoreLocation | None,
    passphrase_of: Callable[[DataDir | None], bytes],
    cost: KdfCost,
    progress: Progress,
) -> Standby:
    """Make the device at `root` a standby, or bring it up to date if it is one.

    `location` replaces the writer's way to the store. `passphrase_of` returns the verified passphrase of a directory,
    or a new one for None.
    """
    config, seed = parse_config(handover.config, "the writer's config.yaml"), Seed(handover.seed)
    part, device = read_public_part(handover.public), DataDir.locate(root, config.network)
    node = (
        device if exists(device.config_file) and read_config(device).role == "node" else node_beside(device)
    )
    datadir = device if node is None else node.beside("client")
    is_made = _is_made(datadir, config, part.identity)
    config = read_config(datadir) if is_made else _own_config(config, node, handover.cluster_id)
    config = replace(config, state_store=location or config.state_store)
    remote = Remote.open(datadir, seed.keys(config.network), config.state_store, handover.cluster_id)
    with closing(remote), explained(remote.store.where):
        check_client_login(remote, handover.former_store_ids)
        warn_of_shared_directory(datadir, remote.location, progress)
        if not remote.look(Head(handover.height, handover.hash))[1]:
            raise StoreFault(Code.STALE, "it lacks records that the writer's store has")
        if not is_made:
            passphrase = passphrase_of(node)
            clear_half_made(datadir)
            make_datadir(datadir, config, seed, part, passphrase, cost)
        elif node is not None:  # a recovery of only the node may have given that another passphrase
            write_private(datadir.seed_file, seal_seed(seed, passphrase_of(node), cost))
        _copy_settings(datadir, handover, progress)
        use_store(remote, progress)
    warn_if_left(remote, progress)
    catch_up_wallets(datadir, None, progress)
    if node is None:
        progress(NO_NODE)
    records = remote.marks.read().head.height
    return Standby(config.name, str(datadir.path), remote.store.where, read_role(datadir).writer, records)


def _is_made(datadir: DataDir, config: Config, identity: bytes) -> bool:
    """Return True if the directory is this client's standby already. Raise StateError if it is anything else."""
    if not (exists(datadir.config_file) or exists(datadir.database) or exists(datadir.seed_file)):
        return False
    is_standby = uses_store(datadir) and read_role(datadir).role is not Role.WRITER
    if is_standby and exists(datadir.seed_file) and own_identity_beside(datadir.database) == identity:
        return True
    is_half_made = not (exists(datadir.seed_file) or exists(datadir.store_role_file))
    if is_standby and is_half_made and read_config(datadir).name == config.name:
        return False
    raise StateError(
        f"{datadir.path} is in use, and is no standby of {config.name}; choose another computer or --datadir, "
        "or move it away if it has that client's former key",
        code="datadir-exists",
    )


def _own_config(config: Config, node: DataDir | None, cluster_id: bytes) -> Config:
    """Prefer the ways by which the node on this computer reaches the coordinators and the chain."""
    if node is None:
        return config
    if roster_of_node(node).cluster_id != cluster_id:
        raise ConfigError(
            f"the node in {node.path} belongs to another cluster; choose another --datadir",
            code="wrong-cluster",
        )
    own = read_config(node)
    return replace(
        config,
        chain=own.chain or config.chain,
        coordinators=own.coordinators,
        socks=own.socks or config.socks,
    )


def _copy_settings(datadir: DataDir, handover: Handover, progress: Progress) -> None:
    """Write the settings files that this directory does not have yet."""
    if handover.price and not exists(price_file(datadir)):
        write_private(price_file(datadir), handover.price.encode())
    if not handover.service or exists(file := service_file(datadir)):
        return
    if (text := _without_commands(handover.service)) != handover.service:
        what = "`notify`, since it runs a command" if text else "the writer's service.yaml"
        progress(Caution(f"did not copy {what}; write what this computer needs into {file}"))
    write_private(file, text.encode())
    if (http := parse_service_config(text, str(file)).http) and http.certificate:
        progress(
            Caution(f"`http` in {file} has the writer's address and certificate; give it this computer's")
        )


def _without_commands(text: str) -> str:
    """A writer's thief must not get a program run beside this computer's node. Return "" if that cannot be ensured."""

    def has_command(settings: str) -> bool:
        return any(entry.command for entry in parse_service_config(settings, "").notify)

    with suppress(ClusterError):
        text = with_key(text, "notify", []) if has_command(text) else text
        return "" if has_command(text) else text
    return ""
