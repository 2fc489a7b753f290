"""Exchange of an air-gapped signer's files with the coordinators: fetching its input and submitting its answer."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message, header_of
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.messages.spending.offline import BundleAsk, BundleReply, Outcome

_BEST_FIRST = tuple(Outcome)


class Courier:
    """Asks the coordinators for a file to carry to an air-gapped signer, and keeps their replies in memory."""

    def __init__(self) -> None:
        self.errand = NO_ID
        self._replies: dict[bytes, BundleReply | None] = {}

    def ask(self, ask: BundleAsk, coordinators: Iterable[bytes], turn: Turn) -> None:
        """Ask every coordinator for a bundle (file for an air-gapped signer), or submit that signer's answer.

        An answer goes only to the coordinator that made the bundle, because the online nodes reserved their
        nonces for that coordinator. The same holds for the later bundles of several air-gapped signers.
        """
        self.errand = turn.random()
        maker = ask.coordinator if ask.answer is None else header_of(ask.answer.letter).addressee
        self._replies = {identity: None for identity in coordinators if maker in {None, identity}}
        for coordinator in self._replies:
            turn.send(Kind.BUNDLE_ASK, coordinator, ask, session_id=self.errand)

    def receive(self, message: Message, reply: BundleReply) -> None:
        """Keep a coordinator's reply if it belongs to the current request."""
        if message.header.session_id == self.errand and message.header.sender in self._replies:
            self._replies[message.header.sender] = reply

    @property
    def told(self) -> BundleReply | None:
        """The best reply from any coordinator so far, or None. Replies rank in the order of the `Outcome` enum."""
        replies = (reply for reply in self._replies.values() if reply is not None)
        return min(replies, key=lambda reply: _BEST_FIRST.index(reply.outcome), default=None)

    @property
    def is_done(self) -> bool:
        """True once a coordinator has supplied the air-gapped signer's file, or all coordinators have replied."""
        best = self.told
        return None not in self._replies.values() or (best is not None and best.outcome is Outcome.READY)
