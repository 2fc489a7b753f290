"""Create the data directory of one party: a node, coordinator, client or approver."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

from cluster.errors import StateError, UsageError
from cluster.features.pairing.protocol.party import part_of
from cluster.io.presence import exists, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private, write_public
from cluster.io.storage.store import Store
from cluster.process.party import public_file, seal_seed
from cluster.process.settings.config import Config, write_config
from cluster.protocol.keys.sealed import DEFAULT_COST, MAXIMUM_COST, MINIMUM_COST, KdfCost
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import Record
from cluster.protocol.roster.public_part import PublicPart, write_public_part

__all__ = ["anchor_path", "clear_half_made", "kdf_cost", "make_datadir", "make_part", "unused_datadir"]


def unused_datadir(root: Path | None, network: str) -> DataDir:
    """Return the data directory for a new party under `root` (None: the default location).

    Raises:
        StateError: the directory already holds a seed, a database or a configuration.
    """
    datadir = DataDir.locate(root, network)
    for file in (datadir.seed_file, datadir.database, datadir.config_file):
        if exists(file):
            raise StateError(
                f"{file} already exists, so nothing was changed; choose another --datadir",
                code="datadir-exists",
            )
    return datadir


def clear_half_made(datadir: DataDir) -> None:
    """Delete the files left behind when the creation of a data directory was interrupted.

    Use this only if the directory's seed was never saved or shown to the owner.
    """
    leftovers = (
        datadir.config_file,
        public_file(datadir),
        anchor_path(datadir),
        *paths_in(datadir.path, f"{datadir.database.name}*"),
    )
    for file in leftovers:
        file.unlink(missing_ok=True)


def anchor_path(datadir: DataDir) -> Path:
    """Return the default path of a node's anchor file, which detects restored old copies of the data directory.

    The path is next to the data directory, so the file cannot detect that the whole disk was restored. `assent
    doctor` therefore recommends moving it to another disk.
    """
    return datadir.root / f"{datadir.network}.anchor"


def kdf_cost(memory_mib: int | None) -> KdfCost:
    """Return the passphrase key derivation cost that uses `memory_mib` MiB (None: the default cost)."""
    if memory_mib is None:
        return DEFAULT_COST
    least, most = (cost.memory_kib // 1024 for cost in (MINIMUM_COST, MAXIMUM_COST))
    if not least <= memory_mib <= most:
        raise UsageError(
            f"--kdf-memory must be between {least} and {most} MiB, not {memory_mib}",
            code="kdf-memory-out-of-range",
        )
    return KdfCost(memory_mib * 1024, DEFAULT_COST.passes if memory_mib > least else MINIMUM_COST.passes)


def make_part(
    config: Config, seed: Seed, listen: str, roles: tuple[str, ...], person: str = ""
) -> PublicPart:
    """Return the name, role and public keys with which a new cluster member is listed in the roster.

    Args:
        config: the member's role, name and network.
        seed: the seed from which the keys are derived.
        listen: for a coordinator, the endpoint that others connect to.
        roles: the labels by which policies refer to this member. A node has one, and an approver may have
            several.
        person: for a client, the name of the approver who uses it.
    """
    return part_of(seed, config.role, config.name, config.network, roles=roles, listen=listen, person=person)


def make_datadir(
    datadir: DataDir,
    config: Config,
    seed: Seed,
    part: PublicPart,
    passphrase: bytes,
    cost: KdfCost,
    *,
    records: Sequence[Record] = (),
    fill: Callable[[Store], None] = lambda store: None,
) -> None:
    """Create a data directory with its config.yaml, database, public key file and encrypted seed.

    The database is initialised by calling `fill` and then appending `records`. The seed is written last, so an
    interrupted run never leaves a directory that looks complete.
    """
    sealed = seal_seed(seed, passphrase, cost)
    datadir.create()
    before = set(datadir.path.iterdir())
    try:
        write_private(datadir.config_file, write_config(config), replace=False)
        with Store.create(datadir.database) as store:
            fill(store)
            store.append(records)
        identity = seed.keys(config.network).identity()
        write_public(public_file(datadir), write_public_part(part, identity), replace=False)
        if config.role == "coordinator":
            from cluster.features.phone.gateway.app_key import AppKey, store_pin

            store_pin(datadir, AppKey(seed.keys(config.network).gateway_key()).pin)
        write_private(datadir.seed_file, sealed, replace=False)
    except BaseException:
        # A partial directory would block the next attempt, and nothing depends on these files yet.
        for file in set(datadir.path.iterdir()) - before:
            file.unlink()
        raise
