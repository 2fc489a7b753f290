"""Describes a wallet's parties for the analysis of losses in `policy.linting.losses`."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import FROST_SCHEME, Charter
from policy.linting.membership import Client, Membership, Person, Signer
from policy.profile.profile import Profile

__all__ = ["membership_of"]


def membership_of(roster: Roster, charter: Charter, profiles: Mapping[str, Profile]) -> Membership:
    """Return the parties of the wallet of `charter`. `profiles` has the known profiles, by node name.

    A member of the wallet that `roster` lacks is left out, as if it were lost.
    """
    members = {member.identity for member in charter.members}
    return Membership(
        charter.t,
        tuple(Signer(n.name, n.role, profiles.get(n.name)) for n in roster.nodes if n.identity in members),
        tuple(Person(person.name, person.roles) for person in roster.people),
        tuple(Client(client.name, client.person) for client in roster.clients),
        is_musig2=charter.scheme != FROST_SCHEME,
        outsiders=tuple(charter.outsiders[i - charter.n].name for i in charter.cosigners if i >= charter.n),
    )
