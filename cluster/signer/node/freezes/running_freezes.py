"""Passes running freezes on, so that they reach a node that joined later or lost its records.

No relayer is believed: a freeze ends at its issuer's signed expiry plus the wanted length, which this node's policy
caps. One that has ended is ignored, and does not use up its issuer's 30 days.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.freezes import MAX_PASSED, RunningFreezes
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.requests.passed_freezes import PassedFreeze, verified_freezes
from cluster.protocol.roster.roster import Roster
from cluster.signer.node.freezes.freezes import REPEAT_MS, FreezeHandler


class FreezePasser:
    """Exchanges the signed freezes that still run with the coordinators."""

    def __init__(self, roster: Roster, freezes: FreezeHandler) -> None:
        self._roster, self._freezes = roster, freezes
        self._heard: dict[bytes, list[PassedFreeze]] = {}
        self._sent: dict[bytes, tuple[int, tuple[SignedMessage, ...]]] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Keep a coordinator's list in memory. A newcomer applies it in the step in which it gets a wallet."""
        assert isinstance(message.body, RunningFreezes)
        self._heard[message.header.sender] = verified_freezes(message.body.freezes, self._roster)

    def restarted(self, coordinator: bytes) -> None:
        """Send the list again to a coordinator that has started, before that tells others that they have caught up."""
        self._sent.pop(coordinator, None)

    def tick(self, turn: Turn, coordinators: Iterable[bytes]) -> bool:
        """Apply what was heard, and send this node's own list if that is due. Return True if a freeze began."""
        head = turn.head
        # An issuer's earlier freeze of one wallet would be refused after its later one of all.
        for freeze in sorted(chain(*self._heard.values()), key=lambda freeze: freeze.header.expires_at_ms):
            self._freezes.adopt(freeze, turn)
        self._freezes.cover_new_wallets(turn)
        running = tuple(dict.fromkeys(self._freezes.running(turn)))[:MAX_PASSED]
        now_ms = turn.now.monotonic_ms
        for coordinator in coordinators:
            sent_ms, sent = self._sent.get(coordinator, (now_ms, ()))
            if running != sent or (running and now_ms - sent_ms >= REPEAT_MS):
                self._sent[coordinator] = now_ms, running
                turn.send(Kind.RUNNING_FREEZES, coordinator, RunningFreezes(running))
        return turn.head != head
