"""Collect what every approver's screen adds to a transaction: what the requester says, and who has answered.

All of it is only displayed, and affects no decision.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.app_views import payments_of
from cluster.admin.pending import Approvals, Payment, RequesterSays
from cluster.messages.kinds import Decision, Verdict
from cluster.node.node import Node
from cluster.node.ticket import Ticket
from cluster.requests.notes import read_note
from cluster.requests.subject import Subject
from cluster.roster.roster import Roster
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE

if TYPE_CHECKING:
    from cluster.devices.person_requests import RequestView

__all__ = ["approvals_at_approver", "approvals_at_node", "named_payments", "requester_says"]


def named_payments(subject: Subject) -> list[Payment]:
    """Return each payment that leaves the wallet, with the name that the request's note gives its payee."""
    names = read_note(subject.note).names
    return [
        replace(payment, unverified_name=names.get(output.index))
        for payment, output in zip(payments_of(subject.spend), subject.spend.outputs_to_others, strict=True)
    ]


def requester_says(subject: Subject) -> RequesterSays:
    """Return the parts of a request's note that `named_payments` does not."""
    note = read_note(subject.note)
    paid = {output.index for output in subject.spend.outputs_to_others}
    # A free text such as `2026: taxes` reads as the name of an output, and must not vanish.
    unplaced = [f"{index}: {name}" for index, name in note.names.items() if index not in paid]
    return RequesterSays(" | ".join(filter(None, [note.text, *unplaced])), note.origin, note.more)


def approvals_at_node(
    node: Node, ticket: Ticket, wall_ms: int, peer_verdicts: Mapping[bytes, Verdict] | None = None
) -> Approvals:
    """Return who has answered a request, as a node knows it. Only a phone receives `peer_verdicts`."""
    decisions: dict[bytes, Decision | None] = {}
    if peer_verdicts is not None:
        decisions = _decisions(ticket.subject, peer_verdicts)
    decisions[node.me] = Decision(ticket.judgement.decision)
    replies: dict[bytes, bool | None] = dict.fromkeys(person.identity for person in node.roster.people)
    replies |= {reply.identity: reply.yes for reply in node.signing.tickets.words(ticket, wall_ms).people}
    codes = set(ticket.judgement.codes).union(*(verdict.codes for verdict in (peer_verdicts or {}).values()))
    return _approvals(ticket.subject, node.roster, decisions, codes, replies)


def approvals_at_approver(view: RequestView, roster: Roster, me: bytes) -> Approvals:
    """Return who has answered a request, as the approver with the identity key `me` knows it."""
    verdicts = {node: seen.verdict for node, seen in view.nodes.items() if seen.verdict is not None}
    codes = {code for verdict in verdicts.values() for code in verdict.codes}
    own = view.body or max(view.receipts.values(), key=lambda receipt: receipt.said_at_ms, default=None)
    replies = {me: None if own is None else own.yes}
    decisions = _decisions(view.subject, verdicts) if view.nodes else {}
    return _approvals(view.subject, roster, decisions, codes, replies)


def _decisions(subject: Subject, verdicts: Mapping[bytes, Verdict]) -> dict[bytes, Decision | None]:
    silent = dict.fromkeys(member.identity for member in subject.wallet.charter.members)
    return silent | {node: Decision(verdict.decision) for node, verdict in verdicts.items()}


def _approvals(
    subject: Subject,
    roster: Roster,
    decisions: Mapping[bytes, Decision | None],
    codes: set[str],
    replies: Mapping[bytes, bool | None],
) -> Approvals:
    """Sort nodes and approvers by their answers.

    None in `decisions` or `replies` means no answer yet. Whoever is left out may have answered unseen.
    """
    members, route = subject.wallet.charter.members, subject.route
    nodes = {members[index].identity: index for index in sorted(route.nodes)}
    refusing = frozenset(index for node, index in nodes.items() if decisions.get(node) is Decision.REFUSE)
    approvals = Approvals([], [], [], [], [], route.approvals, subject.possible_without(refusing))
    groups = {
        Decision.APPROVE: approvals.approved,
        Decision.REFUSE: approvals.refused,
        Decision.WAIT: approvals.delayed,
        Decision.ASK: approvals.missing,
        None: approvals.missing,
    }
    for node in nodes:
        (groups[decisions[node]] if node in decisions else approvals.unknown).append(roster.name_of(node))
    for person in roster.people:
        # Nobody's approval counts for a request from their own client.
        may_approve, reply = person != roster.person_of(subject.client), replies.get(person.identity)
        if reply is False or (reply and may_approve):
            (approvals.approved if reply else approvals.refused).append(person.name)
        elif may_approve and codes & {ASK_PEOPLE, ASK_DISTINCT}:
            (approvals.missing if person.identity in replies else approvals.unknown).append(person.name)
    return approvals
