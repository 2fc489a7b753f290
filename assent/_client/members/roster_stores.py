"""Reads and extends the roster changes of any party's data directory, whether or not its process runs."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from assent._client.members.known import RESTARTING, ask_or_look_up, is_served, known_members, node_beside
from assent._client.members.recorded import recorded_roster_store, with_roster
from assent.node import Node, process_of
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_files import read_members_file, roster_store_of
from cluster.admin.members.member_views import members_shown
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.clock import system_clock
from cluster.process.settings.config import read_config
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.roster.roster import Roster

if TYPE_CHECKING:
    from assent._client.session import ClientSession

__all__ = [
    "RESCUE_WAIT_S",
    "RESTARTING",
    "barred_parties",
    "catch_up",
    "known_roster_store",
    "known_members",
    "node_beside",
    "present_roster",
    "store_members_file",
]


_CATCH_UP_S = 10.0

RESCUE_WAIT_S = 1.0
"""How long a rescue waits for a reply of the node beside its client, which may hang."""


def known_roster_store(datadir: DataDir) -> RosterStore:
    """Return a party's links, proposals and votes, from its process or else from its records."""
    return ask_or_look_up(
        datadir,
        lambda: roster_store_of(process_of(datadir).export_members()),
        lambda: recorded_roster_store(datadir),
    )


def present_roster(node: Node) -> Roster:
    """Return the roster that a running node obeys now. `Node.roster` is the first, without later members."""
    return roster_store_of(node.export_members()).roster


def barred_parties(client: DataDir, timeout_s: float | None = None) -> frozenset[bytes]:
    """Return the identity keys that the node on a client's device has suspended or knows to be removed.

    Raises ClusterError if there is such a node and it cannot say.
    """
    if (node := node_beside(client)) is None:
        return frozenset()
    shown = known_members(node, timeout_s)
    barred = (*shown.former, *(member for member in shown.members if member.suspended))
    return frozenset(bytes.fromhex(member.identity) for member in barred)


def store_members_file(datadir: DataDir, text: str) -> None:
    """Verify and store what is new in a members file. A client or viewer takes only the links."""
    if is_served(datadir):
        if read_config(datadir).role != "node":
            raise StateError(
                "a running coordinator learns changes from the nodes; import the file on a node, or stop it first",
                code="datadir-in-use",
            )
        Node(datadir).import_members(text)
        return
    with with_roster(datadir) as party:
        roster_store = party.need_roster_store()
        offer = read_members_file(text, roster_store)
        takes_all = party.config.role in {"node", "person", "coordinator"}
        taken = offer if takes_all else Offer(offer.links)
        accept(roster_store, taken, system_clock().wall_ms, party.append_to_roster)


def catch_up(client: ClientSession) -> MembersShown:
    """Fetch the links that a client lacks from its coordinator, and return the members."""
    with client.line() as connection:
        machine, sync = connection.client, connection.client.members
        # A coordinator lists its changes right after its greeting, or not at all if it has none. So the list is known
        # once it has answered a later question.
        connection.wait(
            lambda: sync.has_greeted(machine.coordinator) or machine.coordinator in sync.gate.refused,
            _CATCH_UP_S,
        )
        search, step = machine.look_for_wallets(system_clock(), os.urandom(32))
        connection.send(step)
        connection.wait(
            lambda: (
                search.answered
                and (
                    sync.is_level(machine.coordinator, with_countdowns=True)
                    or machine.coordinator in sync.gate.refused
                )
            ),
            _CATCH_UP_S,
        )
        return members_shown(machine.roster_store, sync, wall_ms=system_clock().wall_ms)
