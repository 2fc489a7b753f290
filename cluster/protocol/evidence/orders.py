"""Finds what is wrong with a coordinator's signing order, without blaming it for a share epoch that is unknown."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from msgspec.structs import replace

from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind, Nonces, Order, OrderEntry
from cluster.protocol.requests.approvals import read_approval
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import resharing_obstacle
from cluster.protocol.wallets.scheme import Signer

TIMELY = frozenset({"approval-expired", "approval-life", "order-nonces-expired"})
"""Error codes that depend on when a message was sent. Evidence cannot prove that time, so they are ignored."""

_REPEATED = "its signing order lists signers out of order or more than once"
_NO_QUORUM = "the signers in its signing order are not a quorum"


def order_fault(subjects: Sequence[Subject], first: Roster, order: Order, session_id: bytes) -> str:
    """Return the fault of an order, or "". `subjects` has its request in each share epoch that the evidence shows.

    The accuser may have left out links. So members, order and threshold are judged only in the epoch whose session
    the coordinator named, and otherwise just what is wrong in any epoch counts.
    """
    is_fixed = bool(resharing_obstacle(subjects[0].wallet.first_charter))
    for subject in subjects:
        if is_fixed or _is_session(subject, order, session_id):
            return _fault_in_epoch(subject, order)
    return _fault_in_any_epoch(subjects[0], first, order)


def _is_session(subject: Subject, order: Order, session_id: bytes) -> bool:
    signers = []
    try:
        for entry in order.entries:
            message = open_inner(entry.nonces, Kind.NONCES)
            participant = subject.wallet.charter.participant(message.header.sender)
            if participant is None or not isinstance(message.body, Nonces):
                return False
            signers.append(Signer(participant, message.body.pubnonces))
        return subject.session_id(signers) == session_id
    except (BadMessage, BadRequest, ValueError):
        return False


def _fault_in_epoch(subject: Subject, order: Order) -> str:
    charter, ids = subject.wallet.charter, []
    for number, entry in enumerate(order.entries, 1):
        try:
            ids.append(_participant(subject, charter, entry))
        except BadMessage as bad:
            return _invalid(number, bad)
    if any(a >= b for a, b in pairwise(ids)):
        return _REPEATED
    return "" if subject.admits(frozenset(ids), frozenset(order.outsiders)) else _NO_QUORUM


def _fault_in_any_epoch(subject: Subject, first: Roster, order: Order) -> str:
    charter, senders = subject.wallet.charter, []
    for number, entry in enumerate(order.entries, 1):
        try:
            sender = open_inner(entry.verdict, *Kind).header.sender
            may_hold = first.role_of(sender) in {"node", ""}
            members = (replace(charter.members[0], identity=sender),) if may_hold else ()
            _participant(subject, replace(charter, members=members), entry)
        except BadMessage as bad:
            return _invalid(number, bad)
        senders.append(sender)
    if len(set(senders)) < len(senders):
        return _REPEATED
    return _NO_QUORUM if order.outsiders or len(senders) < min(2, charter.t) else ""


def _participant(subject: Subject, charter: Charter, entry: OrderEntry) -> int:
    """Return the index of an entry's signer. Raise BadMessage if the entry was never a valid approval."""
    signed = open_inner(entry.verdict, *Kind)
    # Check at the verdict's own expiry time, because no message proves when the order was sent.
    at_ms = getattr(signed.body, "expires_at_ms", 0)
    try:
        ids = (subject.request_id, subject.spend_id)
        return read_approval(entry, charter, *ids, subject.nonce_count, at_ms).participant
    except BadMessage as bad:
        participant = charter.participant(signed.header.sender)
        if bad.code not in TIMELY or participant is None:
            raise
        return participant


def _invalid(number: int, bad: BadMessage) -> str:
    return f"entry {number} of its signing order is not a valid approval ({bad})"
