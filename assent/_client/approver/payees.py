"""Let an approver add or remove a payee at all nodes, list the proposals, and consent to or cancel them.

The device verifies the proposer's signature and every node's report itself.
"""

from __future__ import annotations

import os
from collections.abc import Sequence

from assent._client.approver.approver import LOOK_S
from assent._client.approver.shown_ids import check_prefix, store_shown
from cluster.admin.control.payee_requests import PayeeFound
from cluster.admin.control.pending import PayeeProposed, RemovalProposed
from cluster.admin.facts import called
from cluster.admin.policy.late_replies import check_refusal, require_open
from cluster.admin.policy.payee_finding import find_payee
from cluster.admin.policy.payee_views import payee_at_approver, shown_at_approver, title_of
from cluster.errors import PeerError, StateError, Waiting
from cluster.process.device_connection import PersonConnection, now
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.payee_proposals import Action

__all__ = [
    "find_payees",
    "list_payees",
    "propose_payee",
    "find_removable",
    "remove_payee",
    "reply_to_payee",
    "require_say",
]

RECEIPT_S = 10.0
"""Seconds to wait for the first node to confirm a proposal or a reply."""

_OTHERS_S = 2.0


def list_payees(connection: PersonConnection) -> list[PayeeProposed]:
    """Fetch the open proposals from every coordinator. Raise PeerError if no coordinator replies."""
    _fetch(connection)
    shown = shown_at_approver(connection.person, now().wall_ms)
    store_shown(connection.datadir, (bytes.fromhex(payee.id) for payee in shown))
    return shown


def find_payees(connection: PersonConnection, prefix: str) -> list[PayeeProposed]:
    """Return the proposals, in any state, whose id starts with the hex `prefix`.

    Raise UsageError if the only one is not the one that this device showed earlier.
    """
    _fetch(connection)
    person = connection.person
    found = [it for it in person.payees.book.dossiers.values() if it.id.hex().startswith(prefix.lower())]
    if len(found) == 1:
        check_prefix(connection.datadir, prefix.lower(), found[0].id)
        store_shown(connection.datadir, [found[0].id])
    return [payee_at_approver(person, dossier, now().wall_ms) for dossier in found]


def require_say(connection: PersonConnection, payee: PayeeProposed, *, consent: bool) -> None:
    """Raise StateError if a proposal has ended, or wants no consent from this approver. Call it before asking."""
    require_open(payee, consent=consent)
    if consent and "consent" not in payee.can and connection.person.name not in payee.consents:
        raise StateError(
            f"{title_of(payee)} takes no consent from you, so no reply was sent",
            code="reply-not-allowed",
        )


def reply_to_payee(connection: PersonConnection, payee_id: str, *, consent: bool) -> PayeeProposed:
    """Consent to a proposal that was listed or found, or cancel it, and wait briefly for the nodes' receipts.

    Raises:
        StateError: the reply is too late, or is not this approver's to give.
        Waiting: no node has confirmed the reply.
    """
    person, proposal_id = connection.person, bytes.fromhex(payee_id)
    try:
        connection.send(person.answer_payee(proposal_id, consent, now(), os.urandom(32)))
    except ValueError as error:
        raise StateError(str(error), code="reply-not-allowed") from None
    dossier = person.payees.book.dossiers[proposal_id]
    if not _await_receipts(connection, dossier):
        raise Waiting(
            "no node has confirmed your reply; the coordinator forwards it to each once it is online "
            "(`assent run` there, or the app on a phone), unless you are suspended there; "
            "run this command again to check",
            code="reply-undelivered",
        )
    payee = payee_at_approver(person, dossier, now().wall_ms)
    if not consent:
        check_refusal(payee)
    return payee


def propose_payee(
    connection: PersonConnection, addresses: Sequence[str], name: str, *, wallet: str = ""
) -> PayeeProposed:
    """Propose a payee, or consent if the same proposal is pending, and wait briefly for the nodes' receipts.

    Raises:
        UsageError: the name or an address is invalid, the name is taken, or too many proposals are open.
        PeerError: no coordinator answers.
    """
    _fetch(connection)
    return _propose(connection, Draft(Action.ADD, tuple(addresses), name, _wallet_id(connection, wallet)))


def find_removable(connection: PersonConnection, typed: str, *, wallet: str = "") -> PayeeFound:
    """Return the payee with this address, or that a proposal added under this name. Raise UsageError if none."""
    _fetch(connection)
    person = connection.person
    return find_payee(
        typed, _wallet_id(connection, wallet), person.payees.book, person.known_wallets, now().wall_ms
    )


def remove_payee(connection: PersonConnection, payee: PayeeFound, *, wallet: str = "") -> RemovalProposed:
    """Remove a payee at every node at which this approver may cancel changes, and wait briefly for their reports."""
    _fetch(connection)
    draft = Draft(Action.REMOVE, tuple(payee.addresses), payee.name, _wallet_id(connection, wallet))
    removal = _propose(connection, draft)
    assert isinstance(removal, RemovalProposed)
    return removal


def _wallet_id(connection: PersonConnection, wallet: str) -> bytes:
    return called(wallet, connection.person.wallets.values()).wallet_id if wallet else NO_WALLET


def _propose(connection: PersonConnection, draft: Draft) -> PayeeProposed:
    person = connection.person
    connection.send(person.propose_to_all(draft, now(), os.urandom(32)))
    dossier = person.payees.proposed
    assert dossier is not None
    store_shown(connection.datadir, [dossier.id])
    _await_receipts(connection, dossier)
    return payee_at_approver(person, dossier, now().wall_ms)


def _fetch(connection: PersonConnection) -> None:
    person, has_answer = connection.person, False
    for _ in connection.rounds():
        if not person.has_listed:  # the list brings the wallets, whose names a proposal is shown with
            connection.send(person.look(set(), now(), os.urandom(32)))
            connection.wait(lambda: person.is_loaded, LOOK_S)
        has_answer |= connection.wait(lambda: person.has_proposals, LOOK_S)
    if not has_answer:
        raise PeerError(connection.silence, code="coordinator-unreachable")


def _await_receipts(connection: PersonConnection, dossier: Dossier) -> bool:
    """Wait until every node has confirmed this device's statement, or one has for a while. Return True if any has."""
    payees, nodes = connection.person.payees, connection.person.roster.nodes
    if not connection.wait(lambda: bool(payees.confirming(dossier)), RECEIPT_S):
        return False
    connection.wait(lambda: len(payees.confirming(dossier)) >= len(nodes), _OTHERS_S)
    return True
