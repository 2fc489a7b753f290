"""Stores the owner's approval of a new host for a channel wallet."""

from __future__ import annotations

from cluster.admin.control.channel_replies import HostApproved
from cluster.admin.control.channel_requests import ApproveHost
from cluster.errors import StateError, UsageError, one_line
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.roster.roster import Roster
from cluster.signer.node.node import Node

__all__ = ["approve_host"]


def approve_host(node: Node, request: ApproveHost, now: Now, entropy: bytes) -> tuple[HostApproved, Step]:
    """Approve the waiting change that names a coordinator. Raise ClusterError, with nothing changed, if none does."""
    name, channels = one_line(request.host[:40]), channels_of(node)
    members = () if channels is None else channels.members.values()
    _require_coordinator(node.roster, request.host)
    found = [
        (member, change)
        for member in members
        for change in member.hosts.waiting(now.wall_ms)
        if request.wallet in {"", member.membership.wallet.charter.name}
        and node.roster.name_of(change.host) == request.host
    ]
    if not found:
        raise StateError(
            f"no client has asked for {name} as the host, or it is the host already; a client asks with "
            "`assent channel host NAME`, while that coordinator runs",
            code="command-not-applicable",
        )
    if len(found) > 1:
        raise UsageError(
            f"{name} is asked to host several wallets; choose one with --wallet", code="ambiguous-wallet"
        )
    [(member, change)] = found
    step = node.visited(lambda turn: member.hosts.approve(change, turn), now, entropy)
    charter = member.membership.wallet.charter
    return HostApproved(charter.name, request.host, charter.t), step


def _require_coordinator(roster: Roster, name: str) -> None:
    names = [entry.name for entry in roster.coordinators]
    if name not in names:
        raise UsageError(
            f"{one_line(name[:40])} is not a coordinator of the cluster ({', '.join(names)}); name one of those",
            code="unknown-coordinator",
        )
