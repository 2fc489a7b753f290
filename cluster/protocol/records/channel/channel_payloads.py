"""Converts a member's events to records and back. Only machines with a channel wallet load this.

`channel_events` writes the certified states, and each entry for which an earlier record is a base.
"""

from __future__ import annotations

import zlib

from cluster.protocol.records.channel.channel_pieces import inflated
from cluster.protocol.records.channel.channels import ChannelEntryRecord, ChannelOpenedRecord, ChannelRecord
from cluster.protocol.records.log import Body
from lightning.log.events import Acknowledged, CloseSigned, Event, LockOpened
from lightning.log.openings import SignedOpenings
from lightning.revocation import RevocationProof
from lightning.values import Bytes32, Bytes33, Value, decode, encode

_COMPRESSED = b"\xc1z"
"""The start of a compressed payload. No MessagePack starts with its first byte."""


class ExitApproved(Value, frozen=True, tag="exit-approved"):
    """The member opens the channel's current exit lock for any coordinator that asks."""

    channel: Bytes32


class PreimageOpened(Value, frozen=True, tag="preimage-opened"):
    """The member opened the lock with this point, which holds the preimage of an accepted invoice."""

    payment_hash: Bytes32
    point: Bytes33
    shown: SignedOpenings = ()
    """The openings of other members that let it judge by an older chain. It must pass them on."""


Promise = ExitApproved | LockOpened | CloseSigned | PreimageOpened | RevocationProof


class _Promise(Value, frozen=True):
    made: Promise


Stored = Event | ExitApproved | PreimageOpened | RevocationProof


def record_of(event: Acknowledged | Promise, at_ms: int) -> ChannelRecord:
    """Return the record that stores one of a member's events whole."""
    if isinstance(event, Acknowledged):
        return ChannelEntryRecord(at_ms, _COMPRESSED + zlib.compress(encode(event), 1))
    return ChannelOpenedRecord(at_ms, encode(_Promise(event)))


def promise_in(entry: Body) -> Promise | None:
    """Return the promise in a record, or None for any other record. Raise ValueError if it is malformed."""
    return decode(entry.payload, _Promise).made if isinstance(entry, ChannelOpenedRecord) else None


def unpacked(payload: bytes) -> bytes:
    """Return the encoded event in a payload that holds it whole, and may be compressed."""
    return inflated(payload.removeprefix(_COMPRESSED)) if payload.startswith(_COMPRESSED) else payload
