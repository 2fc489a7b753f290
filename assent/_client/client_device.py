"""Tell a user who runs a client's command on a signing node which device to use instead."""

from __future__ import annotations

from assent.node import Node
from cluster.errors import ClusterError, ConfigError
from cluster.process.config import read_config
from cluster.process.party import opened
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir

__all__ = ["client_device", "reject_node", "roster_of_node"]

_UNNAMED = "the device that has the wallet's client"


def reject_node(datadir: DataDir) -> None:
    """Raise ConfigError if `datadir` belongs to a node. The error says on which device to run the command instead."""
    if read_config(datadir).role == "node":
        raise ConfigError(
            f"{datadir.path}: this device is a signing node without a client; "
            f"run this command on {client_device(datadir)}",
            code="wrong-role",
        )


def client_device(datadir: DataDir) -> str:
    """Return text for an error message that names the devices with a client, such as "home or laptop".

    If the roster in the node's `datadir` cannot be read, return "the device that has the wallet's client".
    """
    try:
        roster = roster_of_node(datadir)
    except ClusterError:
        return _UNNAMED
    # Pairing names a client after the node whose device it shares.
    devices = {f"{node.name}-client": node.name for node in roster.nodes}
    return " or ".join(devices.get(client.name, client.name) for client in roster.clients) or _UNNAMED


def roster_of_node(datadir: DataDir) -> Roster:
    """Return the roster of a node, whether or not it is running."""
    node = Node(datadir)
    if node.is_running():
        return node.roster()
    with opened(datadir, "node") as party:
        return party.need_roster()
