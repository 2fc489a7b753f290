"""Saves a node's chain backends, proxy and listener, and has the running node take them up."""

from __future__ import annotations

from assent.node import Node, Signer
from cluster.errors import ConfigError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.live_settings import settings_digest
from cluster.process.party import opened
from cluster.process.settings.config import Config, read_config
from cluster.process.settings.config_edit import store_chain, store_member_listen
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.table import read
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter

__all__ = ["check_keeps_backend", "save_settings", "use_settings"]


def check_keeps_backend(datadir: DataDir, config: Config) -> None:
    """Raise StateError if `config` takes the last chain backend from a node that may have channels to watch."""
    if config.chain or not read_config(datadir).chain:
        return
    node = Node(datadir)
    if node.is_running():
        channels = (channel for wallet in node.status().channels or () for channel in wallet.channels)
        if not any(it.stage not in {"closed", "abandoned"} or it.waiting_sats for it in channels):
            return
        advice = "name another backend, or first close the channels and wait for their coins"
    elif _has_channel_wallet(datadir):
        advice = (
            "name another backend, or start the node with `assent run`, so that it can tell if any is open"
        )
    else:
        return
    raise StateError(
        f"this node needs a chain backend to watch its channels, or their coins can be lost; {advice}",
        code="channels-open",
    )


def _has_channel_wallet(datadir: DataDir) -> bool:
    with opened(datadir, "node") as party:
        entries = [read(record) for record in party.standing]
    return any(
        isinstance(it, WalletRecord) and is_channel_wallet(decode(it.charter, Charter)) for it in entries
    )


def save_settings(datadir: DataDir, config: Config) -> None:
    """Write those settings of `config` that differ from config.yaml."""
    saved = read_config(datadir)
    if (saved.chain, saved.socks) != (config.chain, config.socks):
        store_chain(datadir, config.chain, config.socks)
    if (saved.member_listen, saved.bind) != (config.member_listen, config.bind):
        store_member_listen(datadir, config.member_listen, config.bind)


def use_settings(node: Node, config: Config, signer: Signer) -> None:
    """Save the settings, and return once the node runs with them. They stay saved if a restart would help."""
    check_keeps_backend(node.datadir, config)
    earlier = read_config(node.datadir)
    save_settings(node.datadir, config)
    try:
        node.use_settings(settings_digest(config), signer)
    except ConfigError:
        save_settings(node.datadir, earlier)
        raise
