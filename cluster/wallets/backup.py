"""Wallet backups. A backup plus a node's seed phrase restores that node's share.

A backup holds the roster, charter and recovery data, which are the same for all members, and the descriptor in
plain text. It contains no secrets but reveals every address, so store it like a bank statement. It is written
as a JSON file or as QR codes; both carry a checksum that detects a damaged copy.

Once the members have changed, a backup also holds the roster links, and its file has version 2. Once the nodes
have, it also holds the wallet's share links, and has version 3. `cluster.members.copies` verifies both kinds.
"""

from __future__ import annotations

import io
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Annotated, TypeVar

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import fields as struct_fields
from msgspec.structs import replace

from cluster.messages.codec import decode, encode
from cluster.messages.kinds import Ack
from cluster.messages.members import MAX_LINKS, Link
from cluster.messages.types import MAX_NODES, Count
from cluster.roster.public_part import HOST_KEYS
from cluster.roster.roster import NameOrNone, NodeEntry, Roster, RosterError, check_roster
from cluster.wallets import backup_codes
from cluster.wallets.backup_codes import BackupError, checksum
from cluster.wallets.backup_swaps import swap_lines
from cluster.wallets.charter import Charter, check_charter
from cluster.wallets.scheme import KeygenError
from cluster.wallets.wallet import Wallet, known_keys, read_wallet

__all__ = [
    "FORMAT",
    "MAX_FILE_BYTES",
    "VERSION",
    "Backup",
    "BackupError",
    "Sharing",
    "backup_of",
    "decode_backup",
    "every_wallet",
    "in_order",
    "is_newer",
    "validate_backup",
    "made_ms_in",
    "others_of",
    "qr_parts",
    "qr_png",
    "qr_text",
    "read_backup",
    "without_links",
    "write_backup",
]

FORMAT = "assent-backup"
"""The value of the file's `format` field."""

VERSION = 1
"""The format version of the QR codes, and of a file without roster links."""

LINKED_VERSION = 2
"""The format version of a file with roster links."""

RESHARED_VERSION = 3
"""The format version of a file whose links include a change of nodes."""

MAX_FILE_BYTES = 8 * 1024 * 1024
"""Size limit of a backup file. The largest valid backup (128 nodes, the most wallets allowed) is smaller."""

Links = Annotated[tuple[Link, ...], Meta(max_length=8 * MAX_LINKS)]
"""Roster links, and then share links."""


class Sharing(Struct, frozen=True, forbid_unknown_fields=True):
    """Which shares a backup restores. `epoch` counts the sharings from 1, and `holders` are names.

    `final` is False while a change of nodes is unfinished.
    """

    epoch: Count
    threshold: Count
    holders: Annotated[tuple[NameOrNone, ...], Meta(max_length=MAX_NODES)]
    final: bool


class OtherWallet(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A backup's copy of a second FROST wallet, whose key can spend the main wallet's coins through a recovery leaf."""

    charter: Annotated[bytes, Meta(max_length=32 * 1024)]
    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]


class Backup(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One wallet's backup. `acks` holds the members' signed receipts that they stored it, once all have done so."""

    version: int
    roster: Annotated[bytes, Meta(max_length=512 * 1024)]
    charter: Annotated[bytes, Meta(max_length=32 * 1024)]
    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]
    acks: Annotated[tuple[Ack, ...], Meta(max_length=128)]
    others: Annotated[tuple[OtherWallet, ...], Meta(max_length=HOST_KEYS)] = ()

    @property
    def links(self) -> tuple[Link, ...]:
        """The roster and share links, parents first. Nothing here verifies them; `cluster.members.copies` does."""
        return ()

    @property
    def epoch(self) -> int:
        """The epoch that the links are said to lead to."""
        return 1

    @property
    def sharing(self) -> Sharing | None:
        """The shares that the links are said to lead to, or None if the nodes have never changed."""
        return None

    @property
    def joined(self) -> tuple[NodeEntry, ...]:
        """The nodes that joined later. No file sets this: it is empty until the links have been verified."""
        return ()

    def with_links(
        self,
        links: tuple[Link, ...],
        epoch: int = 1,
        sharing: Sharing | None = None,
        joined: tuple[NodeEntry, ...] = (),
    ) -> Backup:
        """Return this backup with other links. One without links is the same in every epoch."""
        fields = (self.version, self.roster, self.charter, self.recovery_data, self.acks, self.others)
        if links and (sharing or joined):
            return _ResharedBackup(*fields, links, epoch, sharing, joined)
        return _LinkedBackup(*fields, links, epoch) if links else Backup(*fields)

    def read_roster(self) -> Roster:
        """Decode and validate the roster of the first epoch. Raise BackupError if it is invalid."""
        try:
            roster = decode(self.roster, Roster)
            check_roster(roster)
        except (RosterError, ValueError) as error:
            raise BackupError(f"the backup's roster is invalid ({error})") from None
        return roster

    def read_charter(self) -> Charter:
        """Decode the first charter, and check it against the roster and `joined`. Raise BackupError if it fails."""
        return self._charter(self.charter)

    def _charter(self, encoded: bytes) -> Charter:
        try:
            charter = decode(encoded, Charter)
            first = self.read_roster()
            check_charter(charter, replace(first, nodes=(*first.nodes, *self.joined)))
        except (RosterError, ValueError) as error:
            raise BackupError(f"the backup's charter is invalid ({error})") from None
        return charter

    def read_wallet(self) -> Wallet:
        """Rebuild and validate the wallet as it was made. Raise BackupError on failure."""
        try:
            return read_wallet(self.read_charter(), self.recovery_data, known_keys(self.read_others()))
        except KeygenError as trouble:
            raise BackupError(f"the recovery data does not match the charter ({trouble.code})") from None
        except ValueError as error:
            raise BackupError(f"the recovery data is invalid ({error})") from None

    def read_others(self) -> dict[bytes, Wallet]:
        """Return, by id, the other wallets whose keys the recovery leaves use. Raise BackupError if one is invalid."""
        wallets: dict[bytes, Wallet] = {}
        try:
            for other in self.others:
                charter = self._charter(other.charter)
                wallet = read_wallet(charter, other.recovery_data, known_keys(wallets))
                wallets[wallet.wallet_id] = wallet
        except (KeygenError, ValueError):
            raise BackupError("a wallet that the backup's recovery leaves refer to is invalid") from None
        return wallets

    def apart(self) -> tuple[tuple[Backup, Wallet], ...]:
        """Return a separate (backup, wallet) for each other wallet included in this backup, or raise BackupError."""
        wallets = self.read_others()
        backups = (
            replace(self, charter=other.charter, recovery_data=other.recovery_data, acks=())
            for other in self.others
        )
        return tuple((backup, wallets[backup.read_charter().wallet_id]) for backup in backups)


class _LinkedBackup(Backup, frozen=True):
    """A backup with roster links. Its other fields, `version` included, are as in the first epoch."""

    links: Links = ()
    epoch: Count = 1


class _ResharedBackup(_LinkedBackup, frozen=True):
    """A backup after a change of nodes."""

    sharing: Sharing | None = None
    joined: tuple[NodeEntry, ...] = ()


class _Links(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The roster links. They get their own QR codes, so that the others stay valid when the members change."""

    links: Links
    epoch: Count


class _ShareLinks(_Links, frozen=True):
    sharing: Sharing


class _Acks(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The members' signed receipts that they stored the backup. These come later, so they get their own QR codes."""

    acks: Annotated[tuple[Ack, ...], Meta(max_length=128)]


T = TypeVar("T")
S = TypeVar("S", bound=Struct)


class _File(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A backup as a JSON file. The `wallet`, `network` and `descriptor` fields are there for human readers.

    `made` is the wallet's creation date, before which no coins exist. Older releases reject a file that has
    this field; delete the field to use the file with them. `epoch` and `links` are in versions 2 and 3, and
    `shares` in version 3. Release 6 names the first unknown field before it looks at the version, hence `upgrade`.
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
    upgrade: int = msgspec.field(default=0, name="upgrade Assent if it cannot read version")
    epoch: int = 1
    shares: Sharing | None = None
    links: tuple[str, ...] = ()


class _Version(Struct, frozen=True):
    format: str
    version: int


@dataclass(frozen=True, slots=True)
class Decoded:
    """An undamaged backup that has not been validated. `said` is a file's name, network and descriptor."""

    backup: Backup
    said: tuple[str, str, str] | None = None

    def validated(self, backup: Backup) -> Wallet:
        """Return the first wallet of `backup`, which is this one, perhaps with `joined`. Raise BackupError."""
        wallet = validate_backup(backup)
        if backup.acks and not wallet.may_receive:
            raise BackupError("the backup was altered: it lacks the acknowledgements of some members")
        if self.said and self.said != (
            wallet.charter.name,
            wallet.charter.network,
            wallet.public.descriptor(),
        ):
            raise BackupError(
                "the backup was altered: its name, network or descriptor does not match its wallet"
            )
        return wallet


def backup_of(
    roster: bytes, wallet: Wallet, charter: bytes, acks: tuple[bytes, ...], wallets: Iterable[Wallet] = ()
) -> Backup:
    """Build a wallet's backup from the encoded first roster and charter, without roster links.

    Args:
        wallets: must include the wallets that the recovery leaves refer to.
    """
    known = {other.wallet_id: other for other in wallets}
    return Backup(VERSION, roster, charter, wallet.recovery_data, acks, others_of(wallet.charter, known))


def others_of(charter: Charter, known: Mapping[bytes, Wallet]) -> tuple[OtherWallet, ...]:
    """Return backup entries for the other wallets whose keys appear in the recovery leaves of `charter`."""
    named = _named_by(charter, known)
    return tuple(OtherWallet(encode(other.first_charter), other.recovery_data) for other in named)


def _named_by(charter: Charter, known: Mapping[bytes, Wallet]) -> list[Wallet]:
    """Return the other wallets that `charter` depends on through recovery leaves, each after its own dependencies."""
    wallets: dict[bytes, Wallet] = {}
    for wallet_id in charter.named_wallets:
        if wallet_id in known:
            wallets |= {other.wallet_id: other for other in _named_by(known[wallet_id].charter, known)}
            wallets[wallet_id] = known[wallet_id]
    return list(wallets.values())


def every_wallet(read: Sequence[tuple[Backup, Wallet]]) -> list[tuple[Backup, Wallet]]:
    """Return all distinct wallets in these backups, including other wallets that their recovery leaves use.

    Each wallet comes after those that it depends on. Raise BackupError if two backups disagree about a wallet.
    """
    by_id: dict[bytes, tuple[Backup, Wallet]] = {}
    named = [pair for backup, _ in read for pair in backup.apart()]
    for backup, wallet in (*read, *named):
        known, _ = by_id.get(wallet.wallet_id, (backup, wallet))
        if (known.charter, known.recovery_data) != (backup.charter, backup.recovery_data):
            raise BackupError(
                f"these backups disagree about wallet {wallet.charter.name}: leave one of them out"
            )
        if wallet.wallet_id not in by_id or len(backup.acks) > len(known.acks):
            by_id[wallet.wallet_id] = (backup, wallet)
    return in_order(by_id.values(), lambda pair: pair[1].charter)


def in_order(wallets: Iterable[T], charter_of: Callable[[T], Charter]) -> list[T]:
    """Sort wallets so that, if a recovery leaf of wallet A uses the key of wallet B, then B comes before A.

    A wallet that depends on one missing from `wallets` comes last.
    """
    remaining, done, ordered = list(wallets), set[bytes](), list[T]()
    while remaining:
        ready = [
            wallet for wallet in remaining if done.issuperset(charter_of(wallet).named_wallets)
        ] or remaining[:]
        done |= {charter_of(wallet).wallet_id for wallet in ready}
        ordered += ready
        remaining = [wallet for wallet in remaining if wallet not in ready]
    return ordered


def write_backup(backup: Backup, made_ms: int = 0, swaps: Iterable[bytes] = ()) -> bytes:
    """Return a backup as a JSON file. It includes the creation time `made_ms` and Lightning `swaps`, if given."""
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
        upgrade=RESHARED_VERSION if backup.sharing else 0,
        epoch=backup.epoch,
        shares=backup.sharing,
        links=tuple(encode(link).hex() for link in backup.links),
    )
    return _json(file)


def without_links(data: bytes) -> bytes:
    """Return a backup file without its links, for a place that keeps them once for all wallets."""
    file, backup = _file_of(data), _from_file(data).backup.with_links(())
    check = checksum(encode(backup))
    return _json(replace(file, version=VERSION, checksum=check, upgrade=0, epoch=1, shares=None, links=()))


def _json(file: _File) -> bytes:
    return msgspec.json.format(msgspec.json.encode(file), indent=2) + b"\n"


def _file_version(backup: Backup) -> int:
    if backup.sharing:
        return RESHARED_VERSION
    return LINKED_VERSION if backup.links else backup.version


def _encoded(backup: Backup) -> bytes:
    return encode(backup.with_links(backup.links, backup.epoch, backup.sharing))


def decode_backup(data: bytes) -> Decoded:
    """Parse a JSON file, or the texts of a backup's QR codes in any order. Raise BackupError if it is damaged."""
    return Decoded(_from_parts(data)) if re.match(rb"\s*ASSENT1/", data) else _from_file(data)


def read_backup(data: bytes) -> tuple[Backup, Wallet]:
    """Parse a backup and validate its wallet, given as a JSON file or as the texts of all its QR codes in any order.

    The wallet is returned as it was made, and must have been made by nodes of the first roster.
    `cluster.members.copies.open_backup` also verifies the links, and returns any wallet in its newest epoch.

    Raises:
        BackupError: the backup is damaged, incomplete, altered, or of an unsupported version.
    """
    decoded = decode_backup(data)
    return decoded.backup, decoded.validated(decoded.backup)


def is_newer(file: bytes) -> bool:
    """Return True if a backup file has a later version than this release knows, or all its fields and further ones."""
    try:
        fields = msgspec.json.decode(file, type=dict[str, object])
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return False
    version, known = (
        fields.get("version"),
        {field.encode_name: field.required for field in struct_fields(_File)},
    )
    is_later = isinstance(version, int) and version > RESHARED_VERSION
    is_whole = all(name in fields for name, is_required in known.items() if is_required)
    return fields.get("format") == FORMAT and (is_later or (is_whole and bool(fields.keys() - known.keys())))


def made_ms_in(data: bytes) -> int:
    """Return the wallet's creation date from a backup file, in Unix ms, or 0 if absent (as in all QR codes)."""
    try:
        day = msgspec.json.decode(data, type=_File).made
        return int(datetime.fromisoformat(f"{day}T00:00:00+00:00").timestamp()) * 1000 if day else 0
    except (ValueError, UnicodeDecodeError, RecursionError, OverflowError):
        return 0


def validate_backup(backup: Backup) -> Wallet:
    """Return the wallet in a backup, noting which members confirmed storing it. Raise BackupError if it is invalid."""
    wallet = backup.read_wallet()
    acked = wallet.acknowledging(backup.acks)
    if len(acked) < len(backup.acks):
        raise BackupError("the backup was altered: its acknowledgements do not match its wallet")
    return wallet.with_acks(*acked) if acked else wallet


def _file_of(data: bytes) -> _File:
    try:
        said = msgspec.json.decode(data, type=_Version)
        if said.format == FORMAT and VERSION <= said.version <= RESHARED_VERSION:
            return msgspec.json.decode(data, type=_File)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BackupError(f"this is not a backup ({error})") from None
    raise BackupError(
        f"unsupported backup format {said.format} {said.version}; this program reads {FORMAT} {VERSION} to "
        f"{RESHARED_VERSION}; for a later version, upgrade Assent"
    )


def _from_file(data: bytes) -> Decoded:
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
    return Decoded(backup, (file.wallet, file.network, file.descriptor))


def qr_parts(backup: Backup) -> tuple[str, ...]:
    """Split a backup into texts for QR codes (alphanumeric mode), of the form `ASSENT1/part/of/checksum/data`.

    The members' signed receipts that they stored the backup go into extra `ASSENT1/ACKS/...` codes. The main
    codes therefore stay valid if they were printed before the receipts arrived. Likewise, links go into
    `ASSENT1/LINKS/...` codes. Without those, the main codes restore only the first shares.
    """
    parts = backup_codes.split("ASSENT1", encode(replace(backup.with_links(()), acks=())))
    if backup.acks:
        parts += backup_codes.split("ASSENT1/ACKS", encode(_Acks(backup.acks)))
    if backup.sharing:
        links = encode(_ShareLinks(backup.links, backup.epoch, backup.sharing))
        parts += backup_codes.split("ASSENT1/LINKS", backup_codes.deflated(links))
    elif backup.links:
        parts += backup_codes.split("ASSENT1/LINKS", encode(_Links(backup.links, backup.epoch)))
    return parts


def _from_parts(data: bytes) -> Backup:
    series = backup_codes.by_series(data)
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


def _decoded(encoded: bytes, kind: type[S]) -> S:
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
