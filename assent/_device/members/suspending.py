"""Suspends members at a running node."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from assent._device.members.reviewing import known_policies, suspendable
from assent.node import Node, Signer
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_effects import suspension_warnings
from cluster.admin.members.member_files import roster_store_of
from cluster.errors import ClusterError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now

__all__ = ["running_node", "suspend_members"]


def running_node(datadir: DataDir) -> Node:
    """Return the node of a data directory. Raise ConfigError if it is no node, and StateError if it is stopped."""
    node = Node(datadir)
    node.require_running()
    return node


def suspend_members(
    node: Node, names: Sequence[str], get_signer: Callable[[], Signer]
) -> tuple[MembersShown, tuple[str, ...]]:
    """Suspend these members with their parts. Return the members, and a warning for each wallet that cannot pay.

    Raises UsageError, before `get_signer` is called, for an unknown name or the node's own.
    """
    shown = node.members()
    if shown.me in names:
        raise UsageError(
            f"{shown.me} is this node; suspend it at the other nodes, and run `assent freeze` here",
            code="own-node",
        )
    members, signer = suspendable(shown, names), get_signer()
    for member in members:
        shown = node.suspend_member(member.identity, signer)
    try:
        roster_store, known = roster_store_of(node.export_members()), known_policies(node)
    except ClusterError as error:
        return shown, (f"cannot tell whether the wallets can still pay: {error}",)
    return shown, tuple(suspension_warnings(roster_store, shown.suspended or (), known, now_ms=now().wall_ms))
