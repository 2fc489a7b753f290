"""Joins the host of channels to a coordinator that has a channel wallet."""

from __future__ import annotations

from cluster.coordinator.coordinator import Coordinator
from cluster.features.channels.host.context import Context
from cluster.features.channels.host.host import Host
from cluster.protocol.machine.parts import Pace, Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.channel.channels import ChannelHostRecord, ChannelItemRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.wallets.channel_wallet import is_channel_wallet


class Hosting(Part):
    """Passes the host what concerns channels."""

    kinds = quiet = frozenset(
        {Kind.CHANNEL_REQUEST, Kind.CHANNEL_REPLIES, Kind.CHANNEL_PAYMENTS, Kind.CHANNEL_ADDRESSES}
    )
    pace = Pace.LATE

    def __init__(self, coordinator: Coordinator) -> None:
        self._roster, self._presence, self._roster_store = (
            coordinator.roster,
            coordinator.presence,
            coordinator.roster_store,
        )
        self._wallets, self._known_wallets = coordinator.keygen.wallets, 0
        self.host = Host(
            Context(
                self._roster,
                coordinator.me,
                self._can_reach,
                coordinator.desk,
                self._presence,
                coordinator.log,
            )
        )

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record, after the wallets have taken it."""
        if len(self._wallets) != self._known_wallets:
            self._known_wallets = len(self._wallets)
            for wallet in self._wallets.values():
                if is_channel_wallet(wallet.charter):
                    self.host.add_wallet(wallet)
        if isinstance(entry, ChannelHostRecord | ChannelItemRecord):
            self.host.apply(entry, wallet_id)
        elif isinstance(entry, SnapshotRecord):
            self.host.forget_archived()

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of the host that a newer one has replaced."""
        return not isinstance(entry, ChannelHostRecord | ChannelItemRecord) or self.host.needs(
            entry, wallet_id
        )

    def receive(self, message: Message, turn: Turn) -> None:
        """Pass on a client's request or a member's replies."""
        self.host.carry(message, turn)

    def tick(self, turn: Turn) -> int | None:
        """Let the host do what is due, and return the time of its next turn."""
        due_ms = self.host.tick(turn)
        self.host.keep_shares(self._roster_store, turn)
        return due_ms

    def _can_reach(self, node: bytes, now_ms: int) -> bool:
        is_member = self._roster.role_of(node) == "node"
        return is_member and self._presence.serves(node, now_ms) and self._presence.has_greeted(node)


def host_of(coordinator: Coordinator) -> Host | None:
    """Return a coordinator's host of channels, or None if it has no channel wallet."""
    part = coordinator.parts.find(Hosting)
    return None if part is None else part.host
