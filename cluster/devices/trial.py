"""What nodes would say of a payment that nobody asked for yet, as far as the client knows."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import Kind, TrialRelay, TrialSaid
from cluster.requests.subject import Subject


@dataclass(slots=True)
class Trial:
    """One trial, and each node's own word on it, by identity key."""

    subject: Subject
    said: dict[bytes, TrialSaid] = field(default_factory=dict)

    @property
    def nodes(self) -> tuple[bytes, ...]:
        """Who has a part in the payment's way."""
        members = self.subject.wallet.charter.members
        return tuple(members[i].identity for i in sorted(self.subject.route.nodes))

    def receive(self, relay: TrialRelay, cluster_id: bytes) -> None:
        """A node's word, which the coordinator passed on; BadMessage for anything else."""
        inner: Message = open_inner(relay.letter, Kind.TRIAL_SAID)
        header, said = inner.header, inner.body
        assert isinstance(said, TrialSaid)
        if header.sender not in self.nodes or (header.cluster_id, header.request_id, said.client) != (
            cluster_id,
            self.subject.request_id,
            self.subject.client,
        ):
            raise BadMessage("trial-stranger", "a word about another trial, or of nobody who was asked")
        self.said[header.sender] = said
