"""Loads the channel host once this coordinator has a channel wallet, and passes it what concerns channels."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from cluster.coordinator.payments import PaymentDesk
from cluster.coordinator.presence import Presence
from cluster.machine.turn import Turn
from cluster.members.board import Board
from cluster.messages.codec import Message
from cluster.messages.kinds import Kind
from cluster.records.channels import ChannelHostRecord, ChannelItemRecord
from cluster.records.log import Body
from cluster.records.past import RecordLog
from cluster.records.snapshots import SnapshotRecord
from cluster.roster.roster import Roster
from cluster.wallets.channel_wallet import channel_spec
from cluster.wallets.wallet import Wallet

if TYPE_CHECKING:
    from cluster.host.host import Host

HOSTED_KINDS = Kind.CHANNEL_REQUEST, Kind.CHANNEL_REPLIES, Kind.CHANNEL_PAYMENTS, Kind.CHANNEL_ADDRESSES


class Hosting:
    """`host` is None as long as there is no channel wallet."""

    def __init__(
        self,
        roster: Roster,
        identity: bytes,
        presence: Presence,
        wallets: Mapping[bytes, Wallet],
        desk: PaymentDesk,
        past: RecordLog,
        board: Board,
    ) -> None:
        self._roster, self._identity, self._presence, self._wallets = roster, identity, presence, wallets
        self._desk, self._past, self._known_wallets = desk, past, 0
        self._board = board
        self.host: Host | None = None

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record, after the wallets have taken it."""
        if len(self._wallets) != self._known_wallets:
            self._known_wallets = len(self._wallets)
            for wallet in self._wallets.values():
                if channel_spec(wallet.charter) is not None:
                    self._load().add_wallet(wallet)
        if self.host is not None and isinstance(entry, ChannelHostRecord | ChannelItemRecord):
            self.host.apply(entry, wallet_id)
        elif self.host is not None and isinstance(entry, SnapshotRecord):
            self.host.forget_archived()

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of the host that a newer one has replaced."""
        if self.host is None or not isinstance(entry, ChannelHostRecord | ChannelItemRecord):
            return True
        return self.host.needs(entry, wallet_id)

    def carry(self, message: Message, turn: Turn) -> None:
        """Pass on a client's request or a member's replies."""
        if self.host is not None:
            self.host.carry(message, turn)

    def tick(self, turn: Turn) -> int | None:
        """Let the host do what is due, and return the time of its next turn."""
        if self.host is None:
            return None
        due_ms = self.host.tick(turn)
        self.host.keep_shares(self._board, turn)
        return due_ms

    def _load(self) -> Host:
        if self.host is None:
            from cluster.host.context import Context
            from cluster.host.host import Host

            self.host = Host(
                Context(self._roster, self._identity, self._can_reach, self._desk, self._presence, self._past)
            )
        return self.host

    def _can_reach(self, node: bytes, now_ms: int) -> bool:
        is_member = self._roster.role_of(node) == "node"
        return is_member and self._presence.serves(node, now_ms) and self._presence.has_greeted(node)
