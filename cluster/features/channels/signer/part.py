"""Joins the channels to a node: its messages, records and timers, and the rules that guard its coins."""

from __future__ import annotations

from importlib import import_module

from cluster.features.channels.signer.changes import ChannelChanges
from cluster.features.channels.signer.handler import ChannelHandler
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.channel.channels import ChannelRecord
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.log import Body
from cluster.protocol.wallets.channel_wallet import is_channel_member
from cluster.signer.node.node import Node

_LATE_IMPORTS = (
    "cluster.io.storage.side_table",
    "cluster.signer.judge.gated",
    "cluster.signer.judge.paid",
    "policy.judging.lightning.payments",
    "policy.profile.channels",
)
"""What store and judges import for channels. It is loaded with the part, while a failure only holds the wallet."""


class ChannelPart(Part):
    """Makes a node a member of each of its channel wallets."""

    kinds = frozenset({Kind.CHANNEL_ORDERS, Kind.CHANNEL_ADDRESSES})
    quiet = frozenset({Kind.CHANNEL_ORDERS})

    def __init__(self, node: Node) -> None:
        for name in _LATE_IMPORTS:
            import_module(name)
        self._node = node
        self.handler = handler = ChannelHandler(
            node.roster,
            node.identity,
            node.vault,
            node.judge,
            node.keygen,
            node.heads,
            node.chain,
            node.signing,
            node.routers,
            node.log,
        )
        node.channel_duties, node.fellows = handler, handler.fellows
        node.dealing.channels = self._changes = ChannelChanges(node.members.roster_store, handler)
        node.chain.is_claim, node.chain.may_be_claim = handler.is_claim, handler.may_be_claim

    def receive(self, message: Message, turn: Turn) -> None:
        """Carry out a host's orders, or take the members' addresses."""
        if message.header.kind is Kind.CHANNEL_ADDRESSES:
            self.handler.addresses.receive(message, turn)
        elif self.handler.receive(message, turn):
            self.tick(turn)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Join a new channel wallet, and pass the record to its member."""
        node = self._node
        if isinstance(entry, WalletRecord) and is_channel_member(
            node.keygen.wallets[wallet_id].charter, node.me
        ):
            self.handler.join(wallet_id, is_new=node.has_started)
            self._changes.follow(wallet_id)
        self.handler.apply(entry, wallet_id)

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record about channels that a snapshot may archive."""
        return not isinstance(entry, ChannelRecord) or self.handler.needs(entry, wallet_id)

    def tick(self, turn: Turn) -> int | None:
        """Send the reports that are due, and judge open spends again if one has changed."""
        if self.handler.tick(turn):
            self._node.signing.verdicts.judge_all(turn, quietly=True)
        return self.handler.due()


def channels_of(node: Node) -> ChannelHandler | None:
    """Return a node's handler for channels, or None if it has no channel wallet."""
    part = node.parts.find(ChannelPart)
    return None if part is None else part.handler
