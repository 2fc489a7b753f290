"""Restores the notes of channels from a channel wallet's backup file."""

from __future__ import annotations

from pathlib import Path

from assent.events import Event, Level, Progress
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.signer.recovery.backups import notes_record, restored_notes
from cluster.io.settings.user_files import read_user_file
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note
from cluster.protocol.wallets.backup import MAX_FILE_BYTES
from cluster.protocol.wallets.backup_channels import channels_in
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["channel_records"]


class NotesRestored(Event, frozen=True):
    """The backup of a channel wallet has notes of so many channels, and `damaged` ones that were skipped."""

    level = Level.WARNING
    wallet: str
    count: int
    damaged: int

    def describe(self) -> str:
        """Return what the backup recovers if every member has lost its records."""
        skipped = f" Skipped as damaged: {self.damaged}; try another copy." if self.damaged else ""
        return (
            f"Channels in this backup of wallet {self.wallet}: {self.count}.{skipped}\n"
            "If the other members have lost their records too, only these can be recovered: give each the same, "
            "newest backup file, and run `assent channel recover` on a client."
        )


def channel_records(path: Path, wallet: Wallet, at_ms: int, progress: Progress) -> list[Record]:
    """Return the record of the valid notes in a backup, if it has any."""
    items, damaged = channels_in(read_user_file(path, max_bytes=MAX_FILE_BYTES))
    kept, invalid = restored_notes(group_of(wallet), items)
    progress(NotesRestored(wallet.charter.name, len(kept.notes), damaged + invalid))
    return [note(notes_record(kept, at_ms), wallet.wallet_id)] if kept.notes else []
