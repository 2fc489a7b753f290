"""The inbox of a running node's owner."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from assent._client.members.news import members_if_known
from assent._device.approving.approvals import only_match, with_fingerprint
from assent._device.inbox.found import Found, found_proposal, id_digits, no_open_request, unknown_id
from assent._device.inbox.lock_times import with_lock_distance
from assent.node import Node
from cluster.admin.control.member_replies import MemberChange, MembersShown
from cluster.admin.control.pending import ChangeShown, Matter, PayeeProposed, RequestShown, is_blocked
from cluster.errors import ClusterError, UsageError
from cluster.io.presence import exists
from cluster.process.settings.config import read_config

__all__ = [
    "NodeInbox",
    "find_at_node",
    "inbox_at_node",
    "is_blocked",
    "is_open",
    "to_propose_again",
    "waiting_parts",
]


@dataclass(frozen=True, slots=True)
class NodeInbox:
    """What is open at a node.

    Attributes:
        pending: the payments, payees, policies and wallets that wait for the owner.
        member_changes: the changes of members that wait for the owner.
        others: what waits for other people or for a delay.
        upgraded: what waited during an upgrade, and must be proposed again.
    """

    pending: list[Matter]
    member_changes: list[MemberChange]
    others: list[Matter]
    members: MembersShown | None
    upgraded: Sequence[ChangeShown | PayeeProposed] = ()

    def waiting_ids(self) -> list[str]:
        """Return the ids of all that waits for the owner."""
        return [*(matter.id for matter in self.pending), *(change.id for change in self.member_changes)]


def inbox_at_node(node: Node) -> NodeInbox:
    """Return everything that the owner of a running node can answer."""
    pending = [
        with_lock_distance(node.datadir, with_fingerprint(matter))
        for matter in node.pending()
        if not (isinstance(matter, RequestShown) and is_blocked(matter.approvals))
    ]
    members = members_if_known(node.datadir)
    asked = {matter.id for matter in pending}
    requests = [request for request in node.open_requests() if request.decision != "refuse"]
    payees = node.payees()
    listed: list[ChangeShown | PayeeProposed] = [*payees, *node.changes()]
    proposals = [matter for matter in listed if is_open(matter)]
    others: list[Matter] = [matter for matter in (*requests, *proposals) if matter.id not in asked]
    changes = [change for change in (members.changes if members else ()) if change.needs_answer]
    return NodeInbox(pending, changes, others, members, to_propose_again(payees, node.upgraded_changes()))


def to_propose_again(
    payees: Iterable[PayeeProposed], upgraded: Iterable[ChangeShown]
) -> list[ChangeShown | PayeeProposed]:
    """Return the proposals and own changes that an upgrade has ended, while they could otherwise still wait."""
    recent = (change for change in upgraded if (change.announced_until_ms or 0) > time.time() * 1000)
    return [*(payee for payee in payees if payee.state == "upgraded"), *recent]


def waiting_parts(node: Node, request: RequestShown) -> list[RequestShown]:
    """Return the other requests with a proof's text that wait for the owner, and need no look of their own."""
    same_text = request.proof.same_text if request.proof else []
    requests = (
        matter for matter in (node.pending() if same_text else ()) if isinstance(matter, RequestShown)
    )
    seen = set(request.warnings or ())
    parts = (part for part in requests if part.id in same_text)
    return [part for part in parts if not part.number and seen.issuperset(part.warnings or ())]


def is_open(proposal: ChangeShown | PayeeProposed) -> bool:
    """Return True if the owner can cancel a proposal, or if any node's part of it is open."""
    is_waiting = proposal.is_announced if isinstance(proposal, ChangeShown) else bool(proposal.open_at)
    return is_waiting or "cancel" in (proposal.can or ())


def find_at_node(node: Node, typed: str) -> Found[Matter | MemberChange]:
    """Return what an id, its first digits or a payment's key means, in any state. Raise UsageError if unclear.

    The node's own ids come first, so that whoever chooses keys cannot redirect one.
    """
    if digits := id_digits(typed):
        matches: list[Matter | MemberChange] = [*map(with_fingerprint, _current(node.find(digits)))]
        members = members_if_known(node.datadir)
        matches += [change for change in (members.changes if members else ()) if change.id.startswith(digits)]
        if matches:
            entry = only_match(matches, digits, "assent pending")
            if isinstance(entry, PayeeProposed):
                return found_proposal(entry, entry.id, digits)
            if isinstance(entry, RequestShown):
                entry = with_lock_distance(node.datadir, entry)
            return Found(entry, entry.id)
    return _find_payment(node, typed)


def _current(matters: list[Matter]) -> list[Matter]:
    """Leave out the ended requests for a transaction that has been requested again."""
    requests = [matter for matter in matters if isinstance(matter, RequestShown)]
    again = {request.txid for request in requests if request.state == "open"} - {None}
    ended = {request.id for request in requests if request.txid in again and request.state != "open"}
    return [matter for matter in matters if matter.id not in ended]


def _find_payment(node: Node, typed: str) -> Found[Matter]:
    # Imported late, since approving a request by its own id needs no wallet.
    from assent._client.payments.results.request_ids import PaymentRequest, request_at_client
    from assent._client.relayed.connection import ServiceConnection, shares_a_client
    from assent._client.relayed.reading import fetch_payments
    from assent._client.takeover.relaying import relaying_node

    client, payment, trouble = node.datadir.beside("client"), None, ""
    if (
        typed
        and exists(client.config_file)
        and read_config(client).role == "client"
        and not relaying_node(client)
    ):
        payment = request_at_client(client, typed)
    for wallet in node.wallets() if typed and payment is None and shares_a_client(node.datadir) else ():
        try:
            payments, _ = fetch_payments(ServiceConnection.open(node.datadir, wallet.name), typed, 0)
        except ClusterError as error:
            if error.code == "ambiguous-id":
                raise
            if not isinstance(error, UsageError):
                trouble = str(error)
            continue
        payment = PaymentRequest.reported(payments[0])
        break
    if payment is None:
        raise unknown_id(typed, trouble)
    for matter in node.find(payment.request_id) if payment.request_id else ():
        if isinstance(matter, RequestShown) and matter.id.startswith(payment.request_id):
            return Found(
                with_lock_distance(node.datadir, matter), matter.id, payment.doubt_about(typed, matter.id)
            )
    raise no_open_request(payment)
