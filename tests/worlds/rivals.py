"""Rival links for one node of a simulated cluster, as two changes at the same time can cause them."""

from __future__ import annotations

from msgspec.structs import replace
from worlds.forging import Forger

from cluster.protocol.members.history import id_of


def rival_links(world, signers, count=2):
    """Return links that each add a viewer to the first epoch, without acknowledgements, the lowest first."""
    forger = Forger(world, signers)
    *_, first = world.roster_store("coord").history.current.line()
    edits = (world.edits(world.newcomer(f"till{number}", "viewer")) for number in range(count))
    links = (forger.link(forger.proposal(signers[0], change), first) for change in edits)
    return sorted((replace(link, acknowledgements=()) for link in links), key=id_of)
