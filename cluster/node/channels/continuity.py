"""Decides whether a member can prove that it still has every promise that it ever made about a wallet's channels.

Peers prove only the records that they have heard of, and a promise may be newer. So the anchor must prove each start.
A member that may have lost records cannot know whether the wallet had channels then, so the loss is permanent.
"""

from __future__ import annotations

from cluster.channels.orders import NOT_READY
from cluster.machine.step import Notice
from cluster.machine.turn import Turn
from cluster.peers.heads import HeadHandler
from cluster.records.channels import ChannelsUnproven
from cluster.records.log import NO_ANCHOR, Body
from cluster.wallets.charter import Charter
from lightning.values import Refusal

RECORDS_LOST = "channel-records-lost"
NO_ANCHOR_SET = "channel-no-anchor"

_LOST = (
    "this node may have lost records, so it only signs claims for this wallet; "
    "close its channels and make a new channel wallet"
)


class Continuity:
    """The proof that one wallet's records are complete. `is_new` is True if the wallet was made in this run."""

    def __init__(self, heads: HeadHandler, charter: Charter, charter_digest: bytes, *, is_new: bool) -> None:
        self._heads = heads
        self._charter = charter
        self._charter_digest = charter_digest
        self._is_new = is_new
        self._is_marked = False
        self.is_confirmed = False
        """True once this run has been proven. From then on, every commit must move the anchor."""

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record of this wallet."""
        self._is_marked |= isinstance(entry, ChannelsUnproven)

    @property
    def is_lost(self) -> bool:
        """True, for good, if records may have been lost since this node took part in making the wallet's key."""
        return self._is_marked or not self._heads.remembers(self._charter_digest)

    def fault(self) -> Refusal | None:
        """Return why this member may promise nothing now, or None."""
        heads = self._heads
        if self.is_lost or heads.quarantine is not None:
            return Refusal(RECORDS_LOST, _LOST)
        if heads.anchor_fault == NO_ANCHOR.fault:
            return Refusal(
                NO_ANCHOR_SET, "this node has no anchor, which channels need; see `anchor:` in config.yaml"
            )
        if not self.is_confirmed:
            return Refusal(
                NOT_READY, "this node is starting, and has not yet confirmed that its records are complete"
            )
        return None

    def tick(self, turn: Turn) -> bool:
        """Judge this start once the rollback check has ended. Return True when it has just been proven."""
        heads = self._heads
        if self.is_confirmed or self._is_marked or not heads.settled:
            return False
        if not self.is_lost and heads.anchor_fault == NO_ANCHOR.fault:
            return False  # no promise is made in this run, so an earlier anchor still proves the next
        if not self.is_lost and (heads.is_anchored or self._is_new):
            self.is_confirmed = True
            return True
        # This commit rewrites the anchor, which the next start would take for a proof.
        turn.store(ChannelsUnproven(turn.now.wall_ms), self._charter.wallet_id)
        turn.notify(Notice(self._charter.wallet_id, self._charter.name, _LOST, RECORDS_LOST))
        return False
