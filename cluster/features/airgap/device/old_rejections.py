"""Shows the dates of the rejections that bind a payment's payees, and lets the signer's owner end those that are over.

The signer has no clock, and the coordinator could falsify a bundle's date. So that date only decides whether to ask.
"""

from __future__ import annotations

from functools import partial

from cluster.admin.end_words import end_date
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import OfflineRun
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.rejections import RejectionEnded
from cluster.protocol.requests.precedents import BINDS_MS
from cluster.signer.node.requests.ticket import Ticket


def review_rejections(run: OfflineRun, ticket: Ticket, owner: Owner) -> None:
    """Go through the rejections of other payments to these payees. A rejected transaction itself stays rejected."""
    precedents = run.node.signing.tickets.precedents
    if not ticket.live or precedents.is_refused(ticket.subject):
        return
    refusals = {(it.said_at_ms, it.identity) for it in precedents.refusals_of(ticket.subject)}
    for said_at_ms, key in sorted(refusals):
        person = run.node.roster.person(key)
        if person is None or key in run.premises.judge.suspensions.keys:
            continue
        until_ms = said_at_ms + BINDS_MS
        owner.tell(
            f"{person.name} rejected a payment to a payee of this one on {end_date(said_at_ms)}. "
            f"Its payees need {person.name}'s approval until {end_date(until_ms)}, but this device has no clock."
        )
        if run.now.wall_ms >= until_ms and owner.ends_rejection(person.name, until_ms):
            run.do(partial(_end, run, ticket, RejectionEnded(run.now.wall_ms, key, said_at_ms)))


def _end(run: OfflineRun, ticket: Ticket, ended: RejectionEnded, turn: Turn) -> None:
    turn.store(ended)
    run.node.signing.verdicts.judge_again(ticket, turn)
