"""Changes single settings in config.yaml, preserving the owner's other lines and comments."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cluster.io.settings.reading import read_settings_text
from cluster.io.settings.strict_yaml import SettingsError, parse_settings
from cluster.io.state_store.config import StoreLocation, write_store_location
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.walletdb.backend_config import BackendConfig, write_chain
from cluster.process.settings.config import Config, parse_config, read_config, write_config
from cluster.process.settings.gateway_config import GatewayConfig, write_gateway
from policy.profile.tree import Mapping
from policy.profile.units import DURATION

__all__ = [
    "store_allow_mainnet",
    "store_chain",
    "store_gateway",
    "store_keep_history",
    "store_member_listen",
    "store_state_store",
    "with_key",
]


def store_chain(datadir: DataDir, chain: Sequence[BackendConfig], socks: str) -> None:
    """Set `chain` and `socks` in config.yaml. An empty value removes the key."""
    config, sections = read_config(datadir), {"chain": list(write_chain(chain))}
    if socks != config.socks:
        sections["socks"] = [f'socks: "{socks}"'] if socks else []
    _store(datadir, replace(config, chain=tuple(chain), socks=socks), sections)


def store_gateway(datadir: DataDir, gateway: GatewayConfig) -> None:
    """Set the gateway for phones in a coordinator's config.yaml."""
    _store(datadir, replace(read_config(datadir), door=gateway), {"door": write_gateway(gateway)})


def store_member_listen(datadir: DataDir, endpoint: str, bind: str) -> None:
    """Set `member_listen` and `bind` in a node's config.yaml. An empty value removes the key."""
    values = {"member_listen": endpoint, "bind": bind}
    sections = {key: [f'{key}: "{value}"'] if value else [] for key, value in values.items()}
    _store(datadir, replace(read_config(datadir), member_listen=endpoint, bind=bind), sections)


def store_keep_history(datadir: DataDir, keep_ms: int) -> str:
    """Set `keep_channel_history` in config.yaml, and return the line. 0 means for ever."""
    line = f"keep_channel_history: {DURATION.show(keep_ms) if keep_ms else 'forever'}"
    _store(
        datadir,
        replace(read_config(datadir), keep_channel_history_ms=keep_ms),
        {"keep_channel_history": [line]},
    )
    return line


def store_state_store(datadir: DataDir, location: StoreLocation | None) -> None:
    """Set `state_store` in config.yaml, or remove it."""
    lines = [] if location is None else write_store_location(location)
    _store(datadir, replace(read_config(datadir), state_store=location), {"state_store": lines})


def store_allow_mainnet(datadir: DataDir) -> None:
    """Set `allow_mainnet: true` in config.yaml."""
    wanted = replace(read_config(datadir), allow_mainnet=True)
    _store(datadir, wanted, {"allow_mainnet": ["allow_mainnet: true"]})


def _store(datadir: DataDir, wanted: Config, sections: dict[str, list[str]]) -> None:
    """Make config.yaml say `wanted`, if possible by replacing only `sections`, which has each key's new lines."""
    file, data = datadir.config_file, None
    with suppress(SettingsError):
        text = read_settings_text(file)
        for key, lines in sections.items():
            text = with_key(text, key, lines)
        if parse_config(text, str(file)) == wanted:
            data = text.encode()
    if data is None:  # the layout is unusual, such as the whole file in braces, so rewrite the file
        data = write_config(wanted)
        parse_config(data.decode(), str(file))
    write_private(file, data)


def with_key(text: str, key: str, new: Sequence[str]) -> str:
    """Return YAML `text` with the section `key` replaced by the lines `new`. A missing section is appended."""
    tree, lines = (
        parse_settings(text, "config.yaml"),
        text.replace("\r\n", "\n").removesuffix("\n").split("\n"),
    )
    assert isinstance(tree, Mapping)  # the text was already parsed as a configuration
    starts = {entry.key: entry.line - 1 for entry in tree.entries}
    start = starts.get(key, len(lines))
    end = min((line for line in starts.values() if line > start), default=len(lines))
    while end > start and lines[end - 1].lstrip()[:1] in ("", "#"):
        end -= 1
    return "\n".join([*lines[:start], *new, *lines[end:], ""])
