"""Export a wallet's backup, and verify a copy of it."""

from __future__ import annotations

import time
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from assent._client.backups.copies import store_copy
from assent._client.backups.events import (
    CopyHasOldShares,
    CopyHasRivalShares,
    CopyIncomplete,
    CopyLacksChannels,
    CopyLacksPolicies,
    CopyLacksSettings,
    CopyOutdated,
)
from assent._client.backups.swaps import clients_swaps, give_client, swaps_of_file
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent.events import Event, Progress
from assent.node import Node, process_of
from cluster.devices.backup_sheet import is_sheet
from cluster.devices.client_wallets import ClientWallets, Proposed
from cluster.devices.taking import import_records
from cluster.errors import ConfigError, UsageError
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party, opened
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import (
    copied_links,
    history_of,
    newest_roster,
    open_backup,
    sharing_in,
    with_history,
)
from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.history import History, acknowledgements_last, id_of
from cluster.protocol.members.share_chain import ShareChain, is_share_link
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.table import note
from cluster.protocol.roster.device_notes import Noted, newest_notes
from cluster.protocol.roster.roster import match_words
from cluster.protocol.wallets.backup import (
    MAX_FILE_BYTES,
    Backup,
    BackupError,
    Sharing,
    backup_of,
    decode_backup,
    every_wallet,
    write_backup,
)
from cluster.protocol.wallets.backup_channels import channels_in, settings_in
from cluster.protocol.wallets.backup_codes import has_codes
from cluster.protocol.wallets.wallet import Wallet

__all__ = [
    "BackupShares",
    "ExportedBackup",
    "VerifiedCopy",
    "check_copy",
    "clients_backup",
    "export_backup",
    "read_backup_file",
    "report_epoch",
    "report_shares",
    "verify_copy",
    "verify_written",
]


class BackupShares(Event, frozen=True):
    """The shares that a backup restores, after a change of nodes. `is_outdated` if later ones have been dealt."""

    wallet: str
    shares: Sharing
    is_outdated: bool = False

    def describe(self) -> str:
        """Return the share epoch with its holders."""
        shares = self.shares
        state = (
            "final" if shares.final else "a change of nodes is unfinished, so make a new copy once it is done"
        )
        return (
            f"This backup of wallet {self.wallet} has share version {shares.epoch}: {shares.threshold} of "
            f"{', '.join(shares.holders)} ({'outdated' if self.is_outdated else state})."
        )


def report_shares(
    wallet: str, copied: Sharing | None, progress: Progress, current: Sharing | None = None
) -> None:
    """Report the shares in a backup, unless no change of nodes concerns its wallet. `current` has this device's."""
    if copied is None:
        return
    current = current or copied
    if copied.epoch == current.epoch:
        copied = replace(copied, final=copied.final and current.final)
    if max(copied.epoch, current.epoch) > 1 or not copied.final:
        progress(BackupShares(wallet, copied, copied.epoch < current.epoch))


@dataclass(frozen=True, slots=True)
class ExportedBackup:
    """A wallet's backup, ready to write to a file. `stage` says how far the wallet's creation has got."""

    name: str
    stage: str
    content: bytes


@dataclass(frozen=True, slots=True)
class VerifiedCopy:
    """The result of successfully verifying a wallet's backup file.

    Attributes:
        local_name: the wallet's name on this device. It differs from the charter's if that name was
            taken.
        stage: on a node, how far the wallet's creation has got. Elsewhere it is always `verified`.
        is_confirmed: True on a node, which signs a statement that its owner has a backup. False
            elsewhere.
        epoch: the roster epoch in which the copy was made.
        shares: the shares that the copy restores, or None if the nodes had never changed.
        lacks_channels: this member has a channel that the copy cannot recover.
    """

    wallet: Wallet
    local_name: str
    stage: str
    is_confirmed: bool
    fingerprint: tuple[str, ...]
    epoch: int
    shares: Sharing | None = None
    lacks_channels: bool = False
    has_present_shares: bool = True


def export_backup(datadir: DataDir, name: str) -> ExportedBackup:
    """Return a wallet's backup from a client's records, or from the running node or coordinator."""
    if not read_config(datadir).is_client_or_viewer:
        reply = process_of(datadir).backup(name)
        return ExportedBackup(reply.wallet, reply.stage, reply.file.encode())
    with opened(datadir, "client") as party:
        book = wallets_of_client(party)
        if not name and len(book.unnamed) > 1:
            raise UsageError(
                f"there are several wallets ({', '.join(book.wallets)})",
                code="ambiguous-wallet",
            )
        entry = wallet_of(book, name)
        swaps = [] if entry.wallet is None else clients_swaps(entry.wallet, datadir)
        made_ms = 0 if party.is_viewer else entry.made_ms  # a viewer has only the first client's claim
        content = write_backup(clients_backup(party, book, entry), made_ms, swaps)
        return ExportedBackup(
            next(key for key, known in book.wallets.items() if known is entry), entry.stage, content
        )


def verify_copy(datadir: DataDir, path: Path, progress: Progress) -> VerifiedCopy:
    """Check that the backup file at `path` matches the wallet on this device.

    On a node, success also tells the other nodes that this node's owner has a backup. On a client, success also
    imports the file's Lightning swaps, and the wallet itself if it is new there.
    An approver imports the wallet too.

    Raises ConfigError if the file is damaged or does not match.
    """
    copy, wallet = read_backup_file(path)
    swaps = swaps_of_file(progress, path)
    role, name, stage = read_config(datadir).role, wallet.charter.name, "verified"
    given, lacks_channels = read_user_file(path, max_bytes=MAX_FILE_BYTES), False
    if role in {"client", "viewer"}:
        name, has_present_shares = _import_wallet(datadir, path, copy, wallet, progress)
        give_client(swaps, wallet, datadir)
    elif role == "person":
        has_present_shares = _give_approver(datadir, path, copy, wallet, progress)
    else:
        original, _ = open_backup(content := export_backup(datadir, name).content)
        check_copy(path, copy, original)
        if lacks_channels := not set(channels_in(content)[0]) <= set(channels_in(given)[0]):
            progress(CopyLacksChannels(str(path)))
        _report_rules(path, given, content, progress)
        has_present_shares = report_epoch(path, copy, history_of(original), progress)
    if role == "node":
        stage = Node(datadir).confirm_copy(wallet.wallet_id, wallet.acknowledgement).stage
    if role in {"node", "client"}:
        store_copy(
            datadir,
            wallet.wallet_id.hex(),
            path,
            is_complete=wallet.may_receive,
            holders=wallet.holders,
            is_scan=has_codes(given) and not is_sheet(given),
            notes=decode_backup(given).rules.notes,
        )
    if not wallet.may_receive:
        progress(CopyIncomplete(str(path)))
    words, epoch = match_words("wallet", copy.recovery_data), copy.epoch
    return VerifiedCopy(
        wallet, name, stage, role == "node", words, epoch, copy.sharing, lacks_channels, has_present_shares
    )


def _report_rules(path: Path, given: bytes, present: bytes, progress: Progress) -> None:
    """Warn if the copy `given` lacks this node's settings, or a note of any node's present policy."""
    roster = newest_roster(open_backup(present)[0])
    copied, current = (newest_notes(decode_backup(it).rules.notes, roster) for it in (given, present))
    if settings_in(present) not in {b"", settings_in(given), *(it.note.settings for it in copied.values())}:
        progress(CopyLacksSettings(str(path)))
    if outdated := [it.note.name for key, it in current.items() if not _has_policies(copied.get(key), it)]:
        progress(CopyLacksPolicies(str(path), tuple(sorted(outdated))))


def _has_policies(copied: Noted | None, present: Noted) -> bool:
    if copied is None:
        return False
    return (copied.note.policy, copied.note.own_policies) == (present.note.policy, present.note.own_policies)


def verify_written(datadir: DataDir, path: Path, content: bytes, wallet: Wallet) -> bool:
    """Read a node's new backup file back, and return `store_copy`. Raise ConfigError unless it holds `content`."""
    if read_user_file(path, max_bytes=MAX_FILE_BYTES) != content:
        raise ConfigError(f"{path} differs from what was written; use another disk", code="invalid-backup")
    return store_copy(
        datadir,
        wallet.wallet_id.hex(),
        path,
        is_complete=wallet.may_receive,
        holders=wallet.holders,
        notes=decode_backup(content).rules.notes,
    )


def read_backup_file(path: Path) -> tuple[Backup, Wallet]:
    """Read a backup file, or a file with the texts of a backup's QR codes. Raise ConfigError if it is invalid."""
    try:
        return open_backup(read_user_file(path, max_bytes=MAX_FILE_BYTES))
    except BackupError as error:
        raise ConfigError(f"{path}: {error}", code="invalid-backup") from None


def clients_backup(party: Party, book: ClientWallets, entry: Proposed) -> Backup:
    """Build the backup of a wallet from a client's records. Its key generation must have finished."""
    assert entry.wallet is not None
    history = party.need_roster_store().history
    return with_history(
        backup_of(party.roster_exact, entry.wallet, entry.exact, entry.acks, book.by_id.values()), history
    )


def check_copy(path: Path, copy: Backup, original: Backup) -> None:
    """Raise ConfigError unless `copy`, a wallet backup read from `path`, matches this device's `original`.

    A backup can include the nodes' signed statements that they verified their own backups. These are ignored,
    because a valid copy may have been made before they were signed. So are roster links: a copy of any
    epoch restores the wallet.
    """
    charter = copy.read_charter()
    if charter.wallet_id != original.read_charter().wallet_id:
        raise ConfigError(
            f"{path} is a backup of another wallet ({charter.name})", code="backup-wrong-wallet"
        )
    if replace(copy.with_links(()), acks=()) != replace(original.with_links(()), acks=()):
        raise ConfigError(
            f"{path} differs from this device's backup; make a new copy with "
            f"`assent backup show --wallet {charter.name}`",
            code="backup-differs",
        )


def report_epoch(path: Path, copy: Backup, own: History, progress: Progress) -> bool:
    """Report which shares a copy restores, and warn of a missing link. Return True if it has the present shares."""
    copied, first = history_of(copy), copy.read_charter()
    shares, current = sharing_in(copied, first), sharing_in(own, first)
    report_shares(first.name, shares, progress, current)
    if shares.epoch < current.epoch:
        progress(CopyHasOldShares(str(path), shares.epoch, current.epoch))
        return False
    if not _follows(chain_of(copied, first), chain_of(own, first)):
        progress(CopyHasRivalShares(str(path)))
        return False
    if any(not is_share_link(link) and id_of(link) not in copied.links for link in copied_links(own)):
        progress(CopyOutdated(str(path), copied.current.number, own.current.number))
    return True


def _follows(copied: ShareChain | None, own: ShareChain | None) -> bool:
    if own is None or own.current.parent is None:
        return True
    return copied is not None and copied.current.follows(own.current)


def _import_wallet(
    datadir: DataDir, path: Path, copy: Backup, wallet: Wallet, progress: Progress
) -> tuple[str, bool]:
    """Add the wallet and the roster links that this client lacks. Return its name here, and `report_epoch`."""
    with opened(datadir, "client") as party:
        party.need_roster()
        book = wallets_of_client(party)
        for entry in book.wallets.values():
            if entry.charter.wallet_id == wallet.wallet_id:
                check_copy(path, copy, clients_backup(party, book, entry))
        _check_roster(party, copy, wallet)
        try:
            at_ms = time.time_ns() // 1_000_000
            party.store.append(import_records([(copy, wallet)], book, at_ms, lambda _: (0, 0)))
        except BackupError as error:
            raise ConfigError(str(error), code="invalid-backup") from None
        _import_links(party, copy, at_ms)
        has_present_shares = report_epoch(path, copy, party.need_roster_store().history, progress)
        entries = wallets_of_client(party).wallets.items()
        name = next(name for name, entry in entries if entry.charter.wallet_id == wallet.wallet_id)
        return name, has_present_shares


def _give_approver(datadir: DataDir, path: Path, copy: Backup, wallet: Wallet, progress: Progress) -> bool:
    """Add the wallets and the roster links that an approver lacks. Return `report_epoch`."""
    from cluster.devices.approver.approver_records import ApproverRecords

    with opened(datadir, "person") as party:
        party.need_roster()
        _check_roster(party, copy, wallet)
        known, at_ms = ApproverRecords.of(party.records).wallets, time.time_ns() // 1_000_000
        records = []
        for backup, given in every_wallet([(copy, wallet)]):
            if (stored := known.get(given.wallet_id)) is None:
                records.append(
                    note(WalletRecord(at_ms, backup.charter, backup.recovery_data), given.wallet_id)
                )
            elif stored.acknowledgement != given.acknowledgement:
                raise ConfigError(
                    f"{path}: wallet {given.charter.name} differs from the stored one with the same id",
                    code="backup-differs",
                )
        _import_links(party, copy, at_ms)
        party.store.append(records)
        return report_epoch(path, copy, party.need_roster_store().history, progress)


def _check_roster(party: Party, copy: Backup, wallet: Wallet) -> None:
    if copy.roster != party.roster_exact:
        raise ConfigError(
            f"wallet {wallet.charter.name} belongs to another cluster than this device",
            code="backup-wrong-roster",
        )


def _import_links(party: Party, copy: Backup, at_ms: int) -> None:
    roster_store = party.need_roster_store()
    accept(roster_store, Offer(acknowledgements_last(copy.links)), at_ms, party.append_to_roster)
