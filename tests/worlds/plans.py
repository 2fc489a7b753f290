"""The plans of the ready set-ups, as the devices read them at the end of a real pairing."""

from __future__ import annotations

from worlds.pairings import fresh_invitation, meet, seat, table, treasurer

from cluster.features.pairing.protocol.plan import CheckedPlan


def ready_plan(
    set_up: str, names: str = "home phone spare", threshold: int = 2, people: str = "", rescue: str = ""
) -> CheckedPlan:
    """Return the plan for the devices `names` and the treasurers `people`, who join in that order."""
    invitation = fresh_invitation()
    nodes = [seat(invitation, name) for name in names.split()]
    treasurers = [treasurer(invitation, name) for name in people.split()]
    server = table(invitation, nodes[0], len(nodes), len(treasurers), set_up, threshold, rescue)
    meet(server, *nodes, *treasurers)
    assert nodes[0].read is not None
    return nodes[0].read
