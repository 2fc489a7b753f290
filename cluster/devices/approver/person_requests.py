"""Tracks one payment request for an approver: their approval or rejection, and which nodes have received it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import batched

from cluster.devices.client_views import ENDED, NodeView, receive_nodes
from cluster.protocol.board.board import Board
from cluster.protocol.board.rejections import is_standing, payee_hash
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.table import RULES
from cluster.protocol.board.votes import Votes
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.rejections import MAX_PAYEES, Rejected
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import ApproverReply, Kind, PersonReceipt, SignedMessage, Status
from cluster.protocol.messages.spending.payee_facts import Recognition
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.precedents import covered_by_refusal
from cluster.protocol.requests.subject import Subject

_MAX_RELEASED = 200
"""The most rejections that fit into one release."""


@dataclass(slots=True)
class RequestView:
    """A payment request as an approver sees it, with the delivery status of the approver's decision.

    Attributes:
        state: the request's state according to a coordinator, unverified.
        said: the signed approval. `body` is her latest reply of either kind.
        statements: the ids of the rejection, or of the release that the approval needed.
        keeping: the nodes with receipts for all of those, as of the latest status.
        told: the number of coordinators that were sent the decision.
        taken_by: the coordinators that accepted the decision.
        faults: the error code from each coordinator that rejected the decision.
        ended_at: the coordinators that report that the request has ended.
        votes: has the replies of all approvers, which arrive just before `nodes`.
        payees: what each node's last verdict that had room for it says about the payees.
    """

    subject: Subject
    letter: Message
    state: str
    codes: tuple[str, ...] = ()
    nodes: dict[bytes, NodeView] = field(default_factory=dict)
    receipts: dict[bytes, PersonReceipt] = field(default_factory=dict)
    said: SignedMessage | None = None
    body: ApproverReply | None = None
    statements: tuple[bytes, ...] = ()
    keeping: set[bytes] = field(default_factory=set)
    told: int = 1
    taken_by: set[bytes] = field(default_factory=set)
    faults: dict[bytes, str] = field(default_factory=dict)
    ended_at: set[bytes] = field(default_factory=set)
    votes: Votes = field(default_factory=Votes)
    payees: dict[bytes, tuple[Recognition, ...]] = field(default_factory=dict)

    @property
    def expires_at_ms(self) -> int:
        """The expiry time that the client set for the request."""
        return self.letter.header.expires_at_ms

    @property
    def fault(self) -> str:
        """The error code with which a coordinator rejected the approver's reply. It is "" if there was no
        rejection, or if another coordinator accepted the reply.
        """
        return "" if self.taken_by else next(iter(self.faults.values()), "")

    @property
    def over(self) -> bool:
        """True if resending the approver's decision is pointless: each coordinator refused it or ended the request."""
        return len(self.faults.keys() | self.ended_at) >= self.told

    def acknowledged_nodes(self) -> tuple[bytes, ...]:
        """Return the wallet's present members that have acknowledged the latest reply."""
        if (body := self.body) is None:
            return ()
        latest = [node for node, it in self.receipts.items() if it.yes and it.said_at_ms == body.said_at_ms]
        nodes = latest if body.yes else sorted(self.keeping)
        members = (node for node in nodes if self.subject.wallet.charter.participant(node) is not None)
        return tuple(node for node in members if node in self.keeping or not self.statements)

    def unconfirmed_nodes(self) -> tuple[bytes, ...]:
        """Return the wallet's other members."""
        confirmed = self.acknowledged_nodes()
        return tuple(
            it.identity for it in self.subject.wallet.charter.members if it.identity not in confirmed
        )

    @property
    def is_delivered(self) -> bool:
        """True if one node has confirmed this approver's approval, or enough have confirmed a rejection to
        block signing.

        An approval also counts as delivered if every coordinator reports that the request is already signed. A
        rejection of a signed request never does, since the nodes' receipts do not say that it came in time.
        """
        charter, confirmed = self.subject.wallet.charter, len(self.acknowledged_nodes())
        is_signed = self.state == StatusState.FINAL
        if self.body is not None and self.body.yes:
            return confirmed >= 1 or (is_signed and len(self.ended_at) >= self.told)
        return confirmed > charter.n - charter.t and not is_signed

    def says(
        self, signed: SignedMessage | None, body: ApproverReply, statements: tuple[bytes, ...], told: int
    ) -> None:
        """Note the approver's new decision, and reset its delivery status. `told` coordinators were sent it."""
        self.said, self.body, self.statements, self.told = signed, body, statements, told
        self.keeping.clear()
        self.taken_by.clear()
        self.faults.clear()
        self.ended_at.clear()

    def receive(self, status: Status, sender: bytes, wall_ms: int, me: bytes, cluster_id: bytes) -> None:
        """Apply a coordinator's status, verifying the verdicts and receipts in it. `me` is the approver's
        identity key.
        """
        if status.state == StatusState.REJECTED:
            if self.said is not None and sender not in self.taken_by:
                self.faults[sender] = next(iter(status.codes), "rejected")
            elif self.said is None and self.statements:  # a rejection needs no request at the coordinator
                self.ended_at.add(sender)
            return
        self.state, self.codes = status.state, status.codes
        self.faults.pop(sender, None)
        if self.said is not None:
            self.taken_by.add(sender)
        if status.state in {StatusState.CLOSED, StatusState.FINAL, StatusState.EXPIRED}:
            self.ended_at.add(sender)
        else:
            self.ended_at.discard(sender)
        receive_nodes(self.nodes, status, self.subject.wallet.charter, self.subject.request_id, wall_ms)
        for key, verdict in ((key, seen.verdict) for key, seen in self.nodes.items()):
            if verdict is not None and verdict.spend_id == self.subject.spend_id and verdict.report.payees:
                self.payees[key] = verdict.report.payees
        for node in status.nodes:
            if node.heard is not None:
                mine = (node.node, cluster_id, self.subject.request_id, self.subject.spend_id, me)
                self.receipts[node.node] = _receipt(node.heard, mine)


def without_renewed(views: Iterable[RequestView]) -> list[RequestView]:
    """Leave out each open request that its client has sent again, with a later expiry, to outlast a policy's delay.

    A reply to either counts for both, but an approval ends with the request that it names.
    """
    latest: dict[object, RequestView] = {}
    for view in views:
        subject = view.subject
        is_renewable = view.state not in ENDED and subject.proof is None
        key = (
            (subject.psbt, subject.client, subject.note, subject.names)
            if is_renewable
            else subject.request_id
        )
        if key not in latest or view.expires_at_ms > latest[key].expires_at_ms:
            latest[key] = view
    return list(latest.values())


def _receipt(signed: SignedMessage, expected: tuple[bytes, bytes, bytes, bytes, bytes]) -> PersonReceipt:
    """Verify and return a node's receipt for this approver's reply to this request, or raise BadMessage."""
    message = open_inner(signed, Kind.PERSON_RECEIPT)
    header, body = message.header, message.body
    assert isinstance(body, PersonReceipt)
    actual = (header.sender, header.cluster_id, header.request_id, body.spend_id, body.person)
    if actual != expected:
        raise BadMessage(
            "status-receipt", "the receipt is from another node, or for another request or approver"
        )
    return body


def sign_rejection(board: Board, subject: Subject, said_at_ms: int, turn: Turn) -> list[Kept]:
    """Sign the statements that reject a request. Raise ValueError, with nothing stored, if the quota is full."""
    kind = StatementKind.REJECTION
    payments = dict.fromkeys((payee_hash(payee), sats) for payee, sats in covered_by_refusal(subject))
    parts = list(batched(payments, MAX_PAYEES, strict=False)) or [()]
    running = sum(board.is_running(kept, turn.now) for kept in board.of_kind(kind, board.me))
    if running + len(parts) > RULES[kind].quota:
        raise ValueError(
            f"this device has signed {running:,} rejections in 7 days, and the nodes keep no more; "
            "freeze the wallet, or ask a node's owner to refuse the request"
        )
    bodies = (Rejected(subject.spend_id, subject.psbt_id, said_at_ms, part) for part in parts)
    wallet_id = subject.wallet.wallet_id
    return [board.sign(turn, kind, subject.request_id, body, wallet_id=wallet_id) for body in bodies]


def sign_release(board: Board, subject: Subject, turn: Turn) -> list[Kept]:
    """Sign the release that an approval needs, if this approver has rejected the spend. Raise ValueError as `sign`."""
    own = board.of_kind(StatementKind.REJECTION, board.me)
    of_spend = (kept for kept in own if kept.read(Rejected).spend_id == subject.spend_id)
    standing = [kept.id for kept in of_spend if is_standing(board, kept, subject.psbt_id)]
    if not standing:
        return []
    named, wallet_id = standing[-_MAX_RELEASED:], subject.wallet.wallet_id
    return [board.sign(turn, StatementKind.RELEASE, subject.psbt_id, wallet_id=wallet_id, after=named)]
