"""Writes and reads a backup as a JSON file."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE, UNNUMBERED, newer_data_text
from cluster.protocol.wallets.backup_channels import NO_RULES, Rules, channel_lines, rules_in
from cluster.protocol.wallets.backup_codes import BackupError, checksum
from cluster.protocol.wallets.backup_contents import VERSION, Backup, Decoded, OtherWallet, Sharing
from curve import tagged_hash

FORMAT = "assent-backup"
"""The value of the file's `format` field."""

LINKED_VERSION = 2
"""The format version of a file with roster links."""

RESHARED_VERSION = 3
"""The format version of a file whose links include a change of nodes."""

MAX_SWAP_BYTES = 512 * 1024
"""Size limit of the swap terms in one file: enough for about the newest thousand swaps."""


class _File(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A backup as a JSON file. The `wallet`, `network` and `descriptor` fields are there for human readers.

    `made` is the wallet's creation date, which no recovery trusts, and `release` is the file's writer. `epoch` and
    `links` are in versions 2 and 3, and `shares` in version 3.
    """

    format: str
    version: int
    wallet: str
    network: str
    descriptor: str
    roster: str
    charter: str
    recovery_data: str
    acks: tuple[str, ...]
    others: tuple[tuple[str, str], ...]
    checksum: str
    made: str = ""
    swaps: tuple[str, ...] = ()
    channels: tuple[str, ...] = ()
    release: int = UNNUMBERED
    epoch: int = 1
    shares: Sharing | None = None
    links: tuple[str, ...] = ()


class _Head(Struct, frozen=True):
    format: str
    version: int
    release: int = UNNUMBERED


def write_backup(
    backup: Backup,
    made_ms: int = 0,
    swaps: Iterable[bytes] = (),
    channels: Iterable[bytes] = (),
    settings: bytes = b"",
    rules: Rules = NO_RULES,
) -> bytes:
    """Return a backup as a JSON file, with the creation time, swaps, channels, sealed settings and rules given."""
    wallet = backup.read_wallet()
    file = _File(
        format=FORMAT,
        version=_file_version(backup),
        wallet=wallet.charter.name,
        network=wallet.charter.network,
        descriptor=wallet.public.descriptor(),
        roster=backup.roster.hex(),
        charter=backup.charter.hex(),
        recovery_data=backup.recovery_data.hex(),
        acks=tuple(ack.hex() for ack in backup.acks),
        others=tuple((other.charter.hex(), other.recovery_data.hex()) for other in backup.others),
        checksum=checksum(_encoded(backup)),
        made=datetime.fromtimestamp(made_ms / 1000, UTC).date().isoformat() if made_ms else "",
        swaps=swap_lines(swaps),
        channels=channel_lines(channels, settings, rules),
        release=RELEASE,
        epoch=backup.epoch,
        shares=backup.sharing,
        links=tuple(encode(link).hex() for link in backup.links),
    )
    return _json(file)


def without_links(data: bytes) -> bytes:
    """Return a backup file without its links, for a place that keeps them once for all wallets."""
    file, backup = _file_of(data), from_file(data).backup.with_links(())
    check = checksum(encode(backup))
    return _json(replace(file, version=VERSION, checksum=check, epoch=1, shares=None, links=()))


def _json(file: _File) -> bytes:
    return msgspec.json.format(msgspec.json.encode(file), indent=2) + b"\n"


def _file_version(backup: Backup) -> int:
    if backup.sharing:
        return RESHARED_VERSION
    return LINKED_VERSION if backup.links else backup.version


def _encoded(backup: Backup) -> bytes:
    return encode(backup.with_links(backup.links, backup.epoch, backup.sharing))


def refuse_newer(file: bytes) -> None:
    """Raise BackupError if a newer release wrote this backup file."""
    try:
        head = msgspec.json.decode(file, type=_Head)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return
    if head.format == FORMAT and head.release > RELEASE:
        raise BackupError(newer_data_text("this backup", head.release))


def made_ms_in(data: bytes) -> int:
    """Return the wallet's creation date from a backup file, in Unix ms, or 0 if absent (as in all QR codes)."""
    try:
        day = _file_of(data).made
        return int(datetime.fromisoformat(f"{day}T00:00:00+00:00").timestamp()) * 1000 if day else 0
    except (ValueError, UnicodeDecodeError, RecursionError, OverflowError):
        return 0


def _file_of(data: bytes) -> _File:
    refuse_newer(data)
    try:
        head = msgspec.json.decode(data, type=_Head)
        if head.format == FORMAT and VERSION <= head.version <= RESHARED_VERSION:
            if head.release <= UNNUMBERED:
                from assent_migrations.json_files import upgraded_json

                data = upgraded_json(data)
            return msgspec.json.decode(data, type=_File)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BackupError(f"this is not a backup ({error})") from None
    raise BackupError(
        f"unsupported backup format {head.format} {head.version}; this program reads {FORMAT} {VERSION} to "
        f"{RESHARED_VERSION}"
    )


def from_file(data: bytes) -> Decoded:
    """Parse a JSON file. Raise BackupError if it is damaged."""
    file = _file_of(data)
    unhex = bytes.fromhex
    try:
        backup = Backup(
            VERSION,
            unhex(file.roster),
            unhex(file.charter),
            unhex(file.recovery_data),
            tuple(map(unhex, file.acks)),
            tuple(OtherWallet(unhex(charter), unhex(recovery)) for charter, recovery in file.others),
        ).with_links(tuple(decode(unhex(link), Link) for link in file.links), file.epoch, file.shares)
        encoded = encode(backup)
        decode(encoded, type(backup))
    except (ValueError, OverflowError) as error:
        raise BackupError(f"this backup is damaged ({error}); use another copy") from None
    if file.version != _file_version(backup) or file.shares != backup.sharing:
        raise BackupError("this backup is damaged (its version does not fit its links); use another copy")
    if checksum(encoded) != file.checksum:
        raise BackupError("this backup is damaged (checksum mismatch); use another copy")
    return Decoded(backup, (file.wallet, file.network, file.descriptor), rules_in(data))


# Stores Lightning swap terms in a backup file, outside its checksum so that new swaps do not outdate old copies.


class _Swaps(msgspec.Struct):
    swaps: tuple[str, ...] = ()


def swap_lines(newest_first: Iterable[bytes]) -> tuple[str, ...]:
    """Encode as many recent swaps as fit in a backup file. Return them oldest first, as checksummed hex strings."""
    lines, size = [], 0
    for terms in newest_first:
        size += len(terms)
        if size > MAX_SWAP_BYTES:
            break
        lines.append(_line(terms))
    return tuple(reversed(lines))


def swaps_in(file: bytes) -> tuple[list[bytes], int]:
    """Return (the serialised swaps in a backup file, the number skipped as damaged). QR backups contain no swaps."""
    try:
        lines = msgspec.json.decode(file, type=_Swaps).swaps
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return [], 0
    intact = [terms for line in lines if (terms := _terms(line))]
    return intact, len(lines) - len(intact)


def _line(terms: bytes) -> str:
    return (terms + tagged_hash("assent/backup/swap", terms)[:4]).hex()


def _terms(line: str) -> bytes:
    try:
        terms = bytes.fromhex(line)[:-4]
    except ValueError:
        return b""
    return terms if _line(terms) == line else b""
