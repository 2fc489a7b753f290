"""Tell a user who runs a client's command on a signing node which device to use instead."""

from __future__ import annotations

from contextlib import suppress

from assent._client.keeping import may_drive
from assent.node import Node
from cluster.errors import ClusterError, ConfigError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party, opened
from cluster.process.settings.config import read_config
from cluster.protocol.roster.roster import ClientEntry, Roster
from cluster.protocol.roster.serving_client import clients_called, paired_client

__all__ = [
    "client_device",
    "first_client",
    "is_receiver",
    "reject_node",
    "reject_viewer",
    "roster_of_node",
]

_UNNAMED = "the device that has the wallet's client"
_OR_STANDBY = " (or on a standby that has taken over)"


def reject_node(datadir: DataDir) -> None:
    """Raise ConfigError if `datadir` belongs to a node. The error says on which device to run the command instead."""
    if read_config(datadir).role == "node":
        advice = _advice_if_suspended(datadir) or f"run this command on {client_device(datadir)}"
        hint = " (`assent client use NAME` lets it ask one)" if _asks_no_client(datadir) else ""
        raise ConfigError(
            f"{datadir.path}: this device is a signing node without a client{hint}; {advice}",
            code="wrong-role",
        )


def _asks_no_client(datadir: DataDir) -> bool:
    from assent._client.settings.chosen_client import chosen_client  # imported late: only an error needs it

    with suppress(ClusterError):
        return not chosen_client(datadir) and first_client(roster_of_node(datadir)) is None
    return False


def _advice_if_suspended(datadir: DataDir) -> str:
    """Return what to do if this node has suspended the first device's client, or else ""."""
    node = Node(datadir)
    with suppress(ClusterError):
        if node.is_running() and (first := first_client(node.roster())):
            members = node.members().members
            if any(member.suspended and member.identity == first.identity.hex() for member in members):
                return f"{first.name} is suspended here, so replace it first (`assent member replace --help`)"
    return ""


def is_receiver(datadir: DataDir) -> bool:
    """Return True if this is the data directory of a receiver that has become a member."""
    if read_config(datadir).role != "viewer":
        return False
    with opened(datadir, "client") as party:
        return party.receiver is not None


def reject_viewer(party: Party, action: str = "do that") -> None:
    """Raise ConfigError if the roster lists this party as a viewer."""
    if party.receiver:
        raise ConfigError(
            f"{party.config.name} is a receiver, which only takes payments at its public routes; "
            f"it cannot {action}, so use an owner's device",
            code="wrong-role",
        )
    if party.is_viewer:
        raise ConfigError(
            f"{party.config.name} is a viewer, which only reads the wallet and hands out addresses; "
            f"it cannot {action}, so use an owner's device",
            code="wrong-role",
        )


def client_device(datadir: DataDir) -> str:
    """Return text for an error message that names the devices with a client, such as "home or laptop".

    If the roster in the node's `datadir` cannot be read, return "the device that has the wallet's client".
    """
    from assent._client.settings.chosen_client import chosen_client  # imported late: only an error needs it

    try:
        if not may_drive(datadir.beside("client")):
            return "the writer, since the client here is a standby"
        roster = roster_of_node(datadir)
        chosen = chosen_client(datadir)
    except ClusterError:
        return _UNNAMED
    # Pairing names a client after the node whose device it shares.
    devices = {f"{node.name[:24]}-client": node.name for node in roster.nodes}
    paired = paired_client(roster)  # the other computers' clients are unused until their owners enable them
    if chosen:
        return devices.get(chosen, chosen) + _OR_STANDBY
    clients = [c for c in roster.clients if paired is None or c.name == paired.name or c.name not in devices]
    names = " or ".join(devices.get(client.name, client.name) for client in clients)
    return names + _OR_STANDBY if names else _UNNAMED


def first_client(roster: Roster) -> ClientEntry | None:
    """Return the client of the device that ran `assent start` or its successor, or None if the roster has neither."""
    paired = paired_client(roster)
    return None if paired is None else next(iter(clients_called(roster, paired.name)), None)


def roster_of_node(datadir: DataDir) -> Roster:
    """Return the roster of a node, whether or not it is running."""
    node = Node(datadir)
    if node.is_running():
        return node.roster()
    with opened(datadir, "node") as party:
        return party.need_roster()
