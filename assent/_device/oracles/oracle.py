"""Set up and inspect a standalone oracle, whose data directory is `oracle/NETWORK` below `--datadir`."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

from msgspec import Struct, convert

from assent._device.directory.locating import NETWORKS, RETIRED, SUCCESSOR
from assent._device.problems import Problem, ProblemCode
from chain.source import ChainFault
from cluster.errors import ChainError, ConfigError, StateError, UsageError, one_line
from cluster.features.oracles.process.attest_thread import serves_blocks
from cluster.features.oracles.process.settings import OracleSettings, read_settings, store_settings
from cluster.features.oracles.process.standalone import StandaloneStatus
from cluster.features.pairing.protocol.mainnet import MAINNET, check_acknowledgement
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.transport import check_endpoint
from cluster.io.walletdb.backend_config import BackendConfig, CoreBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.process.control_socket import control_call
from cluster.process.hardening import MEMORY_BYTES, lock_memory, raise_descriptors
from cluster.process.party import read_own_part, seal_seed
from cluster.process.sandbox import deny_reading
from cluster.process.settings.config import COMPANION_ROLES, read_config
from cluster.protocol.keys.sealed import KdfCost
from cluster.protocol.keys.seed import Seed
from curve import SecretScalar

__all__ = [
    "OracleKey",
    "OracleOptions",
    "Secrets",
    "check_options",
    "hide_members",
    "node_oracle_key",
    "open_oracle",
    "place_for_oracle",
    "standalone_key",
    "standalone_problems",
    "standalone_status",
]


@dataclass(frozen=True, slots=True)
class OracleOptions:
    """The options of `assent oracle run`. None keeps the stored setting."""

    chain: tuple[BackendConfig, ...] | None = None
    listen: str | None = None
    first: int | None = None
    socks: str | None = None


@dataclass(frozen=True, slots=True)
class Secrets:
    """How to get the passphrase of a new seed, and to open a stored one. `on_swap_risk` is as for `load_keys`."""

    new_passphrase: Callable[[], bytes]
    cost: KdfCost
    unlock: Callable[[DataDir], Seed]
    on_swap_risk: Callable[[str], None]


class OracleKey(Struct, frozen=True):
    """An oracle's public key. `kind` is `standalone` or `node`. `is_on` is False if a node lacks `oracle: true`."""

    kind: str
    name: str
    network: str
    key: str
    is_on: bool


def place_for_oracle(root: Path | None, network: str) -> DataDir:
    """Return the data directory that a new oracle gets."""
    return DataDir.locate(root, network).beside("oracle")


def check_options(datadir: DataDir, options: OracleOptions) -> None:
    """Raise UsageError or ConfigError for options that cannot work, before anything is created."""
    if options.listen is not None:
        check_endpoint(options.listen, listen=True)
    if options.chain == () or (options.chain is None and not exists(datadir.oracle_settings_file)):
        raise UsageError(
            "an oracle needs a chain backend of its own; give --network and --chain URL, "
            "such as --chain http://127.0.0.1:8332",
            code="missing-option",
        )
    if options.chain is not None and not serves_blocks(options.chain):
        raise UsageError(
            "--chain: an Electrum server serves no whole blocks; name Bitcoin Core's RPC or a P2P node",
            code="no-backend",
        )


def open_oracle(
    datadir: DataDir, options: OracleOptions, secrets: Secrets, ask_mainnet: Callable[[], str]
) -> tuple[OracleSettings, SecretScalar]:
    """Return the settings and the secret key of the oracle in the locked `datadir`, which gets a seed if it is new.

    Changed options are tested with the backend, and then stored. Without any, a backend that is down stops nothing.
    """
    stored = read_settings(datadir) if exists(datadir.oracle_settings_file) else OracleSettings()
    settings = replace(
        stored,
        chain=options.chain or stored.chain,
        listen=options.listen or stored.listen,
        first=stored.first if options.first is None else options.first,
        socks=stored.socks if options.socks is None else options.socks,
    )
    if not serves_blocks(settings.chain):
        raise ConfigError(
            f"{datadir.oracle_settings_file}: chain: name Bitcoin Core's RPC or a P2P node", code="no-backend"
        )
    if datadir.network == MAINNET and not settings.allow_mainnet:
        check_acknowledgement(ask_mainnet())
        settings = replace(settings, allow_mainnet=True)
    if (settings.chain, settings.first, settings.socks) != (stored.chain, stored.first, stored.socks):
        _check_backend(datadir, settings, None if settings.first == stored.first else settings.first)
    secret = _secret_key(datadir, secrets, may_create=not stored.key)
    settings = replace(settings, key=secret.point().xonly())
    if stored.key not in (b"", settings.key):
        raise StateError(
            f"{datadir.seed_file}: this seed does not match the key in {datadir.oracle_settings_file}",
            code="wrong-seed",
        )
    if settings != stored:
        store_settings(datadir, settings)
    return settings, secret


def _check_backend(datadir: DataDir, settings: OracleSettings, new_first: int | None) -> None:
    try:
        with closing(
            connect_backends(datadir.headers_file, datadir.network, settings.chain, settings.socks)
        ) as source:
            lowest = max(source.first, source.stored_from)
    except ChainFault as fault:
        raise ChainError(f"{fault}; check --chain and --network", code="backend-unreachable") from None
    if new_first is not None and new_first < lowest:
        raise UsageError(
            f"--from {new_first}: blocks before {lowest} cannot be read, because they are pruned or older than "
            "the first known header; give that height or a later one",
            code="oracle-first-block",
        )


def _secret_key(datadir: DataDir, secrets: Secrets, *, may_create: bool) -> SecretScalar:
    raise_descriptors()
    if fault := lock_memory(MEMORY_BYTES):
        secrets.on_swap_risk(fault)
    if may_create and not exists(datadir.seed_file):
        seed = Seed(os.urandom(32))
        write_private(
            datadir.seed_file, seal_seed(seed, secrets.new_passphrase(), secrets.cost), replace=False
        )
    else:
        seed = secrets.unlock(datadir)
    secret = seed.keys(datadir.network).oracle_key()
    seed.wipe()
    return secret


def hide_members(datadir: DataDir, settings: OracleSettings) -> str:
    """Deny this process the data of any cluster member beside it. Return "" on success, or why that is impossible."""
    needed = [datadir.path.resolve()] + [
        file.resolve()
        for backend in settings.chain
        if isinstance(backend, CoreBackend)
        for file in (backend.cookie_file, backend.password_file)
        if file is not None
    ]
    members = (datadir.root.parent / name for name in (*NETWORKS, *COMPANION_ROLES, SUCCESSOR, RETIRED))
    return deny_reading(
        *(path for path in members if not any(own.is_relative_to(path.resolve()) for own in needed))
    )


def standalone_status(datadir: DataDir) -> StandaloneStatus:
    """Ask the running oracle for its state."""
    try:
        return convert(control_call(datadir.control_socket, {"do": "status"}), StandaloneStatus)
    except StateError:
        raise StateError(
            f"{datadir.path}: the oracle is not running; start it with `assent oracle run`",
            code="not-running",
        ) from None


def standalone_problems(datadir: DataDir) -> list[Problem]:
    """Return what keeps a standalone oracle from signing. Raise ConfigError if its settings are invalid."""
    read_settings(datadir)
    try:
        silent = standalone_status(datadir).silent
    except StateError:
        return [
            Problem(ProblemCode.STOPPED, "the oracle is not running", "run `assent oracle run --background`")
        ]
    text, do = (
        f"the oracle signs nothing: {one_line(silent)}",
        "see `assent pages run-a-node#run-an-oracle`",
    )
    return [Problem(ProblemCode.OWN_ORACLE_SILENT, text, do)] if silent else []


def standalone_key(datadir: DataDir) -> OracleKey:
    """Return the key of a standalone oracle. That needs no passphrase."""
    key = read_settings(datadir).key.hex()
    return OracleKey("standalone", f"oracle-{key[:8]}", datadir.network, key, is_on=True)


def node_oracle_key(datadir: DataDir, unlock: Callable[[DataDir], Seed]) -> OracleKey:
    """Return the key with which a node signs as an oracle, whether it is running or not."""
    config = read_config(datadir)
    if config.role != "node":
        raise ConfigError(
            f"{datadir.path}: this is a {config.role}'s data directory, and only a node can be an oracle; "
            "`assent oracle run` makes a standalone one",
            code="wrong-role",
        )
    seed = unlock(datadir)
    keys = seed.keys(config.network)
    identity, key = keys.identity().public, keys.oracle_key().point().xonly()
    seed.wipe()
    if identity != read_own_part(datadir, config).identity:
        raise StateError(f"{datadir.seed_file}: this is not the seed of {config.name}", code="wrong-seed")
    return OracleKey("node", config.name, config.network, key.hex(), config.oracle)
