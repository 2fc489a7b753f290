"""Summarize a node's policy change for an approver, who has compared the two texts on their own device."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.control.pending import ChangeShown
from cluster.admin.policy.policies import change_facts, with_demands
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import Roster

if TYPE_CHECKING:
    from cluster.devices.approver.person import Person
    from cluster.devices.approver.person_changes import ChangeView

__all__ = ["change_at_approver"]


def change_at_approver(person: Person, view: ChangeView, roster: Roster, wall_ms: int) -> ChangeShown:
    """Return the details of an announced policy change, with all its destinations."""
    terms = view.terms
    wallet = person.wallets.get(terms.wallet_id)
    name = terms.wallet_id.hex()[:16] if wallet is None else wallet.charter.name
    scope = None if terms.wallet_id == NO_WALLET else name
    facts = change_facts(terms, view.reading.diff, roster, wallet=scope, state=view.state)
    return replace(
        facts if view.ended else with_demands(facts, view.reading.rule, view, wall_ms),
        lines=list(view.lines(roster.name_of(terms.node))),
        announced_until_ms=view.waits_until_ms,
        heard=view.heard,
        can=person.changes.rights(view),
        destinations=list(view.reading.destinations),
        payee_files_needed=view.reading.destinations.files_needed or None,
    )
