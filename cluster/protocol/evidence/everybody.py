"""The roster of all present and former members, by which evidence and audits tell whose a key is."""

from __future__ import annotations

from msgspec.structs import asdict, replace

from cluster.protocol.members.effective import viewer_entry
from cluster.protocol.members.epoch import with_members
from cluster.protocol.members.history import History
from cluster.protocol.roster.roster import LaterRoster, Roster


def all_time_roster(history: History) -> Roster:
    """Return a roster of everybody who is or was a member. It tells whose a key is, and must never be obeyed."""
    if not history.links:
        return history.first
    members = {key: m for epoch in history.epochs.values() for key, m in epoch.members.items()}.values()
    return LaterRoster(
        **asdict(with_members(history.first, members, history.nodes.values())),
        first=history.first,
        viewers=tuple(viewer_entry(member, {}) for member in members if member.kind == "viewer"),
        former=(),
        excluded=frozenset(),
    )


def with_distinct_names(roster: Roster) -> Roster:
    """Return the roster with the start of its key after the name of each node that a later one is also called."""
    newest = {node.name: node for node in roster.nodes}
    nodes = (
        node
        if newest[node.name] is node
        else replace(node, name=f"{node.name} (old, {node.identity.hex()[:8]})")
        for node in roster.nodes
    )
    return replace(roster, nodes=tuple(nodes))
