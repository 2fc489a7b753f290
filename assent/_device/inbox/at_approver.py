"""The inbox of an approver. Each kind is answered with the function of its own module in `assent._client.approver`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from assent._client.approver.approver import OpenRequest, find_request, list_requests
from assent._client.approver.payees import find_payees, list_payees
from assent._client.approver.policy_changes import find_change, list_changes
from assent._client.approver.shown_ids import check_prefix, store_shown
from assent._device.approving.approvals import only_match
from assent._device.inbox.found import Found, found_proposal, id_digits, no_open_request, unknown_id
from assent._device.members.voters import ApproverVoter
from assent.events import Progress
from cluster.admin.control.member_replies import MemberChange, MembersShown
from cluster.admin.control.pending import ChangeShown, PayeeProposed
from cluster.admin.policy.peer_change_words import is_cancel_unconfirmed
from cluster.devices.approver.person_changes import ChangeView
from cluster.devices.approver.person_requests import RequestView
from cluster.errors import PeerError, UsageError
from cluster.process.device_connection import PersonConnection

if TYPE_CHECKING:
    from assent._client.payments.results.results import PaymentInfo

__all__ = [
    "ApproverInbox",
    "Entry",
    "Listed",
    "find_at_approver",
    "find_or_report",
    "inbox_at_approver",
    "waiting_parts",
]


Listed = OpenRequest | ChangeShown | PayeeProposed
Entry = RequestView | ChangeView | PayeeProposed | MemberChange


@dataclass(frozen=True, slots=True)
class ApproverInbox:
    """What is open, as an approver sees it. The fields are those of `NodeInbox`.

    Attributes:
        unread: the error code of each request and policy change that cannot be verified, by id.
    """

    pending: list[Listed]
    member_changes: list[MemberChange]
    others: list[Listed]
    unread: dict[str, str]
    members: MembersShown | None

    def waiting_ids(self) -> list[str]:
        """Return the ids of all that waits for the approver, or may, since it cannot be read."""
        ids = [
            it.view.subject.request_id.hex() if isinstance(it, OpenRequest) else it.id for it in self.pending
        ]
        return [*ids, *(change.id for change in self.member_changes), *self.unread]


def inbox_at_approver(connection: PersonConnection, progress: Progress) -> ApproverInbox:
    """Fetch everything that an approver can answer. Raise PeerError if no coordinator replies."""
    members = _members(connection)
    changes = list_changes(connection, connection.person.roster, progress)
    requests = list_requests(connection, progress, include_ended=False)
    pending, others = list[Listed](), list[Listed]()
    for request in requests.readable:
        if connection.person.name not in request.approvals.refused:
            (pending if request.approvals.wait_for(connection.person.name) else others).append(request)
    for payee in list_payees(connection):
        if payee.can or payee.open_at:
            (pending if payee.is_asked else others).append(payee)
    for proposal in changes.changes:
        if proposal.can:
            (pending if "consent" in proposal.can else others).append(proposal)
        elif is_cancel_unconfirmed(proposal):
            others.append(proposal)
    store_shown(connection.datadir, (bytes.fromhex(change.id) for change in members.changes))
    unread = {request_id.hex(): code for request_id, code in requests.unreadable.items()}
    unread |= {change.id: change.code for change in changes.unread}
    asked = [change for change in members.changes if change.needs_answer]
    return ApproverInbox(pending, asked, others, unread, members)


def waiting_parts(connection: PersonConnection, view: RequestView, progress: Progress) -> list[OpenRequest]:
    """Fetch the other requests with a proof's text that wait for this approver, and that nobody has refused."""
    requests = list_requests(connection, progress, include_ended=False).readable
    proof = OpenRequest.of(connection, view).proof
    return [
        request
        for request in requests
        if proof is not None and request.view.subject.request_id.hex() in proof.same_text
        if request.approvals.wait_for(connection.person.name) and not request.approvals.refused
    ]


def find_at_approver(connection: PersonConnection, typed: str, progress: Progress) -> Found[Entry]:
    """Fetch what an id, its first digits or a payment's key means.

    Raises:
        UsageError: it means nothing, or several things, or begins like another id that was shown here.
        Refused: the request or change cannot be verified.
        PeerError: no coordinator replies.
    """
    found = find_or_report(connection, typed, progress)
    if isinstance(found, Found):
        return found
    from assent._client.payments.results.request_ids import PaymentRequest

    raise no_open_request(PaymentRequest.reported(found))


def find_or_report(
    connection: PersonConnection, typed: str, progress: Progress
) -> Found[Entry] | PaymentInfo:
    """Act as `find_at_approver`, but return the wallet service's report of a payment that has no open request."""
    if digits := id_digits(typed):
        if view := _if_known(lambda: find_request(connection, digits, progress)):
            return Found(view, view.subject.request_id.hex())
        if change := _if_known(lambda: find_change(connection, digits, progress)):
            return found_proposal(change, change.terms.id.hex(), digits)
        if found := _find_proposal(connection, digits) or _find_transaction(connection, digits, progress):
            check_prefix(connection.datadir, digits, bytes.fromhex(found.id))
            return found
    return _find_payment(connection, typed, progress)


def _if_known[T](find: Callable[[], T]) -> T | None:
    try:
        return find()
    except UsageError as error:
        if error.code != "unknown-id":
            raise
        return None


def _members(connection: PersonConnection) -> MembersShown:
    voter = ApproverVoter(connection)
    voter.catch_up()
    return voter.shown()


def _find_proposal(connection: PersonConnection, digits: str) -> Found[Entry] | None:
    matches: list[PayeeProposed | MemberChange] = [*find_payees(connection, digits)]
    matches += [change for change in _members(connection).changes if change.id.startswith(digits)]
    entry = only_match(matches, digits, "assent pending") if matches else None
    return None if entry is None else found_proposal(entry, entry.id, digits)


def _find_transaction(connection: PersonConnection, digits: str, progress: Progress) -> Found[Entry] | None:
    """Find a request by its txid or spend id. An open one comes before the ended ones for the same transaction."""
    views = (request.view for request in list_requests(connection, progress, include_ended=True).readable)
    matches = [view for view in views if view.subject.has_transaction(digits)]
    if not matches:
        return None
    if len({view.subject.spend_id for view in matches}) == 1:
        matches = [view for view in matches if view.state == "open"] or matches[-1:]
    view = only_match(matches, digits, "assent pending")
    return Found(view, view.subject.request_id.hex())


def _find_payment(connection: PersonConnection, typed: str, progress: Progress) -> Found[Entry] | PaymentInfo:
    # Imported late, since approving a request by its own id needs no wallet.
    from assent._client.approver.service import read_payments
    from assent._client.payments.results.request_ids import PaymentRequest

    try:
        payments = read_payments(connection, "", typed)[0] if typed else []
    except PeerError as error:
        raise unknown_id(typed, str(error)) from None
    except UsageError as error:
        raise (error if error.code == "ambiguous-id" else unknown_id(typed)) from None
    if not payments:
        raise unknown_id(typed)
    payment = PaymentRequest.reported(payments[0])
    view = (
        _if_known(lambda: find_request(connection, payment.request_id, progress))
        if payment.request_id
        else None
    )
    if view is None:
        return payments[0]
    request_id = view.subject.request_id.hex()
    return Found(view, request_id, payment.doubt_about(typed, request_id))
