"""Signs and verifies the nodes' notes about their devices and policies, and picks each node's newest."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from cluster.protocol.messages.changes.device_notes import DeviceNote, SignedNote
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, Identity, decode, encode, verify_signature
from cluster.protocol.roster.roster import Roster

_PURPOSE = b"device note\x00"
"""No message begins with these bytes, so neither can pass for the other."""


@dataclass(frozen=True, slots=True)
class Noted:
    """A note with the signed bytes that it came from."""

    signed: SignedNote
    note: DeviceNote


def sign_note(note: DeviceNote, identity: Identity, cluster_id: bytes) -> SignedNote:
    """Return a note signed by its node."""
    body = encode(note)
    return SignedNote(identity.public, body, identity.sign(SIGNATURE_DOMAIN + _PURPOSE + cluster_id + body))


def open_note(signed: SignedNote, roster: Roster) -> Noted | None:
    """Return a note if it is valid and a node of the roster signed it under its own name, and otherwise None."""
    entry = roster.node(signed.node)
    message = _PURPOSE + roster.cluster_id + signed.body
    if entry is None or not verify_signature(signed.node, message, signed.signature):
        return None
    try:
        note = decode(signed.body, DeviceNote)
    except ValueError:
        return None
    return Noted(signed, note) if note.name == entry.name else None


def newest_notes(candidates: Iterable[SignedNote], roster: Roster) -> dict[bytes, Noted]:
    """Return the newest valid note of each node, by its identity key."""
    opened = filter(None, (open_note(signed, roster) for signed in dict.fromkeys(candidates)))
    return {noted.signed.node: noted for noted in sorted(opened, key=lambda noted: noted.note.changed_ms)}
