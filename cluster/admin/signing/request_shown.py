"""Describes a node's signing requests for its owner."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.admin.control.pending import RequestShown
from cluster.admin.signing.one_owner import has_one_owner
from cluster.admin.signing.precedent_lines import precedents_at_node
from cluster.admin.signing.proof_shown import proof_lines, proof_of, proof_warnings
from cluster.admin.signing.request_details import (
    approvals_at_node,
    grounds_at_node,
    payment_progress,
    payments_at_node,
    requester_says,
)
from cluster.admin.status.app_views import channel_payment_of, invoices_of
from cluster.admin.status.node_facts import replaced_here
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.requests.precedents import warning_kinds
from cluster.signer.judge.judgement import NO_REPLIES, Gated, Judge
from cluster.signer.node.node import Node
from cluster.signer.node.requests.ticket import Ticket, TicketTrace
from policy.judging.rescuing import is_rescue
from policy.profile.lock_words import UNKNOWN, Present
from policy.profile.spend_words import Unusual, describe

__all__ = ["ended_request", "request_shown"]

_WITHIN_LIMITS = "this node asked earlier; by the present date, its policy allows this without approval"


def request_shown(
    node: Node, judge: Judge, ticket: Ticket, now: Now | None, lines: tuple[str, ...] = ()
) -> RequestShown:
    """Describe a signing request. With `now`, also say who has answered it and why this node asks."""
    subject = ticket.subject
    wall_ms = ticket.made_at_ms if now is None else now.wall_ms
    earlier = precedents_at_node(node, ticket, wall_ms)
    shown = RequestShown(
        id=subject.request_id.hex(),
        wallet=subject.wallet.charter.name,
        state=ticket.state,
        expires_at_ms=ticket.expires_at_ms,
        lines=earlier,
        warnings=earlier,
        why=list(lines),
        reasons=list(ticket.judgement.reasons),
        decision=Decision(ticket.judgement.decision).name.lower(),
        codes=list(ticket.judgement.codes),
        number=ticket.judgement.number,
        unlocked=ticket.judgement.unlocked,
        client=node.roster.name_of(subject.client),
        note=subject.note,
        match_words=request_words(subject.request_id),
        requester_says=requester_says(subject),
    )
    if proof := proof_of(subject, (other.subject for other in node.signing.tickets.listed(wall_ms))):
        shown = replace(shown, proof=proof, lines=[*proof_lines(proof), *earlier], **proof_warnings(earlier))
    else:
        shown = _with_payment(shown, node, judge, ticket, now)
        shown = replace(shown, warning_kinds=warning_kinds(shown.warnings or []))
    return shown if now is None else _with_outlook(shown, node, judge, ticket, now)


def _with_payment(
    shown: RequestShown, node: Node, judge: Judge, ticket: Ticket, now: Now | None
) -> RequestShown:
    subject, earlier = ticket.subject, shown.lines
    unusual = Unusual.of(subject.spend, replaced_here(judge, subject), _present(node, judge, ticket, now))
    gate = judge.channel_gates.get(ticket.wallet_id)
    gated = Gated() if gate is None else gate.check(subject)
    payments = payments_at_node(node, subject)
    return replace(
        shown,
        lines=[
            *([gated.funding] if gated.funding else []),
            *describe(subject.spend, unusual.replaces, unusual.present),
            *earlier,
        ],
        warnings=[*unusual.lines(), *earlier],
        sent_sats=subject.spend.sent_sats,
        fee_sats=subject.spend.fee_sats,
        change_sats=None if subject.is_channel_payment else subject.spend.change_sats,
        payments=payments,
        invoices=invoices_of(subject.spend) or None,
        txid=subject.spend.txid_hex or None,
        channel_payment=channel_payment_of(subject.spend),
        payment_progress=payment_progress([ticket.closed]),
        may_cancel=_may_cancel(node, ticket),
        funds_channel=gated.funded and {"sats": gated.funded[0], "peer": gated.funded[1].hex()},
        own_wallets={it.to: it.name for it in payments if it.status is PayeeStatus.OURS} or None,
        **unusual.facts(),
    )


def _with_outlook(shown: RequestShown, node: Node, judge: Judge, ticket: Ticket, now: Now) -> RequestShown:
    """Add why the node asks and who must act, as it will judge when its owner approves and so confirms the date."""
    is_dated = node.clocks.lacks_one_voucher(now)
    foreseen = node.signing.verdicts.foreseen(ticket, now, is_dated=is_dated)
    if foreseen is not None:
        judge = judge.once_dated(now) if is_dated else judge
        # A passphrase from a file confirms no date, so a computer still asks for the number.
        may_stay_undated = is_dated and not node.policies.own.is_phone
        number = foreseen.number or (may_stay_undated and ticket.judgement.number)
        reasons = [_WITHIN_LIMITS] if foreseen.approves else list(foreseen.reasons)
        shown = replace(shown, number=number, reasons=reasons)
    approvals = approvals_at_node(node, ticket, now.wall_ms, foreseen)
    shown = replace(shown, approvals=approvals, **grounds_at_node(judge, ticket, now, foreseen))
    roles = shown.awaited_roles or ()
    awaited = [entry for entry in node.roster.nodes if entry.role in roles]
    if any(entry.identity in judge.suspensions.keys for entry in awaited):  # only time helps, as `still` says
        return replace(shown, awaited_roles=None, awaited_ms=None)
    return replace(shown, awaited_nodes=list(dict.fromkeys(entry.name for entry in awaited)) or None)


def _present(node: Node, judge: Judge, ticket: Ticket, now: Now | None) -> Present:
    """Return the node's height and time. An air-gapped signer has only the word of whoever made its bundle."""
    if now is None or node.members.is_offline or not ticket.subject.spend.locktime:
        return UNKNOWN
    has_policy = judge.profiles.profile_for(ticket.wallet_id) is not None
    chain = judge.facts(ticket.subject, NO_REPLIES, now).chain if has_policy else None
    return Present(None if chain is None else chain.tip_height, now.wall_ms)


def _may_cancel(node: Node, ticket: Ticket) -> bool:
    profile, subject = node.judge.profiles.profile_for(ticket.wallet_id), ticket.subject
    if profile is None or subject.is_channel_payment or not subject.spend.sent_sats:
        return False
    return has_one_owner(profile, node.roster) and not is_rescue(profile, subject.spend)


def ended_request(node: Node, trace: TicketTrace) -> RequestShown:
    """Describe a finished signing request from its in-memory summary, which has no payment details."""
    return RequestShown(
        id=trace.request_id.hex(),
        wallet=node.keygen.wallets[trace.wallet_id].charter.name,
        state=trace.state,
        expires_at_ms=trace.expires_at_ms,
        lines=[],
        why=[],
        reasons=[],
        decision=trace.decision.name.lower(),
        codes=list(trace.judged),
        client=node.roster.name_of(trace.client),
        payment_progress=payment_progress(trace.codes),
    )
