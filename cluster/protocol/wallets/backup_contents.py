"""What a backup holds, and the checks that need no links: roster, charter, recovery data and acknowledgements."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta, Struct
from msgspec.structs import replace

from cluster.protocol.messages.changes.members import MAX_LINKS, Link
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.kinds import Ack
from cluster.protocol.messages.types import MAX_NODES, Count
from cluster.protocol.roster.public_part import HOST_KEYS
from cluster.protocol.roster.roster import NameOrNone, NodeEntry, Roster, RosterError, check_roster
from cluster.protocol.wallets.backup_channels import NO_RULES, Rules
from cluster.protocol.wallets.backup_codes import BackupError
from cluster.protocol.wallets.charter import Charter, check_charter
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.wallet import Wallet, known_keys, read_wallet

VERSION = 1
"""The format version of the QR codes, and of a file without roster links."""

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
        """The roster and share links, parents first. Nothing here verifies them; `cluster.protocol.members.copies`
        does.
        """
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
            raise BackupError(f"the backup's member list is invalid ({error})") from None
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


@dataclass(frozen=True, slots=True)
class Decoded:
    """An undamaged backup that has not been validated. `said` is a file's name, network and descriptor."""

    backup: Backup
    said: tuple[str, str, str] | None = None
    rules: Rules = NO_RULES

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


def validate_backup(backup: Backup) -> Wallet:
    """Return the wallet in a backup, noting which members confirmed storing it. Raise BackupError if it is invalid."""
    wallet = backup.read_wallet()
    acked = wallet.acknowledging(backup.acks)
    if len(acked) < len(backup.acks):
        raise BackupError("the backup was altered: its acknowledgements do not match its wallet")
    return wallet.with_acks(*acked) if acked else wallet
