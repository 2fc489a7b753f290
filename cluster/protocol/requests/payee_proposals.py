"""Rules for a proposal to all nodes: its id and limits, and the consents that a node's policy demands for it."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from enum import StrEnum

from msgspec.structs import replace

from cluster.protocol.inputs.proposed_payees import check_address, check_name, is_descriptor
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.payees import (
    MAX_PARTIES,
    SUSPENDED_BYTES,
    AmountsProposal,
    Demand,
    PayeeProposal,
    PayeeRemoval,
    PayeeReport,
    Proposal,
)
from cluster.protocol.records.payees import LIFE_MS
from cluster.protocol.requests.amount_changes import check_parts
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash
from policy.profile.change_rule import ChangeRule
from policy.profile.values import People
from taproot import Network

AHEAD_MS = 10 * 60_000
"""How far a proposal's date may be ahead of the reader's clock."""

MAX_OPEN = 8
"""The most proposals of one proposer that may wait for consents."""

MAX_REMOVED_A_DAY = 8
"""The most payees that one party alone removes at a node within 24 hours."""

NEEDS_PARTY = "needs-party"
"""The code of a receipt if a removal waits for the node's owner, or for a party that may cancel changes there."""

DISALLOWED = "disallowed"
"""The code of a report if a removal has ended an addition."""

UNCHANGED = "unchanged"
"""The code of a report if the node's policy already lacked the removed payee, or had the new amounts."""


class Action(StrEnum):
    """What a proposal does to each node's policy."""

    ADD = "add"
    REMOVE = "remove"
    AMOUNTS = "amounts"


_FORMS: dict[type[Proposal], tuple[Action, Kind, str]] = {
    PayeeProposal: (Action.ADD, Kind.PAYEE_PROPOSAL, "assent/policy/payee"),
    PayeeRemoval: (Action.REMOVE, Kind.PAYEE_REMOVAL, "assent/policy/payee-removal"),
    AmountsProposal: (Action.AMOUNTS, Kind.AMOUNTS_PROPOSAL, "assent/policy/amounts"),
}

PROPOSAL_KINDS = tuple(kind for _, kind, _ in _FORMS.values())


def action_of(proposal: Proposal) -> Action:
    """Return what a proposal does."""
    return _FORMS[type(proposal)][0]


def message_kind(proposal: Proposal) -> Kind:
    """Return the kind of the message that carries a proposal."""
    return _FORMS[type(proposal)][1]


def proposal_id(cluster_id: bytes, wallet_id: bytes, proposer: bytes, proposal: Proposal) -> bytes:
    """Return the id (32 bytes) that replies sign. It covers every field of the proposal."""
    return tagged_hash(_FORMS[type(proposal)][2], cluster_id, wallet_id, proposer, encode(proposal))


def check_proposal(proposal: Proposal, network: str, wall_ms: int) -> None:
    """Raise ValueError if a proposal's name, addresses, amounts or dates are invalid. It may have expired."""
    # A date in the future would outlast a node's recovery, after which only newer proposals count.
    if (
        proposal.made_at_ms > wall_ms + AHEAD_MS
        or not 0 < proposal.expires_at_ms - proposal.made_at_ms <= LIFE_MS
    ):
        raise ValueError("the proposal is dated in the future, or lasts more than 30 days; check the clock")
    if isinstance(proposal, AmountsProposal):
        check_parts(proposal.parts)
        return
    if len(proposal.addresses) > 1 and any(map(is_descriptor, proposal.addresses)):
        raise ValueError("propose a descriptor by itself")  # each is slow to read
    check_name(proposal.name)
    for address in proposal.addresses:
        check_address(address, Network(network))


def demands_of(rule: ChangeRule, roster: Roster, agreed: Collection[bytes]) -> Iterator[Demand]:
    """Yield each role whose consent a rule demands, with how many consents it lacks."""
    roles = {node.role for node in roster.nodes if node.identity in agreed}
    yield from (Demand(role, True, int(role not in roles)) for role in rule.nodes)
    for role, need in rule.people.groups:
        have = sum(role in person.roles for person in roster.people if person.identity in agreed)
        yield Demand(role, False, max(0, need - have))


def needs_owner(rule: ChangeRule, roster: Roster, agreed: Collection[bytes]) -> bool:
    """Return True if a node's owner must consent besides `agreed`, since one stolen device could meet the rule."""
    if len(rule.nodes) + sum(need for _, need in rule.people.groups) < 2:
        return True
    is_met = not any(demand.lacking for demand in demands_of(rule, roster, agreed))
    return is_met and sum(may_send(rule, roster, who, yes=True) for who in agreed) < 2


def rule_in(report: PayeeReport, *, only_lacking: bool = False) -> ChangeRule:
    """Return who may reply according to a node's receipt, or only whose consent is lacking, for `may_send`."""
    demands = [demand for demand in report.demands if demand.lacking or not only_lacking]
    people = People(tuple((demand.role, demand.lacking) for demand in demands if not demand.of_nodes))
    return ChangeRule(
        tuple(demand.role for demand in demands if demand.of_nodes), people, cancel=report.cancel
    )


def with_uncounted(report: PayeeReport, suspended: Collection[bytes]) -> PayeeReport:
    """Return a receipt that also names the suspended parties, so that no screen asks for their consent."""
    marks = sorted(who[:SUSPENDED_BYTES] for who in suspended)
    return replace(report, consents=(*report.consents, *marks)[:MAX_PARTIES])


def counts_at(report: PayeeReport, who: bytes) -> bool:
    """Return False if the node that signed a receipt has suspended a party."""
    return who[:SUSPENDED_BYTES] not in report.consents
