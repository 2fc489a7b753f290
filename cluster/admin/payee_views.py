"""Summarize proposed payees for a node's owner and for an approver."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.dates import local_date
from cluster.admin.pending import PayeeAtNode, PayeeProposed
from cluster.protocol.messages.payees import PayeeState
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.payee_book import Dossier
from cluster.protocol.requests.payee_words import addresses_shown, describe_payee, missing_at
from cluster.protocol.roster.roster import Roster

if TYPE_CHECKING:
    from cluster.devices.person import Person
    from cluster.signer.node.node import Node

__all__ = ["is_open", "payee_at_approver", "payee_shown", "shown_at_approver", "shown_at_node"]

MAX_SHOWN = 48
"""The most proposals in a node's reply. Those that wait for its owner come first."""


def is_open(payee: PayeeProposed) -> bool:
    """Return True if a proposal belongs in a list of what waits."""
    return payee.is_asked or payee.state == PayeeState.PENDING


def shown_at_node(node: Node, wall_ms: int, prefix: str | None = None) -> list[PayeeProposed]:
    """Return a node's open proposals, or else those in any state whose id starts with `prefix`."""
    if (handler := node.policies.payees) is None:
        return []
    if prefix is not None:
        found = [it for it in handler.dossiers.values() if it.id.hex().startswith(prefix)]
    else:
        asked = [it for it in handler.dossiers.values() if handler.is_asked(it, wall_ms)]
        found = list({it.id: it for it in (*asked, *handler.pending())}.values())
    return [
        replace(
            payee_shown(dossier, node.roster, handler.wallet_name(dossier), wall_ms),
            state=handler.state_of(dossier),
            can=handler.rights(dossier, wall_ms),
            is_asked=handler.is_asked(dossier, wall_ms),
            lines=handler.lines(dossier, wall_ms, local_date),
        )
        for dossier in found[:MAX_SHOWN]
    ]


def shown_at_approver(person: Person, wall_ms: int) -> list[PayeeProposed]:
    """Return the open proposals that an approver's device has fetched, oldest first."""
    unexpired = (it for it in person.payees.book.dossiers.values() if it.proposal.expires_at_ms > wall_ms)
    return list(filter(is_open, (payee_at_approver(person, dossier, wall_ms) for dossier in unexpired)))


def payee_at_approver(person: Person, dossier: Dossier, wall_ms: int) -> PayeeProposed:
    """Summarize one proposal, in any state, for an approver."""
    wallet, roster = person.wallets.get(dossier.wallet_id), person.roster
    name = dossier.wallet_id.hex()[:16] if wallet is None else wallet.charter.name
    can = person.payees.rights(dossier, roster, wall_ms)
    is_asked = "consent" in can and (not dossier.reports or dossier.awaits(person.payees.me, roster, wall_ms))
    shown = payee_shown(dossier, roster, None if dossier.wallet_id == NO_WALLET else name, wall_ms)
    return replace(shown, can=can, is_asked=is_asked)


def payee_shown(dossier: Dossier, roster: Roster, wallet: str | None, wall_ms: int) -> PayeeProposed:
    """Summarize one proposal, without what a device may do about it."""
    nodes = []
    for node in roster.nodes:
        report = dossier.reports.get(node.identity)
        state, due_ms = ("unknown", 0) if report is None else (report.state, report.due_ms)
        nodes.append(
            PayeeAtNode(node.name, state, missing_at(dossier, node.identity, roster), due_ms or None)
        )
    return PayeeProposed(
        id=dossier.id.hex(),
        wallet=wallet,
        state=str(dossier.state(wall_ms)),
        proposer=roster.name_of(dossier.proposer),
        name=dossier.proposal.name,
        addresses=addresses_shown(dossier),
        expires_at_ms=dossier.proposal.expires_at_ms,
        consents=sorted(map(roster.name_of, dossier.said(yes=True))),
        missing=list(dict.fromkeys(text for node in nodes for text in node.missing)),
        takes_effect_at_ms=max((node.takes_effect_at_ms or 0 for node in nodes), default=0) or None,
        nodes=nodes,
        can=[],
        is_asked=False,
        lines=describe_payee(dossier, roster, wallet, wall_ms, local_date),
    )
