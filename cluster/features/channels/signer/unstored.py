"""Decides when a member that follows the log only in memory stores its certified state after all."""

from __future__ import annotations

from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from lightning.views import Ending


class UnstoredState:
    """Stores it when there is space again, and once for each mined close, whose claims must outlast a restart."""

    def __init__(self, membership: Membership, claiming: Claiming) -> None:
        self._membership, self._claiming = membership, claiming
        self._closes: set[tuple[bytes | None, Ending | None]] = set()

    def tick(self, turn: Turn) -> None:
        """Store the state if that is due."""
        membership = self._membership
        if not membership.disk.is_full:
            membership.store_unwritten(turn)
            if unwritten := self._claiming.preimages.take_unwritten():
                self._claiming.keep_preimages(unwritten, turn)
        if not membership.is_unstored:
            return
        views = (self._claiming.view(channel.id) for channel in membership.channels)
        # A later state may bring the secret of a mined commitment, which changes its ending.
        closes = {(view.closing_txid, view.ending) for view in views if view and view.closing_height}
        if closes - self._closes:
            self._closes |= closes
            membership.store_state(turn)
