"""Reads the proposals to all nodes that releases 14 and 15 stored as signed messages."""

from __future__ import annotations

from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.messages.changes.payees import PayeeReport
from cluster.protocol.messages.changes.stored_payees import (
    StoredAddition,
    StoredAmounts,
    StoredRemoval,
    StoredReply,
    StoredReport,
)
from cluster.protocol.messages.codec import BadMessage, Message, encode, open_inner, stored_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.signer.payees import LIFE_MS, PayeeStatement
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash

__all__ = ["check_statement", "is_proposal", "read_statement"]

_TAGS = {
    Kind.PAYEE_PROPOSAL: "assent/policy/payee",
    Kind.PAYEE_REMOVAL: "assent/policy/payee-removal",
    Kind.AMOUNTS_PROPOSAL: "assent/policy/amounts",
}


def read_statement(entry: PayeeStatement) -> tuple[bytes, Dossier | PayeeReport | bool]:
    """Return a stored statement's author, and its proposal, its report, or whether it consents."""
    message = stored_message(entry.letter)
    author, body = message.header.sender, message.body
    if isinstance(body, StoredReply):
        return author, body.yes
    if isinstance(body, StoredReport):
        return author, PayeeReport(body.state, body.why, body.by)
    return author, _dossier(message)


def is_proposal(entry: PayeeStatement) -> bool:
    """Return True unless a stored statement is a reply or a report."""
    return stored_message(entry.letter).header.kind in _TAGS


def check_statement(entry: PayeeStatement, roster: Roster) -> Message:
    """Verify a stored statement for the audit, and return it. Raise BadMessage if it is invalid."""
    message = open_inner(entry.letter, *_TAGS, Kind.PAYEE_REPLY, Kind.PAYEE_REPORT)
    header = message.header
    expected = header.request_id
    if header.kind in _TAGS:
        fields = roster.cluster_id, header.wallet_id, header.sender, encode(message.body)
        expected = tagged_hash(_TAGS[header.kind], *fields)
    is_party = roster.role_of(header.sender) in {"node", "person"} or roster.standing(header.sender).is_gone
    if not (expected == header.request_id == entry.proposal_id and is_party):
        raise BadMessage(
            "payee-id", "the statement does not match its id, or is not a node's or an approver's"
        )
    return message


def _dossier(message: Message) -> Dossier:
    header, body = message.header, message.body
    assert isinstance(body, StoredAddition | StoredRemoval | StoredAmounts)
    dossier = Dossier(
        id=header.request_id,
        wallet_id=header.wallet_id,
        proposer=header.sender,
        kind=Action.AMOUNTS,
        made_at_ms=body.made_at_ms,
        until_ms=body.expires_at_ms + LIFE_MS,
        expires_at_ms=body.expires_at_ms,
    )
    dossier.add_reply(header.sender, yes=True)
    if isinstance(body, StoredAmounts):
        dossier.parts = body.parts
    else:
        dossier.kind = Action.ADD if isinstance(body, StoredAddition) else Action.REMOVE
        dossier.addresses = body.addresses
        dossier.name = body.name
    return dossier
