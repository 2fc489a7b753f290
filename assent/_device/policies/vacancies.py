"""Find the roles and devices that a node's policy needs and its roster lacks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from assent._client.members.roster_stores import present_roster
from assent.node import Node
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.roster.roster import Roster
from policy.exposure.places import layers
from policy.linting.names import vacancies
from policy.linting.remarks import Names
from policy.profile.profile import Profile

__all__ = ["names_in", "roster_at", "vacancies_in"]


def names_in(roster: Roster) -> Names:
    """Return the node roles, client names and approver roles in a roster."""
    return Names(
        frozenset(node.role for node in roster.nodes),
        frozenset(client.name for client in roster.clients),
        dict(Counter(role for person in roster.people for role in person.roles)),
        len(roster.people),
    )


def roster_at(datadir: DataDir) -> Roster:
    """Return the roster that a running or stopped node obeys. Raise StateError if it has none yet."""
    if (node := Node(datadir)).is_running():
        return present_roster(node)
    with opened(datadir, "node") as party:
        return party.need_roster()


def vacancies_in(profile: Profile, roster: Roster) -> Iterator[tuple[str, str]]:
    """Yield what a policy or its base needs in vain, each with what to do about it."""
    for layer in layers(profile):
        for remark in vacancies(layer, names_in(roster)):
            yield f"policy {layer.name}, line {remark.line}, {remark.path}: {remark.text}", remark.mend
