"""Decides whether a member can prove that it still has every promise that it ever made about a wallet's channels.

Peers prove only the records that they have heard of, and a promise may be newer. So the anchor must prove each start.
A member that may have lost records promises nothing more until the log has a `back` step with its fresh nonce.
"""

from __future__ import annotations

from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channels import ChannelsBack, ChannelsUnproven
from cluster.protocol.records.log import NO_ANCHOR, Body
from cluster.protocol.wallets.charter import Charter
from cluster.signer.peers.heads import HeadHandler
from lightning.values import Refusal

RECORDS_LOST = "channel-records-lost"
NO_ANCHOR_SET = "channel-no-anchor"

_LOST = "this node may have lost records, so it only signs claims for this wallet"


class Continuity:
    """The proof that one wallet's records are complete. `is_new` is True if the wallet was made in this run."""

    def __init__(self, heads: HeadHandler, charter: Charter, charter_digest: bytes, *, is_new: bool) -> None:
        self._heads = heads
        self._charter = charter
        self._charter_digest = charter_digest
        self._is_new = is_new
        # Whoever has the public data can give a node the same share again, so a new record proves no new wallet.
        self._may_have_held = heads.may_have_held(charter_digest)
        self._is_marked = False
        self._asking: tuple[int, bytes] | None = None
        self.back: ChannelsBack | None = None
        """The record of this member's newest return."""
        self.is_confirmed = False
        """True once this run has been proven. From then on, every commit must move the anchor."""

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record of this wallet."""
        if isinstance(entry, ChannelsUnproven):
            self._is_marked = True
        elif isinstance(entry, ChannelsBack):
            self._is_marked, self.back = False, entry

    @property
    def is_lost(self) -> bool:
        """True if records may have been lost since this node helped to make the wallet's key, or last came back."""
        heads = self._heads
        has_come_back = self.back is not None and self.back.lineage == heads.lineage and heads.speaks
        has_all = heads.remembers(self._charter_digest) and not self._may_have_held
        return self._is_marked or not (has_come_back or has_all)

    @property
    def asking(self) -> tuple[int, bytes] | None:
        """The lineage and the nonce with which this member may ask to come back now, or None.

        The nonce is never stored. An old disk would hold one that the log already has.
        """
        heads, asking = self._heads, self._asking
        return asking if asking is not None and asking[0] == heads.lineage and heads.settled else None

    def fault(self) -> Refusal | None:
        """Return why this member may promise nothing now, or None."""
        heads = self._heads
        if self.is_lost or heads.quarantine is not None:
            return Refusal(RECORDS_LOST, f"{_LOST}", f"{self._way_back()}")
        if heads.anchor_fault == NO_ANCHOR.fault:
            return Refusal(
                NO_ANCHOR_SET,
                "this node has no guard file, which channels need",
                "see `anchor:` in config.yaml",
            )
        if not self.is_confirmed:
            return Refusal(
                NOT_READY, "this node is starting, and has not yet confirmed that its records are complete"
            )
        return None

    def _way_back(self) -> str:
        if self._heads.quarantine is not None:
            return "it can come back after `assent quarantine end`"
        if self._heads.anchor_fault == NO_ANCHOR.fault:
            return "it can come back once it has a guard file; see `anchor:` in config.yaml"
        return "it comes back by itself once the host and the other members run"

    def tick(self, turn: Turn) -> bool:
        """Judge this start once the rollback check has ended. Return True when it has just been proven."""
        heads = self._heads
        if (self.is_confirmed and not self.is_lost) or not heads.settled:
            return False
        has_anchor = heads.anchor_fault != NO_ANCHOR.fault
        if not self.is_lost:
            # Without an anchor no promise is made in this run, so an earlier anchor still proves the next.
            self.is_confirmed = has_anchor and (heads.is_anchored or self._is_new)
            if self.is_confirmed or not has_anchor:
                return self.is_confirmed
        # This commit rewrites the anchor, which the next start would take for a proof.
        self.lose(turn)
        if has_anchor and self.asking is None:
            self._asking = heads.lineage, turn.random()
        return False

    def lose(self, turn: Turn) -> None:
        """Store that the member may have lost records, and tell its owner, unless that is stored."""
        if not self._is_marked:
            turn.store(ChannelsUnproven(turn.now.wall_ms), self._charter.wallet_id)
            text = f"{_LOST}; {self._way_back()}"
            turn.notify(Notice(self._charter.wallet_id, self._charter.name, text, RECORDS_LOST))

    def come_back(self, turn: Turn) -> None:
        """Store that the member's certified state has its `back` step with the nonce of `asking`."""
        self._asking, self.is_confirmed = None, True
        turn.store(ChannelsBack(turn.now.wall_ms, self._heads.lineage), self._charter.wallet_id)
