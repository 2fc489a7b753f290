"""Converts a member's events to records and back. Only machines with a channel wallet load this."""

from __future__ import annotations

from cluster.records.channels import ChannelEntryRecord, ChannelOpenedRecord, ChannelStateRecord
from cluster.records.log import Body
from lightning.log.events import Acknowledged, Certified, CloseSigned, Event, LockOpened
from lightning.values import Bytes32, Value, decode, encode


class ExitApproved(Value, frozen=True, tag="exit-approved"):
    """The member opens the channel's current exit lock for any coordinator that asks."""

    channel: Bytes32


class _Promise(Value, frozen=True):
    made: ExitApproved | LockOpened | CloseSigned


def record_of(event: Event | ExitApproved, at_ms: int) -> Body:
    """Return the record that stores one of a member's events."""
    if isinstance(event, Acknowledged):
        return ChannelEntryRecord(at_ms, encode(event))
    if isinstance(event, Certified):
        return ChannelStateRecord(at_ms, encode(event))
    return ChannelOpenedRecord(at_ms, encode(_Promise(event)))


def event_in(entry: Body) -> Event | ExitApproved | None:
    """Return the member's event in a record, or None for any other record. Raise ValueError if it is malformed."""
    match entry:
        case ChannelEntryRecord(payload=payload):
            return decode(payload, Acknowledged)
        case ChannelStateRecord(payload=payload):
            return decode(payload, Certified)
        case ChannelOpenedRecord(payload=payload):
            return decode(payload, _Promise).made
        case _:
            return None
