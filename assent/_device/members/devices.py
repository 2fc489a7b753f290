"""Finds the nodes that an owner names."""

from __future__ import annotations

from cluster.protocol.members.board import Board
from cluster.protocol.roster.roster import NodeEntry

__all__ = ["node_named"]

_OLD = " (old)"


def node_named(board: Board, name: str) -> NodeEntry | None:
    """Return the node with this name, or else the last one that had it. `NAME (old)` never is a present node."""
    nodes = board.history.current.nodes
    departed = (departure.entry for departure in reversed(list(nodes.departed.values())))
    present = () if name.endswith(_OLD) else nodes.present.values()
    return next((node for node in (*present, *departed) if node.name == name.removesuffix(_OLD)), None)
