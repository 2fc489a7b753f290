"""What a node gives to a bundle for an offline one: its approval, nonces that last, and what it knows of that node."""

from __future__ import annotations

from cluster.machine.turn import Topic, Turn
from cluster.messages.codec import BadMessage, Message
from cluster.messages.kinds import Kind, OrderEntry, PolicyConsent
from cluster.messages.offline import MAX_LISTED, ChangeSeen, Reserve, Reserved
from cluster.node.peer_changes import Heard, HeardChanges
from cluster.node.signing import SigningHandler
from cluster.node.vault import reserved_for
from cluster.peers.heartbeats import BeatHandler

MAX_RESERVED = 64
"""For so many requests of one client nonces are kept for one coordinator's bundles."""


class ReserveHandler:
    """The online half of a trip to the safe, at one node."""

    def __init__(self, signing: SigningHandler, beats: BeatHandler, changes: HeardChanges) -> None:
        self._signing = signing
        self._beats = beats
        self._changes = changes

    def receive(self, message: Message, asked: Reserve, turn: Turn) -> None:
        """Say all of it in one letter; BadMessage when it is for no other node."""
        peer = self._beats.peers.get(asked.node)
        if peer is None:
            raise BadMessage("reserve-stranger", "it is for no other node of the roster")
        furthest = next((one.letter for one in peer.lives.statements), None)
        heard = [one for one in self._changes.heard.values() if one.terms.node == asked.node]
        changes = tuple(_seen(one, turn) for one in heard if not one.over)[-MAX_LISTED:]
        turn.reply(
            message, Kind.RESERVED, Reserved(asked.node, self._entry(message, turn), furthest, changes)
        )

    def _entry(self, message: Message, turn: Turn) -> OrderEntry | None:
        """An approval of this moment, with the same nonces as long as they are unused."""
        tickets, verdicts, coordinator = self._signing.tickets, self._signing.verdicts, message.header.sender
        ticket, holder = tickets.whole.get(message.header.request_id), reserved_for(coordinator)
        if ticket is None or not ticket.live or ticket.expires_at_ms <= turn.now.wall_ms:
            return None
        verdicts.judge_again(ticket, turn)
        if not ticket.judgement.approves:
            verdicts.send_verdict(ticket, coordinator, turn)
            return None
        others = (one for one in tickets.live() if one is not ticket and holder in one.batches)
        if sum(one.subject.client == ticket.subject.client for one in others) >= MAX_RESERVED:
            return None
        nonces = verdicts.batch(ticket, holder, ticket.expires_at_ms, turn)
        return OrderEntry(
            turn.write(ticket, Kind.VERDICT, coordinator, ticket.verdict(turn)),
            turn.write(ticket, Kind.NONCES, coordinator, nonces),
        )


def _seen(heard: Heard, turn: Turn) -> ChangeSeen:
    terms, consent = heard.terms, None
    if heard.answered is not None:
        said = PolicyConsent(terms.node, terms.id, heard.answered)
        consent = turn.write(Topic(terms.wallet_id), Kind.POLICY_CONSENT, terms.node, said)
    return ChangeSeen(
        terms.id, max(0, turn.now.wall_ms - max(heard.heard_at_ms, heard.reopened_at_ms)), consent
    )
