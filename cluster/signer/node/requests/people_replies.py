"""Each approver's latest approval of each spend, and how long it is valid.

Approvals are ordered by their signed timestamp, so a relay cannot reinstate an older one. One covers only the PSBT
that was shown, and expires with its message or its request, whichever is first. A rejection is here only if it was
stored before the board. It covers the spend until the same approver approves.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import ApproverReply, SignedMessage
from cluster.signer.judge.judgement import PersonReply

MAX_REPLIES = 64
"""The most replies per approver and spend, since each is stored."""


@dataclass(frozen=True, slots=True)
class StoredApproverReply:
    """An approver's latest approval or rejection of a spend.

    `count` is how many replies they have sent about it, and `psbt_id` identifies the PSBT that they saw.
    `freezes` is the wallet's freeze count at the time, so that a later freeze voids an approval. `rejection` is
    their earlier rejection of the transaction, which still applies to every PSBT but the one approved.
    """

    word: PersonReply
    said_at_ms: int
    until_ms: int
    count: int
    letter: Message
    freezes: int
    psbt_id: bytes
    rejection: StoredApproverReply | None

    @property
    def active_rejection(self) -> StoredApproverReply | None:
        """The approver's rejection, if any, that still applies to other PSBTs of the same transaction."""
        return self.rejection if self.word.yes else self


class PeopleReplies:
    """Approvers' latest replies, by spend id and identity key."""

    def __init__(self) -> None:
        self._stated: dict[bytes, dict[bytes, StoredApproverReply]] = {}

    def stated(self, spend_id: bytes, person: bytes) -> StoredApproverReply | None:
        """Return an approver's latest reply about a spend, even if it has expired."""
        return self._stated.get(spend_id, {}).get(person)

    @property
    def refused(self) -> set[bytes]:
        """The ids of the spends that an approver currently rejects."""
        return {
            spend_id
            for spend_id, stated in self._stated.items()
            if any(reply.active_rejection is not None for reply in stated.values())
        }

    def forget(self, spend_id: bytes) -> None:
        """Drop approvers' replies about a spend. The spend must have no remaining request and no active rejection."""
        self._stated.pop(spend_id, None)

    def expire(self, spend_id: bytes, psbt_id: bytes) -> None:
        """End the validity of the approvals of one PSBT of a spend. Rejections never expire."""
        stated = self._stated.get(spend_id, {})
        stated |= {
            who: replace(reply, until_ms=0) for who, reply in stated.items() if reply.psbt_id == psbt_id
        }

    def is_newer(self, message: Message) -> bool:
        """Return True if this approval should replace the approver's stored reply."""
        body = message.body
        assert isinstance(body, ApproverReply)
        old = self.stated(body.spend_id, message.header.sender)
        return old is None or (body.said_at_ms > old.said_at_ms and old.count < MAX_REPLIES)

    def keep(
        self, message: Message, policy_ms: int, request_until_ms: int, freezes: int, psbt_id: bytes
    ) -> None:
        """Save an approver's reply that passed `is_newer`. An approval expires by `request_until_ms` at the latest."""
        body, header = message.body, message.header
        assert isinstance(body, ApproverReply)
        old = self.stated(body.spend_id, header.sender)
        rejection = old.active_rejection if old is not None and body.yes else None
        self._stated.setdefault(body.spend_id, {})[header.sender] = StoredApproverReply(
            PersonReply(header.sender, body.yes, policy_ms),
            body.said_at_ms,
            min(header.expires_at_ms, request_until_ms),
            1 if old is None else old.count + 1,
            message,
            freezes,
            psbt_id,
            rejection if rejection is not None and rejection.psbt_id != psbt_id else None,
        )

    def letters(self, spend_id: bytes, request_id: bytes) -> tuple[SignedMessage, ...]:
        """Return each approver's latest signed approval of a spend, if it was given for this request."""
        stated = (reply for reply in self._stated.get(spend_id, {}).values() if reply.word.yes)
        return tuple(reply.letter.signed for reply in stated if reply.letter.header.request_id == request_id)

    def approved_requests(self, spend_id: bytes, psbt_id: bytes) -> set[bytes]:
        """Return the ids of the requests in which approvers have approved a PSBT of a spend."""
        stated = self._stated.get(spend_id, {}).values()
        return {it.letter.header.request_id for it in stated if it.word.yes and it.psbt_id == psbt_id}

    def of(
        self, spend_id: bytes, psbt_id: bytes, wall_ms: int, *, begun: bool, freezes: int
    ) -> tuple[PersonReply, ...]:
        """Return the approvers' approvals and rejections that are valid now for one PSBT of a spend.

        `freezes` is the wallet's current freeze count. Approvals given before the latest freeze are omitted.
        `begun` is True once this node has sent a partial signature, after which approvals do not expire.
        """
        newest = self._stated.get(spend_id, {}).values()
        counting = (stated if stated.psbt_id == psbt_id else stated.active_rejection for stated in newest)
        return tuple(
            stated.word
            for stated in counting
            if stated is not None
            and (not stated.word.yes or (stated.freezes >= freezes and (begun or wall_ms <= stated.until_ms)))
        )
