"""Rules for a proposal to all nodes: its limits, and the consents that a node's policy demands for it."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from enum import StrEnum

from msgspec import Struct

from cluster.protocol.inputs.proposed_payees import check_address, check_name, is_descriptor
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import Demand, PayeeReport, ProposedAmounts, ProposedPayee
from cluster.protocol.requests.changes.amount_changes import check_parts, is_lowering
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.roster.roster import Roster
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
"""The code of a report if a removal waits for the node's owner, or for a party that may cancel changes there."""

DISALLOWED = "disallowed"
"""The code of a report if a removal has ended an addition."""

NO_PROPOSER = "proposer"
"""The code of a report if the proposer is suspended, or no longer a member."""

UNCHANGED = "unchanged"
"""The code of a report if the node's policy already lacked the removed payee, or had the new amounts."""


class Action(StrEnum):
    """What a proposal does to each node's policy."""

    ADD = "add"
    REMOVE = "remove"
    AMOUNTS = "amounts"


ACTIONS = {
    StatementKind.PAYEE_PROPOSAL: Action.ADD,
    StatementKind.REMOVAL: Action.REMOVE,
    StatementKind.AMOUNTS_PROPOSAL: Action.AMOUNTS,
    StatementKind.LOWERING: Action.AMOUNTS,
}


def check_proposal(kind: StatementKind, proposal: Struct, network: str) -> None:
    """Raise ValueError if a proposal's name, addresses or amounts are invalid."""
    if isinstance(proposal, ProposedAmounts):
        check_parts(proposal.parts)
        if kind is StatementKind.LOWERING and not is_lowering(proposal.parts):
            raise ValueError("a lowering may only lower the amounts that a tier approves without asking")
        return
    assert isinstance(proposal, ProposedPayee)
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
    """Return who may reply according to a node's report, or only whose consent is lacking, for `may_send`."""
    demands = [demand for demand in report.demands if demand.lacking or not only_lacking]
    people = People(tuple((demand.role, demand.lacking) for demand in demands if not demand.of_nodes))
    return ChangeRule(
        tuple(demand.role for demand in demands if demand.of_nodes), people, cancel=report.cancel
    )


def lacks_consents(report: PayeeReport) -> bool:
    """Return True if a node reports that somebody must still consent."""
    return report.needs_owner or any(demand.lacking for demand in report.demands)
