"""Derives the roster that a device obeys from its links and its wallets.

A quorum of nodes must not gain power over a wallet that needs more of them. So a newcomer counts in a wallet only
once t of its members have signed, and a removed party stays in it until t nodes have.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from cluster.members.epoch import with_members
from cluster.members.history import History
from cluster.members.statements import Edits, Member
from cluster.roster.roster import ClientEntry, Entry, LaterRoster, PersonEntry, Reachable, Roster
from cluster.wallets.charter import Charter


def _threshold(charter: Charter) -> int:
    return min(charter.t, charter.n)


def missing_signatures(edits: Edits, signers: Collection[bytes], charter: Charter) -> int:
    """Return how many more nodes must sign a change before all of it applies to this wallet."""
    has_power = any(member.kind != "coordinator" for member in edits.added)
    counted = len(charter.participants(signers)) if has_power else len(signers)
    return max(0, _threshold(charter) - counted) if has_power or edits.removed else 0


def effective_roster(
    history: History,
    charters: Collection[Charter],
    me: bytes,
    removed_before: Mapping[bytes, Collection[bytes]] | None = None,
) -> Roster:
    """Return the roster for the device with the identity key `me`, which holds these wallets.

    The device's own entry is kept even after its removal, so that it can still open its data. `removed_before`
    has, by wallet id, the keys that had been removed when the wallet was made.
    """
    if not history.links:
        return history.first
    current = history.current
    ever = {key: m for epoch in history.epochs.values() for key, m in epoch.members.items()}
    ever |= {**current.former, **current.members}  # a rival may give the same key another kind or other roles
    counted = {
        charter.wallet_id: _members_of(history, charter).difference(
            (removed_before or {}).get(charter.wallet_id, ())
        )
        for charter in charters
    }
    keys = (current.members.keys() - history.removed).union(*counted.values())
    if not any(ever[key].kind == "coordinator" for key in keys):  # rivals have each removed one
        keys |= {key for key, member in current.members.items() if member.kind == "coordinator"}
    keys |= {me} & ever.keys()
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
    if member.kind == "client":
        return ClientEntry(member.name, member.identity, member.transport, member.person)
    return Entry(member.name, member.identity)


def _members_of(history: History, charter: Charter) -> set[bytes]:
    """Return the parties without a share that count in a wallet."""
    known = {**history.current.former, **history.current.members}
    admitted = dict(known)
    for epoch in history.current.line():
        if len(charter.participants(history.signers(epoch.proposal_id))) < _threshold(charter):
            for member in epoch.edits.added:
                if member.kind != "coordinator":
                    del admitted[member.identity]
    # A client has the roles of its owner, so it waits until the wallet has admitted that approver.
    owners = {"", *(member.name for member in admitted.values() if member.kind == "person")}
    inside = {key for key, member in admitted.items() if member.person in owners}
    for member in admitted.values():
        if member.kind != "coordinator":  # a coordinator is admitted without the wallet's signatures
            inside.difference_update(_predecessors(member, known))
    for epoch in history.epochs.values():
        if len(history.signers(epoch.proposal_id)) >= _threshold(charter):
            inside.difference_update(epoch.edits.removed)
    return inside


def _predecessors(member: Member, known: Mapping[bytes, Member]) -> Iterator[bytes]:
    """Yield the keys of all who held a member's seat before it, so that one seat never has two holders."""
    while member.replaces is not None:
        member = known[member.replaces]
        yield member.identity
