"""What a member has at stake in its channels, since when an exit waits, and what the peer has taken.

This serves monitoring and changes of members. No signature depends on it.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.chain.outlook import Outlook
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channels import ChannelLoss
from cluster.protocol.records.log import Body
from lightning.bolt3.tx import Outpoint
from lightning.duties import is_agreed_coin
from lightning.log.capacity import is_small
from lightning.log.state import Channel

LOSS = "channel-loss"
"""The code of the owner's notice."""

LOSS_BLOCKS = 1_008
"""How long a loss is shown after this member has seen it. Its channel can leave the log at once."""


class Stakes:
    """Follows the channels of one wallet by the member's own view of the chain."""

    def __init__(self, membership: Membership, claiming: Claiming, gate: FundingGate) -> None:
        self._membership, self._claiming, self._gate = membership, claiming, gate
        self._losses: dict[tuple[bytes, Outpoint], ChannelLoss] = {}
        self._seen: Outlook | None = None
        self.undated_exits: dict[bytes, int] = {}
        """By channel, the first fresh tip of this run with a signed close that was stored without a height."""

    def apply(self, entry: Body) -> None:
        """Remember a loss, which must outlast both its channel and a restart."""
        if isinstance(entry, ChannelLoss):
            key = entry.channel, (entry.txid, entry.vout)
            self._losses.pop(key, None)
            if entry.sats:
                self._losses[key] = entry

    def needs(self, entry: Body) -> bool:
        """Return False for a loss that was undone."""
        return not isinstance(entry, ChannelLoss) or entry in self._losses.values()

    def holds_coins(self, channel: Channel) -> bool:
        """Return True if a channel has or may have coins of ours, also where this member cannot take them alone."""
        if self._gate.holds_coins(channel) or self.unplaced_sats(channel):
            return True
        certified, outlook = self._membership.state.channel(channel.id), self._claiming.look()
        # The gate counts only channels with a certified exit, and a note or an old state has none.
        if not self._membership.continuity.is_lost or channel.terms is None or (certified and certified.ours):
            return False
        if outlook is None or not outlook.covers(channel.id):
            return True
        trace = outlook.sight.traces[channel.id]
        return trace.closing is None and (is_agreed_coin(trace) or trace.has_gap)

    def unplaced_sats(self, channel: Channel) -> int:
        """Return what may be ours on a mined commitment that this member does not know."""
        outlook = self._claiming.look()
        return 0 if outlook is None else outlook.unplaced_sats(channel.id)

    def lost_sats(self) -> dict[bytes, int]:
        """Return, by channel, what the peer has lately taken that was ours to claim."""
        tip, lost = 0 if self._seen is None else self._seen.sight.tip, dict[bytes, int]()
        for (channel_id, _), loss in self._losses.items():
            if tip < loss.height + LOSS_BLOCKS:
                lost[channel_id] = lost.get(channel_id, 0) + loss.sats
        return lost

    def tick(self, turn: Turn) -> None:
        """Date the closes that lack a height, and tell the owner of each new loss."""
        outlook = self._claiming.look()
        if outlook is None or outlook is self._seen or self._claiming.fresh_sight(turn.now) is None:
            return
        self._seen = outlook
        for channel_id, held in self._claiming.chain_work().held.items():
            if any(item.kind is None and not item.height for item in held):
                self.undated_exits.setdefault(channel_id, outlook.sight.tip)
        for loss in [loss for key, loss in self._losses.items() if _is_undone(outlook, *key, loss)]:
            turn.store(replace(loss, at_ms=turn.now.wall_ms, sats=0), self._membership.wallet_id)
        for channel_id in outlook.closing:
            self._note_losses(outlook, channel_id, turn)

    def _note_losses(self, outlook: Outlook, channel_id: bytes, turn: Turn) -> None:
        for outpoint, sats in outlook.losses(channel_id).items():
            taken = outlook.sight.traces[channel_id].spender(outpoint)
            if taken is None or is_small(1_000 * sats) or (channel_id, outpoint) in self._losses:
                continue
            loss = ChannelLoss(turn.now.wall_ms, channel_id, *outpoint, sats, taken.txid, outlook.sight.tip)
            turn.store(loss, self._membership.wallet_id)
            text = f"channel {channel_id.hex()[:16]}: the peer has taken an output that was ours to claim"
            turn.notify(Notice(channel_id, self._membership.wallet.charter.name, text, LOSS))


def _is_undone(outlook: Outlook, channel_id: bytes, outpoint: Outpoint, loss: ChannelLoss) -> bool:
    """Return True if a reorganisation has removed the peer's transaction."""
    if not outlook.covers(channel_id):
        return False
    taken = outlook.sight.traces[channel_id].spender(outpoint)
    return taken is None or taken.txid != loss.taker
