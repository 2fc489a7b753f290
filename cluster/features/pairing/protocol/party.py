"""Derives a party's public roster data (public keys, name and role) from its seed."""

from __future__ import annotations

from cluster.protocol.keys.seed import Seed
from cluster.protocol.roster.public_part import HOST_KEYS, PublicPart
from cluster.protocol.roster.roster import ROSTER_VERSION

__all__ = ["part_of"]


def part_of(
    seed: Seed,
    role: str,
    name: str,
    network: str,
    *,
    roles: tuple[str, ...] = (),
    listen: str = "",
    person: str = "",
) -> PublicPart:
    """Derive the public keys of a node, approver, client or coordinator from `seed`, and return its roster
    entry.

    `role` is the kind of party, and `roles` are its names in policy rules. `person` is a client's owner, if
    any.
    """
    keys = seed.keys(network)
    indexes = range(HOST_KEYS if role == "node" else 0)
    return PublicPart(
        version=ROSTER_VERSION,
        network=network,
        role=role,  # type: ignore[arg-type]  # the callers know exactly these
        name=name,
        identity=keys.identity().public,
        transport=keys.transport().public,
        host_pubkeys=tuple(keys.host_key(i).point().to_bytes() for i in indexes),
        signing_pubkeys=tuple(keys.musig2_key(i).point().to_bytes() for i in indexes),
        roles=roles or ((name,) if role == "node" else ()),
        endpoint=listen,
        person=person,
    )
