"""An online node's contribution to a bundle (file for an air-gapped signer).

The node adds its approval of the request and long-lived nonces. It also adds what it knows of the air-gapped
signer: the newest log record that the signer reported, and the signer's pending policy changes.
"""

from __future__ import annotations

from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import Kind, OrderEntry
from cluster.protocol.messages.spending.offline import MAX_LISTED, ChangeSeen, Reserve, Reserved
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.policies.policies import PolicyHandler
from cluster.signer.node.requests.ticket import Ticket
from cluster.signer.node.signing.signing import SigningHandler
from cluster.signer.node.vault import reserved_for
from cluster.signer.peers.heartbeats import BeatHandler

MAX_RESERVED = 64
"""The most requests per client and coordinator for which nonces are reserved."""


class ReserveHandler(Part):
    """Supplies this node's approval and nonces for the file that is carried to an air-gapped signer."""

    kinds = frozenset({Kind.RESERVE})

    def __init__(
        self, signing: SigningHandler, beats: BeatHandler, policies: PolicyHandler, judge: Judge
    ) -> None:
        self._signing, self._judge = signing, judge
        self._beats = beats
        self._policies, self._changes = policies, policies.heard

    def receive(self, message: Message, turn: Turn) -> None:
        """Send a coordinator this node's contribution to an air-gapped signer's file, such as approval and
        nonces.

        Raises BadMessage if that signer is not in the roster.
        """
        reserve = message.body
        assert isinstance(reserve, Reserve)
        peer = self._beats.peers.get(reserve.node)
        if peer is None:
            raise BadMessage("reserve-stranger", "the bundle is not for another node in the roster")
        furthest = next((item.letter for item in peer.lives.statements), None)
        announced = [item for item in self._changes.heard.values() if item.terms.node == reserve.node]
        ages = ((item.terms.id, self._changes.age_ms(item.terms.id, turn)) for item in announced)
        changes = tuple(ChangeSeen(key, age_ms) for key, age_ms in ages if age_ms is not None)[-MAX_LISTED:]
        if (payees := self._policies.payees) is not None:
            proposed = (ChangeSeen(key, age_ms) for key, age_ms in payees.ages_for(reserve.node, turn))
            changes = (*changes, *proposed)[:MAX_LISTED]
        turn.reply(
            message,
            Kind.RESERVED,
            Reserved(reserve.node, self._entry(message, reserve.node, turn), furthest, changes),
        )

    def _entry(self, message: Message, signer: bytes, turn: Turn) -> OrderEntry | None:
        """Return this node's approval and nonces for signing with an air-gapped signer, or None if it will not sign."""
        tickets, verdicts, coordinator = self._signing.tickets, self._signing.verdicts, message.header.sender
        ticket, holder = tickets.whole.get(message.header.request_id), reserved_for(coordinator)
        if ticket is None or not ticket.live or ticket.expires_at_ms <= turn.now.wall_ms:
            return None
        if ticket.subject.is_channel_payment or self._judge.suspensions.fault(signer, ticket.wallet_id):
            return None
        verdicts.judge_again(ticket, turn)
        if not ticket.judgement.approves:
            verdicts.send_verdict(ticket, coordinator, turn)
            return None
        others = (other for other in tickets.live() if other is not ticket and holder in other.batches)
        if sum(_quota(other) == _quota(ticket) for other in others) >= MAX_RESERVED:
            return None
        nonces = verdicts.batch(ticket, holder, ticket.expires_at_ms, turn)
        return OrderEntry(
            turn.write(ticket, Kind.VERDICT, coordinator, verdicts.verdict(ticket, turn)),
            turn.write(ticket, Kind.NONCES, coordinator, nonces),
        )


def _quota(ticket: Ticket) -> tuple[bytes, bool]:
    """Count a client's proofs apart, so that they cannot keep a payment or a rescue from the signer."""
    return ticket.subject.client, ticket.subject.proof is None
