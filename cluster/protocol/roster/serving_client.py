"""Says which client's wallet service answers a device whose owner has named none.

Only the first roster decides, so no change of members turns a device to another client. A client is known by its
name, which its successor must keep and nobody else may take.
"""

from __future__ import annotations

from cluster.protocol.roster.roster import ClientEntry, Roster


def paired_client(roster: Roster) -> ClientEntry | None:
    """Return the client that `assent start` made, even if it has left since, or None for a roster made by hand."""
    # Pairing names a client and a coordinator after the node whose device they share.
    host = roster.first.coordinators[0].name.removesuffix("-coordinator")
    return next((client for client in roster.first.clients if client.name == f"{host}-client"), None)


def default_client(roster: Roster) -> str:
    """Return the name of the first device's client, or of the first roster's only one, or else ""."""
    if (paired := paired_client(roster)) is not None:
        return paired.name
    clients = roster.first.clients
    return clients[0].name if len(clients) == 1 else ""


def clients_called(roster: Roster, name: str) -> tuple[ClientEntry, ...]:
    """Return the client with this name, and after it any predecessor that a wallet still keeps."""
    return tuple(client for client in roster.clients if client.name == name)
