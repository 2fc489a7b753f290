"""An attacker who holds some members' keys and the coordinator's, and forges changes of the roster."""

from __future__ import annotations

from worlds.evil import deliver_greeted
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.statements import (
    ACKNOWLEDGEMENT,
    LINK,
    Answer,
    Edits,
    Signatures,
    Vote,
    link_id,
    proposal_of,
    statement_id,
)
from cluster.protocol.messages.changes.members import Link, Members, NodeSignature, Statement
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Kind


class Forger:
    """Signs with the keys of the seats in `evil`, and delivers the result as the coordinator."""

    def __init__(self, world: World, evil, origin: bytes = b"") -> None:
        self.world, self.evil = world, list(evil)
        self.signatures = Signatures(origin or world.roster_digest)
        self._coordinator = MessageSigner(world.seats["coord"].identity, world.roster.cluster_id, b"fake" * 4)
        self._serial = 1_000

    def proposal(self, author: str, edits: Edits, serial: int = 1) -> Statement:
        return self.signatures.statement(proposal_of(serial, edits), self.world.seats[author].identity)

    def vote(self, author: str, proposal: Statement, answer: int, age_ms: int = 0) -> Statement:
        self._serial += 1
        vote = Vote(self._serial, statement_id(proposal), Answer(answer), age_ms)
        return self.signatures.statement(vote, self.world.seats[author].identity)

    def link(self, proposal: Statement, parent: Epoch, extra=(), wallet=None) -> Link:
        """Return a link that every evil seat has signed and acknowledged, with the signatures in `extra`."""
        key = link_id(parent.id, parent.number + 1, statement_id(proposal))
        identities = [self.world.seats[name].identity for name in self.evil]
        signed, entered = (
            tuple(self.signatures.sign(purpose, key, identity) for identity in identities)
            for purpose in (LINK, ACKNOWLEDGEMENT)
        )
        return Link(parent.id, parent.number + 1, proposal, (*signed, *extra), entered, wallet)

    @staticmethod
    def endorsed(vote) -> NodeSignature:
        """Return the link signature in a stored vote."""
        return NodeSignature(vote.author, vote.body.endorsement.signature)

    def deliver(self, target: str, links=(), statements=()) -> None:
        body = Members((), tuple(links), tuple(statements), wants_reply=False)
        addressee, until_ms = self.world.seats[target].identity.public, self.world.now.wall_ms + 60_000
        signed = self._coordinator.send(Kind.MEMBERS, addressee, body, expires_at_ms=until_ms)
        deliver_greeted(self.world, Envelope("coord", target, signed.letter, signed.signature))
