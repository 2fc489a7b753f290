"""What a data directory is: the `config.yaml` that `assent init` leaves and its owner may change.

Every command reads it, and few files have a section: what reads one is loaded where there is one.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from cluster.errors import ConfigError
from cluster.roster.roster import NAME
from cluster.settings.reading import read_settings_text
from cluster.settings.strict_yaml import SettingsError, parse_settings
from cluster.storage.datadir import DataDir
from cluster.storage.files import check_private_file
from policy.profile.tree import Fields, Node, ProfileError, Scalar, need_items, need_text
from policy.profile.tree import Mapping as Group

if TYPE_CHECKING:
    from cluster.process.gateway_config import GatewayConfig
    from cluster.state_store.config import StorePlace
    from cluster.walletdb.backend_config import ChainPlace

__all__ = ["BESIDE", "ROLES", "Config", "parse_config", "read_config", "write_config"]

ROLES = ("node", "coordinator", "client", "person")

BESIDE = ("coordinator", "client")
"""The other parties of the device that began a wallet (`assent start`): with the node's, one sheet brings them back."""

CONFIG_VERSION = 1
"""The version of config.yaml."""

_KEYS = (
    *("version", "role", "name", "network", "allow_mainnet", "bind"),
    *("state_store", "anchor", "chain", "coordinators", "open_requests", "door", "tell", "socks"),
)

_MOST_OPEN = 10_000

_MOVED = "write a coordinator's name and where it is now, like `{home-coordinator: tcp://192.168.1.30:7711}`"

_TELL = "write a command and its words, like [/usr/bin/ntfy, publish, our-wallet, something waits]"

_ANCHOR = "write the full path of a file, like /media/key/assent.anchor"


@dataclass(frozen=True, slots=True)
class Config:
    """What the owner set in config.yaml; `bind` is where a coordinator listens, if not at its endpoint.

    `state_store` is where a node's records follow to; None: nowhere. `anchor` is where its anchor is; "": it has none.
    `open_requests` is how many one client may have open at a node or coordinator; 0: as many as the program says.
    `chain` names who tells of the chain; (): Bitcoin nodes that the network's seeds name, and for a node nobody.
    `coordinators` says where one is reached that has moved since the roster was made, by its name: its key still proves
    who answers. `door` is where phones reach a coordinator; None: nowhere. `tell` is a command that a coordinator
    starts when somebody is waited for. `socks` is the SOCKS5 proxy (`host:port`) for onion services, and for chain
    backends outside the local network; "": Tor's own, for onion services only.
    """

    role: str
    name: str
    network: str
    allow_mainnet: bool = False
    bind: str = ""
    state_store: StorePlace | None = None
    anchor: str = ""
    chain: tuple[ChainPlace, ...] = ()
    coordinators: Mapping[str, str] = field(default_factory=dict)
    open_requests: int = 0
    door: GatewayConfig | None = None
    tell: tuple[str, ...] = ()
    socks: str = ""


def write_config(config: Config) -> bytes:
    """The file that `assent init` leaves."""
    from cluster.process.gateway_config import write_gateway, written_list
    from cluster.state_store.config import quoted, write_place

    lines = [
        "# What this data directory is. The keys were made for this name and network: do not change them here.",
        f"version: {CONFIG_VERSION}",
        f"role: {config.role}",
        f"name: {config.name}",
        f"network: {config.network}",
    ]
    if config.network == "mainnet":
        lines += [
            "# Real money. Read docs/threats.md, then set this to true.",
            f"allow_mainnet: {str(config.allow_mainnet).lower()}",
        ]
    if config.bind:
        lines += [
            "# Where to listen, if others reach us under another address (NAT).",
            f"bind: {config.bind}",
        ]
    if config.coordinators:
        lines += ["# Where a coordinator is reached now, if not where the roster says.", "coordinators:"]
        lines += [f"  {name}: {endpoint}" for name, endpoint in config.coordinators.items()]
    if config.chain:
        from cluster.walletdb.backend_config import write_chain

        lines += write_chain(config.chain)
    if config.open_requests:
        lines += [f"open_requests: {config.open_requests}"]
    if config.socks:
        lines += [
            "# The SOCKS5 proxy for onion services, and for chain backends outside the local network.",
            f'socks: "{config.socks}"',
        ]
    if config.state_store is not None:
        lines += ["# Where this node's records follow to, sealed.", *write_place(config.state_store)]
    if config.door is not None:
        lines += [
            "# Where phones reach this coordinator (docs/howto/on-a-phone.md).",
            *write_gateway(config.door),
        ]
    if config.tell:
        lines += ["# What is started when somebody is waited for.", f"tell: {written_list(config.tell)}"]
    if config.role == "node":
        lines += [
            "# A file that says how far the records have come, best on another disk (docs/howto/a-restored-disk.md).",
            f'anchor: "{quoted(config.anchor)}"' if config.anchor else "# anchor: /media/key/assent.anchor",
        ]
    return "\n".join([*lines, ""]).encode()


def read_config(datadir: DataDir) -> Config:
    """Read config.yaml; ConfigError names the line, StateError says that others may open it."""
    path = datadir.config_file
    if path.exists():
        check_private_file(path)  # it says whom we talk to, and may hold the token of a store
    config = parse_config(read_settings_text(path), str(path))
    if config.network != datadir.network:
        raise ConfigError(
            f"{path}: says network {config.network}, and stands in the directory {datadir.network}"
        )
    return config


def parse_config(text: str, file: str) -> Config:
    """Parse the text of a config.yaml; SettingsError names the line."""
    try:
        return _config(parse_settings(text, file))
    except ProfileError as wrong:
        raise SettingsError(file, wrong.line, wrong.path, wrong.text) from None


def _config(tree: Node) -> Config:
    fields = Fields(tree, _KEYS)
    version = fields.need("version", "write `version: 1`")
    if not isinstance(version, Scalar) or version.value != CONFIG_VERSION or isinstance(version.value, bool):
        raise ProfileError(version.line, version.path, f"this program reads version {CONFIG_VERSION}")
    role = fields.need("role", f"one of {', '.join(ROLES)}")
    if need_text(role, "write a role") not in ROLES:
        raise ProfileError(role.line, role.path, f"one of {', '.join(ROLES)}")
    name = fields.need("name", "the name from `assent init`")
    if not NAME.fullmatch(need_text(name, "write a name")):
        raise ProfileError(name.line, name.path, "a name is a-z, 0-9 and -, at most 31")
    allow = fields.get("allow_mainnet")
    if allow is not None and not (isinstance(allow, Scalar) and isinstance(allow.value, bool)):
        raise ProfileError(allow.line, allow.path, "write true or false")
    store = fields.get("state_store")
    if store is not None and need_text(role, "") != "node":
        raise ProfileError(store.line, store.path, "is for a node: nobody else keeps what must not be lost")
    gateway, tell = fields.get("door"), fields.get("tell")
    for node in (gateway, tell):
        if node is not None and need_text(role, "") != "coordinator":
            raise ProfileError(node.line, node.path, "is for a coordinator: letters pass there alone")
    bind, anchor, chain = fields.get("bind"), fields.get("anchor"), fields.get("chain")
    if anchor is not None and not need_text(anchor, _ANCHOR).startswith("/"):
        raise ProfileError(anchor.line, anchor.path, _ANCHOR)
    return Config(
        role=need_text(role, ""),
        name=need_text(name, ""),
        network=need_text(fields.need("network", "the network from `assent init`"), "write a network"),
        allow_mainnet=isinstance(allow, Scalar) and allow.value is True,
        bind="" if bind is None else need_text(bind, "write tcp://ADDRESS:PORT"),
        state_store=None if store is None else _store(store),
        anchor="" if anchor is None else need_text(anchor, _ANCHOR),
        chain=() if chain is None else _chain(chain),
        coordinators=_moved(fields.get("coordinators")),
        open_requests=_count(fields.get("open_requests")),
        door=None if gateway is None else _gateway(gateway),
        tell=() if tell is None else tuple(need_text(item, _TELL) for item in need_items(tell, _TELL)),
        socks=_socks(fields.get("socks")),
    )


def _store(tree: Node) -> StorePlace:
    from cluster.state_store.config import read_place

    return read_place(tree)


def _chain(tree: Node) -> tuple[ChainPlace, ...]:
    from cluster.walletdb.backend_config import read_chain

    return read_chain(tree)


def _gateway(tree: Node) -> GatewayConfig:
    from cluster.process.gateway_config import read_gateway

    return read_gateway(tree)


def _count(tree: Node | None) -> int:
    hint = f"write a number from 1 to {_MOST_OPEN}"
    if tree is None:
        return 0
    if not isinstance(tree, Scalar) or type(tree.value) is not int or not 0 < tree.value <= _MOST_OPEN:
        raise ProfileError(tree.line, tree.path, hint)
    return tree.value


def _socks(tree: Node | None) -> str:
    if tree is None:
        return ""
    hint = "write where the proxy listens, like 127.0.0.1:9050"
    where = need_text(tree, hint)
    from cluster.transport import check_endpoint

    try:
        check_endpoint(f"tcp://{where}")
    except ConfigError:
        raise ProfileError(tree.line, tree.path, hint) from None
    return where


def _moved(tree: Node | None) -> Mapping[str, str]:
    """Where coordinators are that have moved, by name."""
    if tree is None:
        return {}
    if not isinstance(tree, Group):
        raise ProfileError(tree.line, tree.path, _MOVED)
    from cluster.transport import check_endpoint

    found = {}
    for entry in tree.entries:
        try:
            found[entry.key] = check_endpoint(need_text(entry.node, _MOVED))
        except ConfigError as wrong:
            raise ProfileError(entry.line, entry.node.path, str(wrong)) from None
    return found
