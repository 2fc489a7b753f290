"""Applies a changed setting to this device's node, for `assent chain use` and `assent channel listen`."""

from __future__ import annotations

import click

from assent._device.settings.node_settings import check_keeps_backend, save_settings, use_settings
from assent.cli.common.call import Call
from assent.cli.common.owner import owner_signer
from assent.node import Node
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config

__all__ = ["apply_settings", "now_option"]

now_option = click.option(
    "--now", is_flag=True, help="Ask for the passphrase, and make the running node use the setting at once."
)


def apply_settings(call: Call, datadir: DataDir, config: Config, *, now: bool) -> bool:
    """Save a node's settings. Return True if it runs with them now, which takes the passphrase."""
    node = Node(datadir)
    is_running = node.is_running()
    check_keeps_backend(datadir, config)
    if is_running and (now or not call.passphrase.asks):
        use_settings(node, config, owner_signer(call, node))
        call.output.talk(f"  saved in {datadir.config_file}, and the node uses it now")
        return True
    save_settings(datadir, config)
    call.output.talk(f"  saved in {datadir.config_file}")
    call.output.talk(
        "  to apply it, repeat this with --now, or restart the node: `assent stop`, then `assent run`"
        if is_running
        else "  the node will use it when it starts"
    )
    return False
