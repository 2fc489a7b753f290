"""Works out beside which other members a member's approval of a payment counts.

The log checks only that w members approved, and that each one's `beside` is among them. So a member turns its
policy's conditions on the quorum into a set of members that meets them.
"""

from __future__ import annotations

from cluster.features.channels.protocol.members.payment_orders import UNDECIDED
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import Decision, SignedMessage, Verdict
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.requests.approvals import read_verdict
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.ticket import Ticket
from cluster.signer.node.signing.orders import SIGNER_DOUBTED, Orders
from lightning.values import Refusal
from policy.budget.bookings import Usage
from policy.judging import tags
from policy.judging.granting import is_weighted, weighted_left
from policy.judging.grants import Grant
from policy.quorum import Conditions, Seat


class PaymentQuorums:
    """Applies the conditions of tiers and grants to the quorums of one wallet's payments."""

    def __init__(self, membership: Membership, judge: Judge, orders: Orders) -> None:
        self._membership, self._judge, self._orders = membership, judge, orders

    def beside(self, booked: PaymentBooked) -> tuple[int, ...]:
        """Return the members that the verdict on a booked payment demands."""
        group = self._membership.group
        return tuple(range(group.n)) if booked.is_by_all and group.w < group.n else booked.beside

    # Conditions.

    def demanded(self, ticket: Ticket, approvals: tuple[SignedMessage, ...], turn: Turn) -> tuple[int, ...]:
        """Return members that meet the conditions of an approving judgement. Raise Refusal if that takes approvals."""
        membership, judgement = self._membership, ticket.judgement
        group, conditions = membership.group, judgement.conditions
        trusted = [
            i
            for i, key in enumerate(group.members)
            if not self._judge.suspensions.fault(key, ticket.wallet_id)
        ]
        if len(trusted) < group.w:
            raise Refusal(
                SIGNER_DOUBTED, "this member's owner has suspended a member that every payment needs"
            )
        roles = [self._role(index) for index in range(group.n)]
        is_plain = conditions == Conditions(group.w, conditions.roles) and judgement.role_wait is None
        if is_plain and len(trusted) == group.n and all(roles.count(role) == 1 for role in conditions.roles):
            return tuple(sorted(map(roles.index, conditions.roles)))
        if len(trusted) < group.n and conditions == Conditions(group.w):
            return tuple(trusted)
        seats = self._seats(ticket, approvals, turn)
        if lacking := judgement.lacks(tuple(seats.values())):
            raise Refusal(UNDECIDED, f"this member needs other members' approvals: {', '.join(lacking[:4])}")
        return tuple(sorted(seats))

    def _seats(self, ticket: Ticket, approvals: tuple[SignedMessage, ...], turn: Turn) -> dict[int, Seat]:
        """Verify the members' approvals. Return their seats and this member's, by index."""
        membership, seats = self._membership, dict[int, Seat]()
        messages = [self._read(signed, ticket, turn) for signed in approvals]
        if messages and self._orders.doubted(messages, ticket, turn):
            raise Refusal(
                SIGNER_DOUBTED, "an approval is from a member that is suspended, cloned or rolled back"
            )
        for message in messages:
            assert isinstance(message.body, Verdict)
            index = membership.group.members.index(message.header.sender)
            seats[index] = Seat(self._role(index), message.body.policy_digest)
        return seats | {membership.index: Seat(self._role(membership.index), ticket.judgement.policy_digest)}

    def _read(self, signed: SignedMessage, ticket: Ticket, turn: Turn) -> Message:
        try:
            message = read_verdict(
                signed, self._membership.wallet.charter, ticket.request_id, turn.now.wall_ms
            )
        except BadMessage as bad:
            raise Refusal(bad.code, str(bad)) from None
        verdict = message.body
        assert isinstance(verdict, Verdict)
        is_member = message.header.sender in self._membership.group.members
        if (
            not is_member
            or verdict.decision is not Decision.APPROVE
            or verdict.spend_id != ticket.subject.spend_id
        ):
            raise Refusal(tags.QUORUM_NODES, "a member's verdict does not approve this payment")
        if verdict.expires_at_ms < turn.now.wall_ms:
            raise Refusal(UNDECIDED, "a member's approval has expired")
        return message

    def _role(self, index: int) -> str:
        node = self._membership.roster.node(self._membership.group.members[index])
        return "" if node is None else node.role

    # Grants. A payment that every member must approve uses only its amount of a grant, and any other uses more.

    def needs_all(self, booked: PaymentBooked, approvals: int) -> bool:
        """Return True if a new payment must demand every member. The host's `approvals` show how many are there."""
        group, grant = self._membership.group, self._weighted_grant(booked)
        if grant is None:
            return False
        is_short = group.w <= approvals < group.n
        return not (is_short and self._fits(grant, Usage(), _usage(booked, 1)))

    def may_do_without_some(self, booked: PaymentBooked, approvals: int) -> bool:
        """Return True if the host lacks a member that only the grant demands, and the grant can pay for that."""
        group, grant = self._membership.group, self._weighted_grant(booked)
        if grant is None or not booked.is_by_all or self._judge.frozen(self._membership.wallet_id):
            return False
        is_short = group.w <= approvals < group.n
        return is_short and self._fits(grant, _usage(booked, -1), _usage(booked, 1))

    def _weighted_grant(self, booked: PaymentBooked) -> Grant | None:
        membership, judge = self._membership, self._judge
        grants = judge.grants.of(membership.wallet_id) if booked.grant else ()
        grant = next((grant for grant in grants if grant.id == booked.grant), None)
        profile = judge.profiles.profile_for(membership.wallet_id)
        if grant is None or profile is None:
            return None
        return grant if is_weighted(grant, profile, judge.wallet_facts(membership.wallet)) else None

    def _fits(self, grant: Grant, by_all: Usage, by_some: Usage) -> bool:
        wallet, judge = self._membership.wallet, self._judge
        profile, book = judge.profiles.profile_for(wallet.wallet_id), judge.book_of(wallet.wallet_id)
        assert profile is not None  # `_weighted_grant` has checked
        used = weighted_left(
            grant, profile, judge.wallet_facts(wallet), book, by_all=by_all, by_some=by_some
        ).used
        return used.sum_sats <= grant.sum_sats and used.count <= grant.payments


def _usage(booked: PaymentBooked, count: int) -> Usage:
    return Usage(count * (booked.sats + booked.fee_sats), count)
