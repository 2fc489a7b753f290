"""Passes the members' addresses on to each other. Every coordinator does so, and stores none: members repeat them."""

from __future__ import annotations

from cluster.features.channels.host.context import Context
from cluster.features.channels.protocol.members.addresses import (
    MAX_FELLOWS,
    Addresses,
    SignedAddress,
    addresses_in,
    newer_addresses,
)
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from lightning.group import Group
from lightning.values import encode

_PASS_ON_EVERY_MS = 1_000
"""A member's own news is passed on at once only this often. The others get the rest with their next answer."""


class AddressRelay:
    """The newest statement of each member of one wallet."""

    def __init__(self, wallet_id: bytes, context: Context) -> None:
        self._wallet_id, self._context = wallet_id, context
        self._known: dict[bytes, SignedAddress] = {}
        self._passed_on_ms: dict[bytes, int] = {}

    def shown(self) -> tuple[SignedAddress, ...]:
        """Return all statements."""
        return tuple(self._known.values())

    def take(self, message: Message, group: Group) -> None:
        """Keep what is new in a member's message, and send it to those who lack it. Raise BadMessage if malformed."""
        sender, shown, now_ms = message.header.sender, addresses_in(message), self._context.now_ms
        if sender not in (members := self._members(group)):
            return
        newer = newer_addresses(self._wallet_id, members, self._known, shown)
        self._known = {key: signed for key, signed in (self._known | newer).items() if key in members}
        if not set(self._known.values()) <= set(shown):
            self._send(sender)
        if newer and now_ms >= self._passed_on_ms.get(sender, -_PASS_ON_EVERY_MS) + _PASS_ON_EVERY_MS:
            self._passed_on_ms[sender] = now_ms
            for member in members:
                if member != sender and self._context.can_reach(member, now_ms):
                    self._send(member)

    def _members(self, group: Group) -> list[bytes]:
        """Return the members of all epochs that are in the roster, since a newcomer must be known before its start."""
        keys = dict.fromkeys(key for each in (group, *reversed(group.sharings)) for key in each.members)
        return [key for key in keys if self._context.roster.role_of(key) == "node"][:MAX_FELLOWS]

    def _send(self, member: bytes) -> None:
        if shown := self.shown():
            body = ChannelPayload(encode(Addresses(shown)))
            self._context.turn.send(Kind.CHANNEL_ADDRESSES, member, body, wallet_id=self._wallet_id)
