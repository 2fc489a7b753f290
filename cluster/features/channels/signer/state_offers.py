"""Brings a member's certified state to the fellows that are behind."""

from __future__ import annotations

from cluster.features.channels.protocol.orders import CatchUp
from cluster.features.channels.protocol.pieces import AskPieces
from cluster.features.channels.protocol.transfer import Sender
from cluster.features.channels.signer.fellows import Fellow, Fellows
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn


class StateOffers:
    """One member's side of each fellow's catch-up."""

    def __init__(self, membership: Membership, fellows: Fellows) -> None:
        self._membership, self._fellows, self._sender = membership, fellows, Sender()

    def offer(self, fellow: Fellow, turn: Turn) -> None:
        """Send the state, or its first pieces."""
        if (newest := self._newest()) is not None:
            self._fellows.send(fellow, turn, self._sender.offer(fellow, newest, turn.now.monotonic_ms))

    def answer(self, fellow: Fellow, ask: AskPieces, turn: Turn) -> None:
        """Send what a fellow still lacks."""
        if (newest := self._newest()) is not None:
            self._fellows.send(fellow, turn, *self._sender.answer(fellow, ask, newest, turn.now.monotonic_ms))

    def _newest(self) -> CatchUp | None:
        state, certificate = self._membership.state, self._membership.certificate
        return None if certificate is None else CatchUp(state, certificate)
