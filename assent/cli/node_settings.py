"""Applies a changed setting to this device's node, for `assent chain use` and `assent channel listen`."""

from __future__ import annotations

import sys

from assent._device.node_settings import save_settings, use_settings
from assent.cli.call import Call
from assent.cli.owner import owner_signer
from assent.node import Node
from cluster.io.storage.datadir import DataDir
from cluster.process.config import Config

__all__ = ["apply_settings"]


def apply_settings(call: Call, datadir: DataDir, config: Config) -> bool:
    """Save a node's settings. Return True if it runs with them now, which takes the passphrase."""
    node = Node(datadir)
    is_running = node.is_running()
    if is_running and (sys.stdin.isatty() or not call.passphrase.asks):
        use_settings(node, config, owner_signer(call, node))
        call.output.talk(f"  saved in {datadir.config_file}, and the node uses it now")
        return True
    save_settings(datadir, config)
    call.output.talk(f"  saved in {datadir.config_file}")
    call.output.talk(
        "  to apply it, repeat this with --passphrase-file, or restart the node: `assent stop`, then `assent run`"
        if is_running
        else "  the node will use it when it starts"
    )
    return False
