"""Converts a member's events to records and back. Only machines with a channel wallet load this.

Under version 1 of the log's rules the records are those of release 10. A wallet that pays stores several entries for
each payment, so it compresses them, and does not repeat the state of an entry when that is certified. From
version 4 on, `channel_events` writes the entries and states.
"""

from __future__ import annotations

import zlib

from cluster.protocol.records.channel_pieces import inflated
from cluster.protocol.records.channels import (
    ChannelEntryRecord,
    ChannelOpenedRecord,
    ChannelRecord,
    ChannelStateRecord,
)
from cluster.protocol.records.log import Body
from lightning.log.events import Acknowledged, Certified, CloseSigned, Event, LockOpened
from lightning.log.openings import SignedOpenings
from lightning.log.state import PAYMENT_RULES
from lightning.log.steps import Certificate
from lightning.revocation import RevocationProof
from lightning.values import Bytes32, Bytes33, Value, decode, encode

_COMPRESSED = b"\xc1z"
"""The start of a compressed payload. No MessagePack starts with its first byte."""

_SHORT = b"\xc1c"
"""The start of a payload that holds only the certificate of the member's last acknowledged state."""


class ExitApproved(Value, frozen=True, tag="exit-approved"):
    """The member opens the channel's current exit lock for any coordinator that asks."""

    channel: Bytes32


class PreimageOpened(Value, frozen=True, tag="preimage-opened"):
    """The member opened the lock with this point, which holds the preimage of an accepted invoice."""

    payment_hash: Bytes32
    point: Bytes33
    shown: SignedOpenings = ()
    """The openings of other members that let it judge by an older chain. It must pass them on."""


class _Promise(Value, frozen=True):
    made: ExitApproved | LockOpened | CloseSigned | PreimageOpened | RevocationProof


Stored = Event | ExitApproved | PreimageOpened | RevocationProof


def record_of(event: Stored, at_ms: int, last: Acknowledged | None = None) -> ChannelRecord:
    """Return the record that stores one of a member's events. `last` is its last stored acknowledgement."""
    if isinstance(event, Acknowledged):
        return ChannelEntryRecord(at_ms, _packed(event))
    if not isinstance(event, Certified):
        return ChannelOpenedRecord(at_ms, encode(_Promise(event)))
    if event.state.rules >= PAYMENT_RULES and last is not None and last.state is event.state:
        return ChannelStateRecord(at_ms, _SHORT + encode(event.certificate))
    return ChannelStateRecord(at_ms, _packed(event))


def event_in(entry: Body, last: Acknowledged | None = None) -> Stored | None:
    """Return the member's event in a record, or None for any other record. Raise ValueError if it is malformed.

    `last` is the last acknowledgement among the wallet's records before this one.
    """
    match entry:
        case ChannelEntryRecord(payload=payload):
            return decode(_unpacked(payload), Acknowledged)
        case ChannelStateRecord(payload=payload) if refers_to_last(entry):
            certificate = decode(payload.removeprefix(_SHORT), Certificate)
            if last is None or last.entry.height != certificate.height:
                raise ValueError(
                    f"the entry at height {certificate.height} is missing before its certificate"
                )
            return Certified(last.state, certificate)
        case ChannelStateRecord(payload=payload):
            return decode(_unpacked(payload), Certified)
        case ChannelOpenedRecord(payload=payload):
            return decode(payload, _Promise).made
        case _:
            return None


def refers_to_last(entry: Body) -> bool:
    """Return True for a record that can be read only after that of the last acknowledgement before it."""
    return isinstance(entry, ChannelStateRecord) and entry.payload.startswith(_SHORT)


def _packed(event: Acknowledged | Certified) -> bytes:
    data = encode(event)
    return data if event.state.rules < PAYMENT_RULES else _COMPRESSED + zlib.compress(data, 1)


def _unpacked(payload: bytes) -> bytes:
    return inflated(payload.removeprefix(_COMPRESSED)) if payload.startswith(_COMPRESSED) else payload
