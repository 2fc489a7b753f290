"""Reads the members from the records of a party whose process does not run."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.admin.control.member_replies import MembersShown
from cluster.admin.end_words import members_at_air_gapped
from cluster.admin.members.member_views import AtNode, members_shown
from cluster.io.storage.datadir import DataDir
from cluster.process.clock import system_clock
from cluster.process.party import Party, opened
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.table import read
from cluster.signer.judge.suspensions import Suspensions

__all__ = ["recorded_roster_store", "recorded_members", "with_roster"]


def recorded_roster_store(datadir: DataDir) -> RosterStore:
    """Return the links, proposals and votes in a party's records."""
    with with_roster(datadir) as party:
        return party.need_roster_store()


def recorded_members(datadir: DataDir) -> MembersShown:
    """Return the members as a party's records have them."""
    with with_roster(datadir) as party:
        node = AtNode(_suspended(party)) if party.config.role == "node" else None
        shown = members_shown(party.need_roster_store(), node=node, wall_ms=system_clock().wall_ms)
        is_air_gapped = any(record.kind == "visit" for record in party.standing)
    return members_at_air_gapped(shown) if is_air_gapped else shown


@contextmanager
def with_roster(datadir: DataDir) -> Iterator[Party]:
    """Open a party's records, which must have a roster."""
    with opened(datadir) as party:
        party.need_roster()
        yield party


def _suspended(party: Party) -> set[bytes]:
    suspensions = Suspensions(party.need_roster())
    for record in party.standing:
        if record.kind in {"suspended", "resumed"}:
            suspensions.apply(read(record))
    return suspensions.keys
