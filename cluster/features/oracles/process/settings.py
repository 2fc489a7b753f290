"""Reads and writes `oracle.yaml`, the settings of a standalone oracle. `assent oracle run` keeps its options there."""

from __future__ import annotations

import re
from dataclasses import dataclass

from cluster.errors import ConfigError
from cluster.io.settings.reading import read_settings_text
from cluster.io.settings.strict_yaml import SettingsError, parse_settings
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import check_private_file, write_private
from cluster.io.transport import check_endpoint
from cluster.io.walletdb.backend_config import BackendConfig, read_chain, write_chain
from cluster.process.settings.config import read_socks
from cluster.process.settings.oracle_config import read_height
from policy.profile.tree import Fields, Node, ProfileError, need_flag, need_number, need_text

DEFAULT_LISTEN = "tcp://127.0.0.1:7714"

_KEYS = ("version", "network", "allow_mainnet", "key", "listen", "from", "chain", "socks")


@dataclass(frozen=True, slots=True)
class OracleSettings:
    """The contents of oracle.yaml. `key` is the public oracle key, and `first` the first block once it is known."""

    key: bytes = b""
    chain: tuple[BackendConfig, ...] = ()
    listen: str = DEFAULT_LISTEN
    first: int | None = None
    socks: str = ""
    allow_mainnet: bool = False


def store_settings(datadir: DataDir, settings: OracleSettings) -> None:
    """Write oracle.yaml."""
    lines = [
        "# Written by `assent oracle run`, whose options change it. The key belongs to seed.sealed and this network.",
        "version: 1",
        f"network: {datadir.network}",
        *(["allow_mainnet: true"] if settings.allow_mainnet else []),
        f'key: "{settings.key.hex()}"',
        f'listen: "{settings.listen}"',
        *([] if settings.first is None else [f"from: {settings.first}"]),
        *write_chain(settings.chain),
        *([f'socks: "{settings.socks}"'] if settings.socks else []),
    ]
    write_private(datadir.oracle_settings_file, "\n".join([*lines, ""]).encode())


def read_settings(datadir: DataDir) -> OracleSettings:
    """Read oracle.yaml. Raise ConfigError if it is invalid, or StateError if other users can access it."""
    path = datadir.oracle_settings_file
    check_private_file(path)
    try:
        return _settings(Fields(parse_settings(read_settings_text(path), str(path)), _KEYS), datadir.network)
    except ProfileError as wrong:
        raise SettingsError(str(path), wrong.line, wrong.path, wrong.text) from None


def _settings(fields: Fields, network: str) -> OracleSettings:
    need_number(fields.need("version", "write `version: 1`"), 1, 1, "must be 1")
    named = fields.need("network", f"write `network: {network}`")
    if need_text(named, f"must be {network}").lower() != network:
        raise ProfileError(named.line, named.path, f"must be {network}")
    hint = "write the oracle's public key, as 64 hex digits in quotes"
    key, allow = fields.need("key", hint), fields.get("allow_mainnet")
    if not re.fullmatch("[0-9a-f]{64}", need_text(key, hint)):
        raise ProfileError(key.line, key.path, hint)
    return OracleSettings(
        key=bytes.fromhex(need_text(key, hint)),
        chain=read_chain(fields.need("chain", "name a chain backend, as in config.yaml")),
        listen=_listen(fields.get("listen")),
        first=read_height(fields.get("from")),
        socks=read_socks(fields.get("socks")),
        allow_mainnet=need_flag(allow),
    )


def _listen(tree: Node | None) -> str:
    if tree is None:
        return DEFAULT_LISTEN
    try:
        return check_endpoint(need_text(tree, "write tcp://ADDRESS:PORT"), listen=True)
    except ConfigError as wrong:
        raise ProfileError(tree.line, tree.path, str(wrong)) from None
