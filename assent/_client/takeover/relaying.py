"""Decides whether a standby's device reaches the wallet through the writer, as a node without a client does."""

from __future__ import annotations

from assent._client.keeping import uses_store
from assent._client.members.known import node_beside
from assent._client.stored_log.role import Role, read_role
from cluster.io.storage.datadir import DataDir

__all__ = ["relaying_node"]


def relaying_node(client: DataDir) -> DataDir | None:
    """Return the node beside a standby, or None for any other client."""
    return node_beside(client) if uses_store(client) and read_role(client).role is Role.STANDBY else None
