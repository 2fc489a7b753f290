"""Collect what every approver's screen adds to a transaction: what the requester says, and who has answered.

All of it is only displayed, and affects no decision.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.control.pending import ApprovalEnds, Approvals, BalanceUsed, RequesterSays
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import Decision, Verdict
from cluster.protocol.messages.spending.closing import PAYMENT_FAILED, PAYMENT_PAID
from cluster.protocol.messages.spending.payee_facts import Recognition
from cluster.protocol.messages.spending.signing import Report
from cluster.protocol.messages.states import StatusState
from cluster.protocol.payees.recognising import paid_in
from cluster.protocol.payees.shown import Payment, payee_or_script, payments_shown
from cluster.protocol.requests.notes import read_note
from cluster.protocol.requests.still_needed import StillNeeded
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import channel_quorum
from cluster.signer.judge.judgement import NO_REPLIES, Judge, Judgement
from cluster.signer.node.node import Node
from cluster.signer.node.requests.ticket import State, Ticket
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE, OWNER_NO, awaits_news

if TYPE_CHECKING:
    from cluster.devices.approver.person import Person
    from cluster.devices.approver.person_requests import RequestView

__all__ = [
    "approvals_at_approver",
    "approvals_at_node",
    "grounds_at_node",
    "payments_at_approver",
    "payments_at_node",
    "payment_progress",
    "requester_says",
]


def payments_at_node(node: Node, subject: Subject) -> list[Payment]:
    """Return each payment that leaves the wallet, with what the node itself knows about its payee."""
    return _payments(subject, node.signing.payees.recognise(subject))


def payments_at_approver(view: RequestView) -> list[Payment]:
    """Return each payment that leaves the wallet, with what two of the wallet's nodes have signed about its payee."""
    from cluster.protocol.payees.agreeing import agreed_by_two  # imported late: a node loads this module too

    subject = view.subject
    reports = (view.payees.get(member.identity, ()) for member in subject.wallet.charter.members)
    return _payments(subject, agreed_by_two(reports, len(paid_in(subject.spend, ()))))


def _payments(subject: Subject, known: Sequence[Recognition]) -> list[Payment]:
    spend, names = subject.spend, {claim.output: claim.name for claim in subject.names}
    outputs = paid_in(spend, subject.names)
    shown = dict(
        zip((it.output for it in outputs), payments_shown(outputs, known, spend.network), strict=True)
    )
    return [
        shown.get(it.index) or Payment(payee_or_script(it.payee, spend.network), 0, names.get(it.index))
        for it in spend.outputs_to_others
    ]


def payment_progress(codes: Collection[str], *, is_sending: bool = False) -> str | None:
    """Return how far a payment through channels is, from the codes that closed its request, or None if unknown."""
    if PAYMENT_PAID in codes:
        return "paid"
    return "failed" if PAYMENT_FAILED in codes else "sending" if is_sending else None


def grounds_at_node(
    judge: Judge, ticket: Ticket, now: Now, foreseen: Judgement | None = None
) -> dict[str, object]:
    """Return the balance, why the node asks, and what it waits for.

    `foreseen` is the judgement that the owner's approval would meet.
    """
    from policy.explaining.asking import asked_because  # imported late: only a screen needs it

    subject, profile = ticket.subject, judge.profiles.profile_for(ticket.wallet_id)
    if profile is None:  # the node refuses everything
        return {}
    if subject.proof is not None:
        return _waits(foreseen or ticket.judgement, judge.budget_time(now), now.wall_ms)
    facts = judge.facts(subject, NO_REPLIES, now)
    asks = ticket.judgement.decision is Decision.ASK or ticket.judgement.asks_owner
    chain = ticket.judgement.chain if profile.reads_balance else None
    return {
        "balance": chain and BalanceUsed(chain.balance_sats, chain.is_lower_bound, chain.from_oracles),
        "asked_because": asked_because(profile, facts) if asks else [],
        **_waits(foreseen or ticket.judgement, judge.budget_time(now), now.wall_ms),
    }


def _waits(judgement: Judgement, policy_ms: int, wall_ms: int) -> dict[str, object]:
    waits: dict[str, object] = {}
    if judgement.decision is Decision.WAIT and judgement.wait_until_ms is not None:
        # With days and hours, the node may judge again long before the end, which it reports rounded up to a minute.
        least_ms = (judgement.report.delay_ends_s - 60) * 1000 - wall_ms
        waits["wait_ms"] = max(0, judgement.wait_until_ms - policy_ms, least_ms)
    if (wait := judgement.role_wait) is not None and wait.left_ms:
        waits |= {"awaited_roles": list(wait.roles), "awaited_ms": wait.left_ms}
    return waits


def requester_says(subject: Subject) -> RequesterSays:
    """Return the parts of a request's note, with any names that it gives to the wallet's own addresses."""
    note, own = read_note(subject.note), {output.index for output in subject.spend.change_outputs}
    names = [f"output {claim.output}: {claim.name}" for claim in subject.names if claim.output in own]
    return RequesterSays(" | ".join(filter(None, [note.text, *names])), note.origin)


def approvals_at_node(
    node: Node, ticket: Ticket, wall_ms: int, foreseen: Judgement | None = None
) -> Approvals:
    """Return who has answered a request, as a node knows it.

    `foreseen` is the judgement that the owner's approval would meet.
    """
    approvals, own = _answers_at_node(node, ticket, wall_ms, foreseen), ticket.judgement
    if ticket.state is not State.OPEN:
        return _with_receipts(approvals, node, ticket) if ticket.said_no else approvals
    others = (verdict.report for verdict in ticket.votes.verdicts(wall_ms).values())
    ends_ms = _ends_ms(approvals, ticket.votes.approved_at_ms(), _lasts_ms((own.report, *others)))
    if own.owner_ends_ms is not None:
        ends_ms[node.roster.name_of(node.me)] = own.owner_ends_ms
    return _with_ends(
        approvals, ends_ms, own.owner_within_ms if own.asks_owner else None, ticket.expires_at_ms
    )


def _with_receipts(approvals: Approvals, node: Node, ticket: Ticket) -> Approvals:
    refusal = node.signing.verdicts.refusals.of_request(ticket.subject).get(StatementKind.REFUSAL)
    receipts = set() if refusal is None else node.board.receipts(refusal.id)
    others = [entry for entry in node.roster.nodes if entry.identity != node.me]
    return replace(
        approvals,
        refusal_confirmed=[entry.name for entry in others if entry.identity in receipts],
        refusal_unconfirmed=[entry.name for entry in others if entry.identity not in receipts],
    )


def _answers_at_node(node: Node, ticket: Ticket, wall_ms: int, foreseen: Judgement | None) -> Approvals:
    # Imported late: only a screen needs it.
    from cluster.protocol.requests.fewest_acts import Stance, fewest_acts, uncounted

    roster, shown = node.roster, ticket.votes.verdicts(wall_ms)
    verdicts: dict[str, Verdict | Judgement | None] = {}
    if shown:
        verdicts = {entry.name: shown.get(entry.name) for entry in roster.nodes}
    verdicts[roster.name_of(node.me)] = ticket.judgement
    # Only the replies that this node counts: a freeze voids approvals that the coordinator still shows.
    counted = node.signing.tickets.words(ticket, wall_ms).people
    replies: dict[str, bool | None] = dict.fromkeys(person.name for person in roster.people)
    replies |= {roster.name_of(reply.identity): reply.yes for reply in counted}
    stances = {name: Stance.of(verdict) for name, verdict in shown.items()}
    own = foreseen or ticket.judgement
    report = node.signing.verdicts.report(own.report, own.used_up)
    report = replace(report, needs_owner=report.needs_owner or ticket.judgement.asks_owner)
    decision = ticket.judgement.decision if own.approves else own.decision
    stances[roster.name_of(node.me)] = Stance(
        decision, own.codes, own.conditions, own.policy_digest, report, own.signer_wait, wall_ms
    )
    approvals = _without(_approvals(ticket.subject, roster, verdicts, replies), uncounted(roster, stances))
    # The others may sign without this node's owner. After any other refusal, their verdicts may be outdated.
    is_open = ticket.live or (ticket.state is State.REFUSED and ticket.judgement.codes == (OWNER_NO,))
    if not shown or not is_open:
        return approvals
    latest_first = sorted(counted, key=lambda reply: -reply.at_ms)
    approvers = [roster.name_of(reply.identity) for reply in latest_first if reply.yes]
    still = fewest_acts(ticket.subject, roster, stances, approvers, air_gap=ticket.votes.air_gap)
    approvals = _with_still(approvals, still)
    # The others' verdicts arrive later than a reply, so only this node's own count shows that one has lapsed.
    is_short = any(tally.have < min(tally.need, len(approvers)) for tally in report.tallies)
    return _with_lapsed(approvals) if is_short else approvals


def _without(approvals: Approvals, suspended: Collection[str]) -> Approvals:
    """Move those who do not count to `suspended`. Their refusals stand."""

    def counting(names: list[str]) -> list[str]:
        return [name for name in names if name not in suspended]

    return replace(
        approvals,
        approved=counting(approvals.approved),
        delayed=counting(approvals.delayed),
        missing=counting(approvals.missing),
        unknown=counting(approvals.unknown),
        suspended=sorted(suspended),
    )


def approvals_at_approver(person: Person, view: RequestView) -> Approvals:
    """Return who has answered a request, as an approver knows it."""
    from cluster.devices.client_views import ENDED  # imported late: a node loads this module too

    approvals = _answers_at_approver(person, view)
    if view.state in ENDED:
        return approvals
    lasts_ms = _lasts_ms(seen.verdict.report for seen in view.nodes.values() if seen.verdict)
    approved_ms = view.votes.approved_at_ms()
    if view.body is not None:
        approved_ms[person.name] = view.body.said_at_ms
    next_lasts_ms = None if person.name in approvals.approved else lasts_ms
    return _with_ends(
        approvals, _ends_ms(approvals, approved_ms, lasts_ms), next_lasts_ms, view.expires_at_ms
    )


def _answers_at_approver(person: Person, view: RequestView) -> Approvals:
    from cluster.devices.client_views import ENDED  # imported late: a node loads this module too
    from cluster.protocol.requests.fewest_acts import Stance, fewest_acts, uncounted

    roster = person.roster
    verdicts = {roster.name_of(node): seen.verdict for node, seen in view.nodes.items()}
    replies: dict[str, bool | None] = {person.name: None}
    if person.is_shown_replies and view.nodes:
        replies = dict.fromkeys(entry.name for entry in roster.people)
    replies |= view.votes.replies()
    if view.body is not None:
        replies[person.name] = view.body.yes
    elif view.receipts and replies[person.name] is None:
        replies[person.name] = True
    stances = {name: Stance.of(verdict) for name, verdict in verdicts.items() if verdict is not None}
    approvals = _without(_approvals(view.subject, roster, verdicts, replies), uncounted(roster, stances))
    if view.state == StatusState.FINAL:  # its status has no verdicts, so the last ones seen are outdated
        return replace(approvals, delayed=[], missing=[])
    if view.state in ENDED or not view.nodes:
        return approvals
    off = [roster.name_of(key) for key, seen in view.nodes.items() if seen.reach == "unreachable"]
    still = fewest_acts(view.subject, roster, stances, view.votes.approvers(), off)
    judging = {key for key, seen in view.nodes.items() if seen.verdict and seen.reach == "online"}
    is_on_its_way = not view.is_delivered or not judging.issubset(view.acknowledged_nodes())
    if still is not None and view.body is not None and view.body.yes and is_on_its_way:
        return _with_still(approvals, still.after_approval_by(person.name))
    return _with_lapsed(_with_still(approvals, still))


def _lasts_ms(reports: Iterable[Report]) -> int | None:
    return min(
        (report.approval_lasts_s * 1000 for report in reports if report.approval_lasts_s), default=None
    )


def _ends_ms(approvals: Approvals, approved_ms: Mapping[str, int], lasts_ms: int | None) -> dict[str, int]:
    if lasts_ms is None:
        return {}
    return {name: at_ms + lasts_ms for name, at_ms in approved_ms.items() if name in approvals.approved}


def _with_ends(
    approvals: Approvals, ends_ms: Mapping[str, int], next_lasts_ms: int | None, request_ms: int
) -> Approvals:
    earlier = {name: end_ms for name, end_ms in ends_ms.items() if end_ms < request_ms}
    if not earlier and next_lasts_ms is None:
        return approvals
    return replace(approvals, ends=ApprovalEnds(earlier, next_lasts_ms, request_ms))


def _with_lapsed(approvals: Approvals) -> Approvals:
    """Move the people who have approved, and whom the verdicts ask all the same, to `lapsed`."""
    asked = approvals.still.names("approve") if approvals.still else []
    lapsed = [name for name in approvals.approved if name in asked]
    return replace(approvals, approved=[n for n in approvals.approved if n not in lapsed], lapsed=lapsed)


def _with_still(approvals: Approvals, still: StillNeeded | None) -> Approvals:
    is_blocked = still is not None and still.is_blocked
    return replace(approvals, still=still, can_be_signed=approvals.can_be_signed and not is_blocked)


def _approvals(
    subject: Subject,
    roster: Roster,
    verdicts: Mapping[str, Verdict | Judgement | None],
    replies: Mapping[str, bool | None],
) -> Approvals:
    """Sort nodes and approvers by their answers, which are given by name.

    None means no answer yet. Whoever is left out may have answered unseen.
    """
    members, route = subject.wallet.charter.members, subject.route
    nodes = {roster.name_of(members[index].identity): index for index in sorted(route.nodes)}
    # A node that waits for its oracles has not answered yet, and runs no delay.
    decisions = {
        name: Decision.ASK if item is None or awaits_news(item.codes) else item.decision
        for name, item in verdicts.items()
    }
    refusing = frozenset(index for name, index in nodes.items() if decisions.get(name) is Decision.REFUSE)
    demands = [
        item.need_nodes if isinstance(item, Verdict) else item.conditions.need_nodes
        for name in nodes
        if (item := verdicts.get(name)) is not None
    ]
    needed, is_possible = subject.approvals_needed(demands), subject.possible_without(refusing)
    if (
        subject.is_channel_payment
    ):  # it takes as many as any change of a channel, which may exceed the threshold
        needed = max(needed, channel_quorum(subject.wallet.charter))
        is_possible = len(nodes) - len(refusing) >= needed
    approvals = Approvals([], [], [], [], [], needed, is_possible)
    groups = {
        Decision.APPROVE: approvals.approved,
        Decision.REFUSE: approvals.refused,
        Decision.WAIT: approvals.delayed,
        Decision.ASK: approvals.missing,
    }
    for name in nodes:
        (groups[decisions[name]] if name in decisions else approvals.unknown).append(name)
    asks_people = any({ASK_PEOPLE, ASK_DISTINCT} & set(item.codes) for item in verdicts.values() if item)
    for person in roster.people:
        # Nobody's approval counts for a request from their own client.
        may_approve, reply = person != roster.person_of(subject.client), replies.get(person.name)
        if reply is False or (reply and may_approve):
            (approvals.approved if reply else approvals.refused).append(person.name)
        elif may_approve and asks_people:
            (approvals.missing if person.name in replies else approvals.unknown).append(person.name)
    return approvals
