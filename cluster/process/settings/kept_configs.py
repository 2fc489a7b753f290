"""Reads those settings of a node's device that a recovery restores. Of its paths and addresses, only the gateway's."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import COMPANION_ROLES, Config, read_config, write_config
from cluster.signer.node.recovery.kept_settings import Configs, SettingsKeeper

__all__ = ["config_watch", "kept_configs", "with_kept"]

LOOK_EVERY_S = 1.0


def with_kept(config: Config, kept: Config) -> Config:
    """Return `config` with those settings of `kept` that a recovery restores."""
    if config.role == "client":  # without its store, a restored client would pay beside the writer
        config = replace(config, state_store=kept.state_store)
    config = replace(config, keep_channel_history_ms=kept.keep_channel_history_ms, always_ask=kept.always_ask)
    oracles = replace(config, oracle=kept.oracle, oracle_from=kept.oracle_from, oracles=kept.oracles)
    return replace(oracles, chain=kept.chain, socks=kept.socks, door=kept.door)


def kept_configs(node: DataDir) -> Configs:
    """Return those settings of the node and its companions. Raise ClusterError if a config.yaml is invalid."""
    configs = []
    for place in filter(lambda place: exists(place.config_file), _places(node)):
        config = read_config(place)
        plain = Config(config.role, config.name, config.network)
        if (kept := with_kept(plain, config)) != plain:
            lines = write_config(kept).decode().splitlines(keepends=True)
            configs.append((config.role, "".join(line for line in lines if not line.startswith("#"))))
    return tuple(configs)


def config_watch(node: DataDir, keeper: SettingsKeeper) -> Callable[[], None]:
    """Give `keeper` the settings, and return a callback that does so again after a file has changed."""
    files, stamps, looked_s = [place.config_file for place in _places(node)], list[int](), -LOOK_EVERY_S

    def look() -> None:
        nonlocal stamps, looked_s
        if time.monotonic() - looked_s < LOOK_EVERY_S:
            return
        looked_s = time.monotonic()
        # While a file is invalid, or a parser cannot be loaded, the earlier settings stay.
        with suppress(ClusterError, OSError, ImportError):
            if (present := [file.stat().st_ctime_ns for file in files if exists(file)]) != stamps:
                stamps = present
                keeper.configs = kept_configs(node)

    look()
    return look


def _places(node: DataDir) -> list[DataDir]:
    return [node, *map(node.beside, COMPANION_ROLES)]
