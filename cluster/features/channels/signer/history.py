"""Which archived records a member may delete. No promise rests on their age, so a wrong clock loses none."""

from __future__ import annotations

from cluster.features.channels.signer.part import channels_of
from cluster.protocol.records.channel.channel_payloads import PreimageOpened, promise_in
from cluster.protocol.records.channel.channel_pieces import piece_in
from cluster.protocol.records.channel.channels import (
    ChannelEntryRecord,
    ChannelHtlcsRecord,
    ChannelStateRecord,
)
from cluster.protocol.records.log import Body
from cluster.signer.node.node import Node
from lightning.log.state import State


def has_left(state: State, channel_id: bytes) -> bool:
    """Return True if a certified state shows that a channel was in the log, and no longer is."""
    return state.channel(channel_id) is None and channel_id in state.used_ids


class MemberHistory:
    """Judges the records of a node that its last snapshot does not list."""

    def __init__(self, node: Node) -> None:
        self._handler = channels_of(node)

    def begins_whole(self, entry: Body) -> bool:
        """Return True for the first record of a whole certified state."""
        if not isinstance(entry, ChannelStateRecord):
            return False
        return (piece := piece_in(entry.payload)) is None or piece.begins_whole

    def may_delete(self, entry: Body, wallet_id: bytes, *, is_beneath: bool) -> bool:
        """Return True if nothing needs a record. `is_beneath` says that it is older than the last whole state."""
        member = None if self._handler is None else self._handler.members.get(wallet_id)
        if member is None or member.membership.continuity.is_lost:
            return False
        if isinstance(entry, ChannelHtlcsRecord):
            return has_left(member.membership.state, entry.channel)
        is_of_log = isinstance(entry, ChannelEntryRecord | ChannelStateRecord)
        is_history = is_of_log or isinstance(promise_in(entry), PreimageOpened)
        return is_history and is_beneath and not member.membership.needs(entry)
