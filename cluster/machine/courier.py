"""How a node or a client asks its coordinators for a bundle, or hands in an answer."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.machine.turn import Turn
from cluster.messages.codec import Message, header_of
from cluster.messages.kinds import NO_ID, Kind
from cluster.messages.offline import BundleAsk, BundleTold, Outcome

_BEST_FIRST = tuple(Outcome)


class Courier:
    """One errand at a time, in memory."""

    def __init__(self) -> None:
        self.errand = NO_ID
        self._told: dict[bytes, BundleTold | None] = {}

    def ask(self, ask: BundleAsk, coordinators: Iterable[bytes], turn: Turn) -> None:
        """Ask all of them; an answer goes to the one that made its bundle, as the nonces are kept for that one."""
        self.errand = turn.random()
        maker = None if ask.answer is None else header_of(ask.answer.letter).addressee
        self._told = {one: None for one in coordinators if maker in {None, one}}
        for coordinator in self._told:
            turn.send(Kind.BUNDLE_ASK, coordinator, ask, session_id=self.errand)

    def receive(self, message: Message, told: BundleTold) -> None:
        """A coordinator's word on this errand, or on an earlier one."""
        if message.header.session_id == self.errand and message.header.sender in self._told:
            self._told[message.header.sender] = told

    @property
    def told(self) -> BundleTold | None:
        """The best that was said so far."""
        said = (one for one in self._told.values() if one is not None)
        return min(said, key=lambda one: _BEST_FIRST.index(one.outcome), default=None)

    @property
    def is_done(self) -> bool:
        """Whether nothing better can come."""
        told = self.told
        return None not in self._told.values() or (told is not None and told.outcome is Outcome.READY)
