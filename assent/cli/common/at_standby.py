"""Sends the everyday commands of a standby beside a node to the writer, or to that node."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.takeover.relaying import relaying_node
from cluster.io.storage.datadir import DataDir

__all__ = ["acting_party"]

_RELAYED = frozenset(
    {"balance", "history", "payees", "payments", "receive", "pay", "bump", "cancel", "client use"}
)
"""The commands that a node's device sends to the writer, and the one that names it."""

_AT_NODE = frozenset({"address", "psbt export", "psbt import"})
"""The commands that a node answers itself. It knows wallets and addresses that the standby's log lacks."""


def acting_party(named: Path | None, client: DataDir) -> DataDir:
    """Return the node beside a standby if it takes this command, unless --datadir names the standby itself."""
    context = click.get_current_context(silent=True)
    is_for_node = context is not None and context.command_path.partition(" ")[2] in _RELAYED | _AT_NODE
    is_named = DataDir.locate(named, client.network).path == client.path
    return (relaying_node(client) if is_for_node and not is_named else None) or client
