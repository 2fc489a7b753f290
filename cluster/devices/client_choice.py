"""Reads the name of the client that a device's owner has typed."""

from __future__ import annotations

from cluster.errors import UsageError
from cluster.protocol.members.device_members import client_name
from cluster.protocol.roster.roster import Roster
from cluster.protocol.roster.serving_client import clients_called
from policy.profile.wording import shown


def client_to_choose(roster: Roster, typed: str) -> str:
    """Return the name of the client called `typed`, or of the one on that node's computer. Raise UsageError if none."""
    for name in (typed, client_name(typed)):
        if clients_called(roster, name):
            return name
    raise UsageError(
        f"no client is called '{shown(typed, 40)}'; see `assent member list`", code="unknown-member"
    )
