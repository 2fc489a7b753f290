"""Finds the clients and coordinators that run on a node's device."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Member

__all__ = ["beside", "client_name", "coordinator_name", "parts_of"]


def client_name(node: str) -> str:
    """Return the roster name of the client on the device of the node `node`, shortened to fit."""
    return f"{node[:24]}-client"


def coordinator_name(node: str) -> str:
    """Return the roster name of the coordinator on the device of the node `node`. It may be too long to be valid."""
    return f"{node}-coordinator"


def beside(roster_store: RosterStore, node: bytes) -> tuple[Member, ...]:
    """Return the clients and coordinators that have ever run on the device of the node with this identity key.

    They are named after its seat. A successor keeps that name on another device, so the name says where a party
    runs only if it joined together with the node. A node that took a new seed phrase has kept its device.
    """
    line = list(roster_store.history.current.line())
    joined = next((epoch for epoch in reversed(line) if node in epoch.nodes.present), None)
    if joined is None:
        return ()
    names = {n for seat in _names_of_seat(joined, node) for n in (client_name(seat), coordinator_name(seat))}
    members = joined.members.values() if joined.parent is None else joined.edits.added
    own = (m for m in members if m.name in names and m.kind in {"client", "coordinator"})
    renewed = (n.replaces for n in joined.edits.nodes if n.entry.identity == node)
    kept = (m for key in renewed if key and key in joined.edits.renewed for m in beside(roster_store, key))
    return (*kept, *own)


def parts_of(roster_store: RosterStore, key: bytes) -> tuple[bytes, ...]:
    """Return the keys of the clients and coordinators on a node's device, or of a person's clients."""
    roster = roster_store.roster
    parts = [member.identity for member in beside(roster_store, key)] if roster.node(key) else []
    if roster.person(key):
        parts += (client.identity for client in roster.clients if client.person == roster.name_of(key))
    return tuple(roster.acting(dict.fromkeys(parts)))


def _names_of_seat(epoch: Epoch, node: bytes) -> Iterator[str]:
    for entry in epoch.nodes.ever():
        if (heir := epoch.nodes.heir_of(entry.identity)) and heir.identity == node:
            yield entry.name
