"""Tells an owner what a proposed channel wallet needs of this node, and stores an approval with the owner's terms."""

from __future__ import annotations

from cluster.admin.control.channel_requests import ApproveChannels, GetMemberNeeds, MemberNeeds
from cluster.admin.control.verbs import Result
from cluster.errors import Refused, StateError, UsageError
from cluster.features.channels.protocol.mainnet import dealer_fault
from cluster.features.channels.protocol.terms import checked_terms
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.protocol.wallets.channel_shape import PHONE_ROLE, host_in
from cluster.protocol.wallets.channel_wallet import channel_quorum, channel_spec
from cluster.protocol.wallets.charter import Charter
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import Answer, NothingToAnswer

__all__ = ["answer_request"]

_LOOPBACK = ("tcp://127.", "tcp://localhost:", "tcp://[::1]:")


def answer_request(node: Node, request: GetMemberNeeds | ApproveChannels, now: Now, entropy: bytes) -> Result:
    """Answer either request. If ClusterError is raised, nothing has changed."""
    needs = _needs(node, request.id)
    if isinstance(request, GetMemberNeeds):
        return needs, None
    if needs.terms_fault:
        raise Refused(needs.terms_fault, code="command-not-applicable")
    terms = checked_terms(request.cap, request.dealer, request.peers, needs.dealers)
    answer = Answer(request.id, True, accepts_unreviewed=request.accept_unreviewed, terms=terms)
    try:
        return needs, node.answer(answer, now, entropy)
    except NothingToAnswer as error:
        raise StateError(str(error), code="command-not-applicable") from None


def _needs(node: Node, subject: bytes) -> MemberNeeds:
    plan, roster = node.plan(subject), node.roster
    if plan is None or (spec := channel_spec(plan.charter)) is None:
        raise UsageError("this node knows no channel wallet with that id", code="unknown-id")
    own, host = node.judge.profiles.profile_for(NO_WALLET), host_in(roster, spec)
    outside = [
        entry.identity
        for entry in roster.nodes
        if plan.charter.participant(entry.identity) is None and entry.role != PHONE_ROLE
    ]
    dealers = [
        roster.name_of(key)
        for key in (*outside, *(client.identity for client in roster.clients))
        if host is not None and not dealer_fault(roster, host.identity, key)
        if not roster.standing(key).is_gone and key not in node.judge.suspensions.keys
    ]
    by_oracles = bool(own and own.oracles and own.oracles.by_filters)
    is_local = all(entry.endpoint.startswith(_LOOPBACK) for entry in roster.coordinators)
    place = plan.charter.participant(node.identity.public) if is_local else None
    proposer = "".join(roster.name_of(stored_message(request).header.sender) for request in plan.request)
    fault = _terms_fault(node, plan.charter)
    return MemberNeeds(node.chain.has_backend, by_oracles, dealers, fault, plan.is_given_up, place, proposer)


def _terms_fault(node: Node, charter: Charter) -> str:
    """Return why the owner alone may not set the wallet's terms, or ""."""
    own = node.judge.profiles.profile_for(NO_WALLET)
    if own is None:
        return ""
    if own.channel_rules:
        return "this node's own policy applies to the wallet, so write the cap, dealers and peers there"
    rule = rule_of(own)
    # Where no channel opens without every member, each one's own terms stand for its consent.
    deciding = (
        {member.identity for member in charter.members} if channel_quorum(charter) == charter.n else {node.me}
    )
    roles = {entry.role for entry in node.roster.nodes if entry.identity in deciding}
    if others := [
        *(role for role in rule.nodes if role not in roles),
        *(role for role, _ in rule.people.groups),
    ]:
        return (
            f"a looser policy here needs the consent of {', '.join(others)}, so write the cap, dealers and peers once "
            f"the wallet is made, with `assent policy set FILE --wallet {charter.name}`"
        )
    return ""
