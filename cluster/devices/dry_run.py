"""A client's view of a dry run, in which nodes report how they would judge a payment without signing it."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import DryRunRelay, DryRunReply, Kind
from cluster.protocol.requests.subject import Subject


@dataclass(slots=True)
class DryRunVerdicts:
    """A payment's dry run and each node's signed reply to it, by identity key.

    `other_releases` has the line that names both releases for each machine that was refused when the wait ended.
    """

    subject: Subject
    said: dict[bytes, DryRunReply] = field(default_factory=dict)
    other_releases: dict[bytes, str] = field(default_factory=dict)

    @property
    def nodes(self) -> tuple[bytes, ...]:
        """The identity keys of the nodes that can sign on the payment's spend path."""
        members = self.subject.wallet.charter.members
        return tuple(members[i].identity for i in sorted(self.subject.route.nodes))

    def receive(self, relay: DryRunRelay, cluster_id: bytes) -> None:
        """Store a node's relayed reply. Raise BadMessage unless it answers this dry run."""
        inner: Message = open_inner(relay.letter, Kind.TRIAL_SAID)
        header, reply = inner.header, inner.body
        assert isinstance(reply, DryRunReply)
        if (header.cluster_id, header.request_id, reply.client) != (
            cluster_id,
            self.subject.request_id,
            self.subject.client,
        ):
            raise BadMessage("trial-stranger", "the reply is for another dry run")
        if header.sender in self.nodes:  # any other may be a member in another share epoch
            self.said[header.sender] = reply
