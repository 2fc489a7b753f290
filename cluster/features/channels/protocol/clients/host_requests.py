"""What a client asks a coordinator about the host of a channel wallet. Each request is answered by `HostAnswer`."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.members.hosts import MAX_NOTES, Appointment, HostChange
from cluster.features.channels.protocol.members.orders import Refused
from lightning.notes import Address, ChannelNote
from lightning.values import MAX_MEMBERS, Bytes32, Bytes33, Member, Value
from lightning.views import ChannelView

_Members = Annotated[tuple[Member, ...], Meta(max_length=MAX_MEMBERS)]


class AskHost(Value, frozen=True, tag="ask-host"):
    """Asks only for the answer. That has `refused` if too few members have their records for the log to go on."""


class NameHost(Value, frozen=True, tag="name-host"):
    """Asks the owners to make the addressed coordinator the host. A request that still waits for them stays."""

    change: HostChange


class SetAddress(Value, frozen=True, tag="set-address"):
    """Changes the address at which the host calls a channel's peer."""

    channel: Bytes32
    address: Address


class RecoverChannels(Value, frozen=True, tag="recover"):
    """Has the host ask all peers to close by force, because too few members have their records for an exit."""


HostAsks = AskHost | NameHost | SetAddress | RecoverChannels


class NotedChannel(Value, frozen=True):
    """A channel in the members' notes. `keepers` have the note, and `was_asked` is True once its peer was."""

    note: ChannelNote
    keepers: _Members
    was_asked: bool = False
    view: ChannelView | None = None
    trouble: Refused | None = None


class HostAnswer(Value, frozen=True):
    """A coordinator's account. A client trusts only `appointment`, after verifying it.

    `asked` is the change that waits for the owners, `shown` the members that know of it, and `approved` those
    whose owners have approved it. `node_id` is the one that the members have a lock for.
    """

    appointment: Appointment | None = None
    is_host: bool = False
    asked: HostChange | None = None
    shown: _Members = ()
    approved: _Members = ()
    node_id: Bytes33 | None = None
    channels: Annotated[tuple[NotedChannel, ...], Meta(max_length=MAX_NOTES)] = ()
    trouble: Refused | None = None
    refused: Refused | None = None
