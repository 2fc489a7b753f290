"""Derives the roster that a device obeys from its links and its wallets.

A quorum of nodes must not gain power over a wallet that needs more of them. So a newcomer counts in a wallet only
once t of its members have signed, and a removed party stays in it until t nodes have.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from cluster.members.epoch import with_members
from cluster.members.history import History
from cluster.members.statements import Edits, Member
from cluster.roster.roster import Entry, LaterRoster, PersonEntry, Reachable, Roster
from cluster.wallets.charter import Charter


def _threshold(charter: Charter) -> int:
    return min(charter.t, charter.n)


def missing_signatures(edits: Edits, signers: Collection[bytes], charter: Charter) -> int:
    """Return how many more nodes must sign a change before all of it applies to this wallet."""
    has_power = any(member.kind != "coordinator" for member in edits.added)
    counted = len(charter.participants(signers)) if has_power else len(signers)
    return max(0, _threshold(charter) - counted) if has_power or edits.removed else 0


def effective_roster(history: History, charters: Collection[Charter], me: bytes) -> Roster:
    """Return the roster for the device with the identity key `me`, which holds these wallets.

    The device's own entry is kept even after its removal, so that it can still open its data.
    """
    if not history.links:
        return history.first
    current = history.current
    ever = {key: m for epoch in history.epochs.values() for key, m in epoch.members.items()}
    counted = {charter.wallet_id: _members_of(history, charter, ever) for charter in charters}
    keys = (current.members.keys() - history.removed).union(*counted.values(), {me} & ever.keys())
    # A successor comes before a predecessor that a wallet still keeps, since both may have one name.
    members = [member for key, member in (dict(current.members) | ever).items() if key in keys]
    plain = with_members(history.first, members)
    return LaterRoster(
        plain.version,
        plain.network,
        plain.cluster_id,
        current.number,
        plain.nodes,
        plain.coordinators,
        plain.clients,
        plain.people,
        first=history.first,
        viewers=tuple(Reachable(m.name, m.identity, m.transport) for m in members if m.kind == "viewer"),
        former=tuple(_former(ever[key]) for key in sorted(history.removed)),
        excluded=frozenset(
            (wallet_id, key) for wallet_id, inside in counted.items() for key in keys - inside
        ),
    )


def _former(member: Member) -> Entry:
    if member.kind == "person":
        return PersonEntry(member.name, member.identity, member.transport, member.roles)
    return Entry(member.name, member.identity)


def _members_of(history: History, charter: Charter, ever: dict[bytes, Member]) -> set[bytes]:
    """Return the parties without a share that count in a wallet."""
    inside = {*history.current.members, *history.current.former}
    for epoch in history.current.line():
        if len(charter.participants(history.signers(epoch.proposal_id))) < _threshold(charter):
            inside -= {member.identity for member in epoch.edits.added if member.kind != "coordinator"}
    for epoch in history.epochs.values():
        if len(history.signers(epoch.proposal_id)) >= _threshold(charter):
            inside -= {gone for key in epoch.edits.removed for gone in _with_predecessors(key, ever)}
    return inside


def _with_predecessors(key: bytes | None, ever: dict[bytes, Member]) -> Iterator[bytes]:
    """Yield a key and the keys of those that it replaced, so that one seat never has two holders."""
    seen = set()
    while key is not None and key not in seen:
        yield key
        seen.add(key)
        key = ever[key].replaces
