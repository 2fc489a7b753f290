"""Keeps a coordinator's messages to a peer that has not greeted yet, and sends them when it does."""

from __future__ import annotations

from collections import defaultdict

from cluster.protocol.machine.held import Held
from cluster.protocol.machine.release_gate import ReleaseGate
from cluster.protocol.machine.step import Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import KINDS


class Postponed:
    """The waiting messages by peer. None leaves earlier, because a peer of another release might act on it."""

    def __init__(self, gate: ReleaseGate, me: bytes) -> None:
        self._gate = gate
        self._me = me
        self._unsent = defaultdict[bytes, Held](Held)

    def keep(self, step: Step, now_ms: int) -> Step:
        """Return the step without the messages that the gate withholds, and keep those unless the peer is refused."""
        for outgoing in step.send:
            if not (self._gate.may_send(outgoing, KINDS) or outgoing.addressee in self._gate.refused):
                self._unsent[outgoing.addressee].add(outgoing, now_ms)
        return self._gate.withhold(step, until_greeted=KINDS)

    def send(self, peer: bytes, turn: Turn) -> None:
        """Send an admitted peer its messages, signed anew, since one with a higher sequence number may have passed."""
        if peer not in self._unsent:
            return
        for outgoing in self._unsent.pop(peer).unexpired(turn.now.monotonic_ms):
            own = open_message(outgoing.letter, outgoing.signature, self._me)
            header = own.header
            if (life_ms := header.expires_at_ms - turn.now.wall_ms) > 0:
                turn.send_about(
                    header, header.kind, peer, own.body, session_id=header.session_id, life_ms=life_ms
                )
