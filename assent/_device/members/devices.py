"""Finds the nodes that an owner names."""

from __future__ import annotations

from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.roster.roster import NodeEntry

__all__ = ["node_named"]

_OLD = " (old)"


def node_named(roster_store: RosterStore, name: str) -> NodeEntry | None:
    """Return the node with this name, or else the last one that had it. `NAME (old)` never is a present node."""
    nodes = roster_store.history.current.nodes
    departed = (departure.entry for departure in reversed(list(nodes.departed.values())))
    present = () if name.endswith(_OLD) else nodes.present.values()
    return next((node for node in (*present, *departed) if node.name == name.removesuffix(_OLD)), None)
