"""Parses and writes a data directory's `config.yaml`, which `assent init` creates and the owner may edit.

Every command reads this file, so the parser of each optional section is imported only if that section is
present.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from cluster.errors import ConfigError
from cluster.io.presence import exists
from cluster.io.settings.reading import read_settings_text
from cluster.io.settings.strict_yaml import SettingsError, parse_settings
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import check_private_file
from cluster.protocol.roster.roster import NAME
from policy.profile.tree import (
    Fields,
    Node,
    ProfileError,
    Scalar,
    need_flag,
    need_items,
    need_number,
    need_text,
)
from policy.profile.tree import Mapping as Group
from policy.profile.units import DURATION, NotAQuantity

if TYPE_CHECKING:
    from cluster.io.state_store.config import StoreLocation
    from cluster.io.walletdb.backend_config import BackendConfig
    from cluster.process.settings.gateway_config import GatewayConfig

__all__ = [
    "COMPANION_ROLES",
    "FIRST_ROLES",
    "ROLES",
    "Config",
    "parse_config",
    "read_config",
    "read_role",
    "write_config",
]

FIRST_ROLES = ("node", "coordinator", "client", "person")
"""The roles that the first roster can have. A viewer is added to a cluster later."""

ROLES = (*FIRST_ROLES, "viewer")

COMPANION_ROLES = ("coordinator", "client")
"""The roles beside the node on the device that ran `assent start`. The node's seed phrase restores them too."""

CONFIG_VERSION = 1
"""The format version of config.yaml."""

_KEYS = (
    *("version", "role", "name", "network", "allow_mainnet", "bind"),
    *("state_store", "anchor", "chain", "coordinators", "open_requests", "door", "tell", "socks"),
    *("oracle", "oracle_from", "oracles", "lightning_listen", "member_listen", "keep_channel_history"),
    "always_ask",
)

_OWNERS = {
    **dict.fromkeys(("state_store", "oracle", "oracle_from", "member_listen", "always_ask"), "node"),
    **dict.fromkeys(("door", "tell", "oracles", "lightning_listen"), "coordinator"),
}
"""The keys that only one role may have."""

_MAX_OPEN_REQUESTS = 10_000

_MOVED = "write a coordinator's name and current endpoint, like `{home-coordinator: tcp://192.168.1.30:7711}`"

_TELL = "write a command and its arguments, like [/usr/bin/ntfy, publish, our-wallet, approval needed]"

_LISTEN = "write an IP address of this machine and a port, like 0.0.0.0:9735"

_MEMBER = "write the endpoint at which the other members reach this node, like tcp://192.168.1.20:7715"

KEEP_ADVICE = "write `forever`, or a time like `30d` (also s, min, h, w) of at most ten years"

_MAX_ENDPOINT = 255

_ANCHOR = "write the full path of a file, like /media/key/assent.anchor"


@dataclass(frozen=True, slots=True)
class Config:
    """The settings in config.yaml.

    Attributes:
        bind: the address a coordinator or a member listens at, if it differs from its public endpoint.
        state_store: where a node or a client keeps an encrypted copy of its record log, or None.
        anchor: the path of a node's anchor file (rollback detection), or "".
        chain: the chain backends. If empty, a node uses none, and other roles use peers from the DNS seeds.
        coordinators: new endpoints of coordinators that have moved, by name. The roster's keys still apply.
        open_requests: the limit on one client's open requests at a node or coordinator, or 0 for the default.
        door: a coordinator's gateway for phones, or None.
        tell: the command that a coordinator runs when a request needs someone's reply.
        socks: the SOCKS5 proxy (`host:port`) for onion services and for chain backends outside the local network.
            If "", Tor's default proxy is used, for onion services only.
        oracle: whether a node is a UTXO oracle.
        oracle_from: the height of that oracle's first block, or None to let it choose.
        oracles: the endpoints of the standalone oracles that a coordinator asks.
        lightning_listen: the address (`ADDRESS:PORT`) at which the host of a channel wallet accepts peers, or "".
        member_listen: the endpoint at which the other members of a node's channel wallets reach it, or "".
        keep_channel_history_ms: the age at which unneeded records about channels are deleted, or 0 for never.
        always_ask: True if a node asks its owner even where its policy would approve, as a phone does.
    """

    role: str
    name: str
    network: str
    allow_mainnet: bool = False
    bind: str = ""
    state_store: StoreLocation | None = None
    anchor: str = ""
    chain: tuple[BackendConfig, ...] = ()
    coordinators: Mapping[str, str] = field(default_factory=dict)
    open_requests: int = 0
    door: GatewayConfig | None = None
    tell: tuple[str, ...] = ()
    socks: str = ""
    oracle: bool = False
    oracle_from: int | None = None
    oracles: tuple[str, ...] = ()
    lightning_listen: str = ""
    member_listen: str = ""
    keep_channel_history_ms: int = 0
    always_ask: bool = False

    @property
    def is_client_or_viewer(self) -> bool:
        """True if the directory has a client's data. A viewer has the same, but cannot ask for anything."""
        return self.role in {"client", "viewer"}


def write_config(config: Config) -> bytes:
    """Serialize a configuration as a commented config.yaml."""
    from cluster.io.state_store.config import quoted, write_store_location
    from cluster.process.settings.gateway_config import write_gateway, written_list

    lines = [
        "# Settings of this data directory. Its keys belong to this name and network, so do not change those.",
        f"version: {CONFIG_VERSION}",
        f"role: {config.role}",
        f"name: {config.name}",
        f"network: {config.network}",
    ]
    if config.network == "mainnet":
        lines += [
            "# Mainnet uses real money. Read docs/security/threats.md, then set this to true.",
            f"allow_mainnet: {str(config.allow_mainnet).lower()}",
        ]
    if config.member_listen:
        lines += [
            "# The endpoint at which the other members of a channel wallet reach this node.",
            f'member_listen: "{config.member_listen}"',
        ]
    if config.bind:
        lines += [
            "# The address to listen at, if it differs from the public endpoint (NAT).",
            f"bind: {config.bind}",
        ]
    if config.coordinators:
        lines += [
            "# Current endpoints of coordinators that have moved since they joined.",
            "coordinators:",
        ]
        lines += [f"  {name}: {endpoint}" for name, endpoint in config.coordinators.items()]
    if config.chain:
        from cluster.io.walletdb.backend_config import write_chain

        lines += write_chain(config.chain)
    if config.oracle or config.oracle_from is not None or config.oracles:
        from cluster.process.settings.oracle_config import write_oracle_keys

        lines += write_oracle_keys(config.oracle, config.oracle_from, config.oracles)
    lines += _limits(config)
    if config.socks:
        lines += [
            "# The SOCKS5 proxy for onion services, and for chain backends outside the local network.",
            f'socks: "{config.socks}"',
        ]
    if config.lightning_listen:
        lines += [
            "# The address at which Lightning peers can connect.",
            f'lightning_listen: "{config.lightning_listen}"',
        ]
    if config.state_store is not None:
        lines += [
            f"# The state store that keeps an encrypted copy of this {config.role}'s records.",
            *write_store_location(config.state_store),
        ]
    if config.door is not None:
        lines += [
            "# The gateway through which phones reach this coordinator (docs/guides/on-a-phone.md).",
            *write_gateway(config.door),
        ]
    if config.tell:
        lines += [
            "# The command to run when a request needs someone's reply.",
            f"tell: {written_list(config.tell)}",
        ]
    if config.role == "node":
        lines += [
            "# A file that detects a rollback of the records, best on another disk (docs/guides/run-a-node.md).",
            f'anchor: "{quoted(config.anchor)}"' if config.anchor else "# anchor: /media/key/assent.anchor",
        ]
    return "\n".join([*lines, ""]).encode()


def _limits(config: Config) -> list[str]:
    lines = [f"open_requests: {config.open_requests}"] if config.open_requests else []
    if config.always_ask:
        lines += ["# Like a phone, this node approves nothing without its owner.", "always_ask: true"]
    if config.keep_channel_history_ms:
        lines += [f"keep_channel_history: {DURATION.show(config.keep_channel_history_ms)}"]
    return lines


def read_config(datadir: DataDir) -> Config:
    """Read config.yaml. Raise ConfigError if it is invalid, or StateError if other users can access it."""
    path = datadir.config_file
    if exists(path):
        check_private_file(path)  # it selects the servers we contact, and may hold credentials
    config = parse_config(read_settings_text(path), str(path))
    if config.network != datadir.network:
        raise ConfigError(
            f"{path}: has network {config.network}, but is in the directory for {datadir.network}",
            code="wrong-network",
        )
    return config


def read_role(datadir: DataDir) -> str:
    """Return the role in config.yaml, also of a newer release, whose other settings may be unknown here."""
    if not datadir.is_readable():
        tree = parse_settings(read_settings_text(datadir.config_file), str(datadir.config_file))
        for entry in tree.entries if isinstance(tree, Group) else ():
            if entry.key == "role" and isinstance(entry.node, Scalar) and entry.node.value in ROLES:
                return str(entry.node.value)
    return read_config(datadir).role


def parse_config(text: str, file: str) -> Config:
    """Parse the text of a config.yaml. Raise SettingsError with the line number if it is invalid."""
    try:
        return _config(parse_settings(text, file))
    except ProfileError as wrong:
        raise SettingsError(file, wrong.line, wrong.path, wrong.text) from None


def _config(tree: Node) -> Config:
    fields = Fields(tree, _KEYS)
    version = fields.need("version", "write `version: 1`")
    need_number(
        version,
        CONFIG_VERSION,
        CONFIG_VERSION,
        f"unsupported version; this program reads version {CONFIG_VERSION}",
    )
    role = fields.need("role", f"write one of {', '.join(ROLES)}")
    if need_text(role, "write a role") not in ROLES:
        raise ProfileError(role.line, role.path, f"must be one of {', '.join(ROLES)}")
    name = fields.need("name", "write the name given to `assent init`")
    if not NAME.fullmatch(need_text(name, "write a name")):
        raise ProfileError(name.line, name.path, "a name must be at most 31 characters from a-z, 0-9 and -")
    _check_places(fields, need_text(role, ""))
    store, gateway, tell = fields.get("state_store"), fields.get("door"), fields.get("tell")
    bind, anchor, chain = fields.get("bind"), fields.get("anchor"), fields.get("chain")
    if anchor is not None and not need_text(anchor, _ANCHOR).startswith("/"):
        raise ProfileError(anchor.line, anchor.path, _ANCHOR)
    config = Config(
        role=need_text(role, ""),
        name=need_text(name, ""),
        network=need_text(
            fields.need("network", "write the network given to `assent init`"), "write a network"
        ).lower(),
        allow_mainnet=need_flag(fields.get("allow_mainnet")),
        bind="" if bind is None else need_text(bind, "write tcp://ADDRESS:PORT"),
        state_store=None if store is None else _store(store),
        anchor="" if anchor is None else need_text(anchor, _ANCHOR),
        chain=() if chain is None else _chain(chain),
        coordinators=_moved(fields.get("coordinators")),
        open_requests=_count(fields.get("open_requests")),
        door=None if gateway is None else _gateway(gateway),
        tell=() if tell is None else tuple(need_text(item, _TELL) for item in need_items(tell, _TELL)),
        socks=read_socks(fields.get("socks")),
        lightning_listen=_address(fields.get("lightning_listen"), _LISTEN, listen=True),
        member_listen=_endpoint(fields.get("member_listen")),
        keep_channel_history_ms=0 if (keep := fields.get("keep_channel_history")) is None else _keep_ms(keep),
        always_ask=need_flag(fields.get("always_ask")),
    )
    if all(fields.get(key) is None for key in ("oracle", "oracle_from", "oracles")):
        return config
    from cluster.process.settings.oracle_config import read_oracle_keys

    oracle, oracle_from, oracles = read_oracle_keys(fields, has_chain=bool(config.chain))
    return replace(config, oracle=oracle, oracle_from=oracle_from, oracles=oracles)


def _check_places(fields: Fields, role: str) -> None:
    for key, owner in _OWNERS.items():
        if (key, role) == ("state_store", "client"):
            continue
        if role != owner and (tree := fields.get(key)) is not None:
            file = f"DATADIR/{'' if owner == 'node' else 'coordinator/'}NETWORK/config.yaml"
            text = (
                f"is for a {owner} only; move it to the {owner}'s config.yaml (after `assent start`, {file})"
            )
            keys = (
                "; oracles' keys belong under `chain: oracles:` in a node's policy"
                if key == "oracles"
                else ""
            )
            raise ProfileError(tree.line, tree.path, text + keys)


def keep_ms_of(text: str) -> int | None:
    """Parse a value of `keep_channel_history`. Return 0 for `forever`, and None if it is invalid."""
    with suppress(NotAQuantity):
        return 0 if text == "forever" else DURATION.parse(text) // 1000 * 1000 or None
    return None


def _keep_ms(tree: Node) -> int:
    if (keep_ms := keep_ms_of(need_text(tree, KEEP_ADVICE))) is None:
        raise ProfileError(tree.line, tree.path, KEEP_ADVICE)
    return keep_ms


def _store(tree: Node) -> StoreLocation:
    from cluster.io.state_store.config import read_store_location

    return read_store_location(tree)


def _chain(tree: Node) -> tuple[BackendConfig, ...]:
    from cluster.io.walletdb.backend_config import read_chain

    return read_chain(tree)


def _gateway(tree: Node) -> GatewayConfig:
    from cluster.process.settings.gateway_config import read_gateway

    return read_gateway(tree)


def _count(tree: Node | None) -> int:
    return 0 if tree is None else need_number(tree, 1, _MAX_OPEN_REQUESTS)


def read_socks(tree: Node | None) -> str:
    """Parse the value of `socks`, if there is one. Raise ProfileError if it is no HOST:PORT."""
    return _address(tree, "write the proxy's address, like 127.0.0.1:9050")


def _address(tree: Node | None, hint: str, *, listen: bool = False) -> str:
    if tree is None:
        return ""
    where = need_text(tree, hint)
    from cluster.io.transport import check_endpoint

    try:
        check_endpoint(f"tcp://{where}")  # unlike an address to listen at, it must have a fixed port
        check_endpoint(f"tcp://{where}", listen=listen)
    except ConfigError:
        raise ProfileError(tree.line, tree.path, hint) from None
    return where


def _endpoint(tree: Node | None) -> str:
    if tree is None:
        return ""
    where = need_text(tree, _MEMBER)
    from cluster.io.transport import check_endpoint

    with suppress(ConfigError):
        if len(where) <= _MAX_ENDPOINT:
            return check_endpoint(where)
    raise ProfileError(tree.line, tree.path, _MEMBER)


def _moved(tree: Node | None) -> Mapping[str, str]:
    """Parse `coordinators:` in config.yaml, which gives the new address of each coordinator that has moved."""
    if tree is None:
        return {}
    if not isinstance(tree, Group):
        raise ProfileError(tree.line, tree.path, _MOVED)
    from cluster.io.transport import check_endpoint

    endpoints = {}
    for entry in tree.entries:
        try:
            endpoints[entry.key] = check_endpoint(need_text(entry.node, _MOVED))
        except ConfigError as wrong:
            raise ProfileError(entry.line, entry.node.path, str(wrong)) from None
    return endpoints
