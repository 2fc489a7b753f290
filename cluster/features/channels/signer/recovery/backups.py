"""Turns what a member keeps for the next host into the items of a backup, and a backup's items into a record."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.features.channels.protocol.members.hosts import HostNotes, newest_appointment
from cluster.features.channels.signer.recovery.hosts import Kept
from cluster.protocol.records.channel.channels import ChannelNotesRecord
from lightning.group import Group
from lightning.node_key import check_identity_lock
from lightning.notes import check_note
from lightning.values import MAX_CHANNELS, decode, encode


def backup_items(kept: HostNotes) -> list[bytes]:
    """Return one item for each channel, with the lock of the node key, so that damage to one spoils no other."""
    items = [HostNotes(identity=kept.identity, notes=(note,)) for note in kept.notes]
    if items and kept.appointment is not None:
        items.append(HostNotes(kept.appointment))
    return list(map(encode, items))


def restored_notes(group: Group, items: Iterable[bytes]) -> tuple[HostNotes, int]:
    """Return what is valid in a backup's items, and the number of invalid ones. Anybody may have written them."""
    valid, invalid = list[HostNotes](), 0
    for item in items:
        try:
            valid.append(_checked(group, decode(item, HostNotes)))
        except ValueError:
            invalid += 1
    # Two notes of one coin would make rival claims.
    by_coin = {(note.txid, note.vout): note for each in valid for note in each.notes}
    notes = tuple({note.channel: note for note in by_coin.values()}.values())
    approvals = (approval for each in valid if each.appointment for approval in each.appointment.approvals)
    identity = next((each.identity for each in valid if each.identity), None)
    kept = HostNotes(newest_appointment(group, approvals), identity, notes[:MAX_CHANNELS])
    return kept, invalid + len(notes[MAX_CHANNELS:])


def notes_record(kept: HostNotes, at_ms: int) -> ChannelNotesRecord:
    """Return the record with which a recovered member starts."""
    return ChannelNotesRecord(at_ms, encode(Kept(kept)))


def _checked(group: Group, item: HostNotes) -> HostNotes:
    if item.identity is not None:
        check_identity_lock(group.key, item.identity)
    for note in item.notes:
        check_note(group, note)
    return item
