"""Writes and reads a backup as the texts of QR codes, and draws such codes."""

from __future__ import annotations

import io
from collections.abc import Mapping, Sequence
from typing import Annotated

from msgspec import Meta, Struct
from msgspec.structs import replace

from cluster.protocol.messages.changes.device_notes import SignedNote
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.kinds import Ack
from cluster.protocol.messages.types import MAX_NODES, Count
from cluster.protocol.wallets import backup_codes
from cluster.protocol.wallets.backup_channels import Rules
from cluster.protocol.wallets.backup_codes import BackupError, Code
from cluster.protocol.wallets.backup_contents import MAX_FILE_BYTES, VERSION, Backup, Decoded, Links, Sharing


class _Links(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The roster links. They get their own QR codes, so that the others stay valid when the members change."""

    links: Links
    epoch: Count


class _ShareLinks(_Links, frozen=True):
    sharing: Sharing


class _Acks(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The members' signed receipts that they stored the backup. These come later, so they get their own QR codes."""

    acks: Annotated[tuple[Ack, ...], Meta(max_length=128)]


class _Notes(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The nodes' notes. They change with the policies, so they get their own QR codes."""

    notes: Annotated[tuple[SignedNote, ...], Meta(max_length=MAX_NODES)]


def qr_parts(backup: Backup, notes: Sequence[SignedNote] = ()) -> tuple[str, ...]:
    """Split a backup into texts for QR codes (alphanumeric mode), of the form `ASSENT1/part/of/checksum/data`.

    The members' signed receipts that they stored the backup go into extra `ASSENT1/ACKS/...` codes. The main
    codes therefore stay valid if they were printed before the receipts arrived. Likewise, links go into
    `ASSENT1/LINKS/...` codes. Without those, the main codes restore only the first shares. The nodes' `notes` go
    into `ASSENT1/NOTES/...` codes.
    """
    parts = backup_codes.split("ASSENT1", encode(replace(backup.with_links(()), acks=())))
    if backup.acks:
        parts += backup_codes.split("ASSENT1/ACKS", encode(_Acks(backup.acks)))
    if backup.sharing:
        links = encode(_ShareLinks(backup.links, backup.epoch, backup.sharing))
        parts += backup_codes.split("ASSENT1/LINKS", backup_codes.deflated(links))
    elif backup.links:
        parts += backup_codes.split("ASSENT1/LINKS", encode(_Links(backup.links, backup.epoch)))
    if notes:
        parts += backup_codes.split("ASSENT1/NOTES", backup_codes.deflated(encode(_Notes(tuple(notes)))))
    return parts


def from_parts(data: bytes) -> Decoded:
    """Parse the texts of a backup's QR codes, in any order. Raise BackupError if they are damaged."""
    series = backup_codes.by_series(data)
    return Decoded(_printed_backup(series), rules=Rules(notes=_printed_notes(series.get("NOTES", ()))))


def _printed_notes(codes: Sequence[Code]) -> tuple[SignedNote, ...]:
    if not codes:
        return ()
    try:
        return _decoded(backup_codes.inflated(backup_codes.joined(codes), MAX_FILE_BYTES), _Notes).notes
    except BackupError as error:
        raise BackupError(
            f"{error}; or omit all ASSENT1/NOTES codes, which leaves out the policies"
        ) from None


def _printed_backup(series: Mapping[str, Sequence[Code]]) -> Backup:
    backup = _decoded(backup_codes.joined(series[""]), Backup)
    if backup.version != VERSION:
        raise BackupError(f"this backup has version {backup.version}; this program reads version {VERSION}")
    try:
        if series["ACKS"]:
            backup = replace(backup, acks=_decoded(backup_codes.joined(series["ACKS"]), _Acks).acks)
    except BackupError as error:
        raise BackupError(f"{error}; or omit all ASSENT1/ACKS codes, which are optional") from None
    try:
        return (
            _with_printed_links(backup, backup_codes.joined(series["LINKS"])) if series["LINKS"] else backup
        )
    except BackupError as error:
        raise BackupError(
            f"{error}; or omit all ASSENT1/LINKS codes, which leaves only the first members and their first shares"
        ) from None


def _with_printed_links(backup: Backup, data: bytes) -> Backup:
    if not backup_codes.is_deflated(data):
        plain = _decoded(data, _Links)
        return backup.with_links(plain.links, plain.epoch)
    links = _decoded(backup_codes.inflated(data, MAX_FILE_BYTES), _ShareLinks)
    return backup.with_links(links.links, links.epoch, links.sharing)


def _decoded[S: Struct](encoded: bytes, kind: type[S]) -> S:
    try:
        return decode(encoded, kind)
    except ValueError as error:
        raise BackupError(f"these QR codes do not contain a valid backup ({error})") from None


def qr_png(text: str) -> bytes:
    """Render `text` as a QR code in a PNG image."""
    import segno

    image = io.BytesIO()
    segno.make(text, error="m", micro=False).save(image, kind="png", scale=6, border=4)
    return image.getvalue()


def qr_text(text: str) -> str:
    """Render `text` as a QR code for a terminal with light text on a dark background."""
    import segno

    drawn = io.StringIO()
    segno.make(text, error="l", micro=False).terminal(drawn, compact=True, border=2)
    return drawn.getvalue()
