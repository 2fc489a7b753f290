"""Read, build and accept the roster: the list of a cluster's parties and their public keys."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from cluster.errors import ConfigError, StateError
from cluster.messages.codec import encode
from cluster.process.party import opened
from cluster.records.journal import RosterRecord
from cluster.roster.file import read_roster_file, write_roster_file
from cluster.roster.public_part import PublicPart, own_entry, read_public_part, roster_of
from cluster.roster.roster import Roster, RosterError, match_words
from cluster.settings.user_files import read_user_file
from cluster.storage.datadir import DataDir
from cluster.storage.files import MAX_FILE_BYTES, write_public

__all__ = ["accept_roster", "build_roster", "fingerprint_of", "read_roster"]

_MAX_BACKUP_BYTES = 8 * MAX_FILE_BYTES


def read_roster(path: Path) -> Roster:
    """Read a roster from a roster file or from a wallet backup, which may be all that survived a loss.

    Raises:
        ConfigError: the file is neither, or is damaged.
    """
    data = read_user_file(path, max_bytes=_MAX_BACKUP_BYTES)
    try:
        return read_roster_file(data)
    except RosterError as error:
        if b"ASSENT1/" not in data and b"assent-backup" not in data:
            raise ConfigError(f"{path}: {error}", code="invalid-roster") from None
    from cluster.wallets.backup import BackupError, read_backup

    try:
        return read_backup(data)[0].read_roster()
    except BackupError as error:
        raise ConfigError(f"{path}: {error}", code="invalid-backup") from None


def build_roster(part_files: Sequence[Path], out: Path) -> Roster:
    """Combine the public key files from `assent init` into a roster with a new cluster id, written to `out`.

    `out` must not exist. Raises ConfigError if a file is invalid, or if the files do not form a valid roster.
    """
    parts = tuple(_read_part(path) for path in part_files)
    try:
        roster = roster_of(parts, cluster_id=os.urandom(32))
    except RosterError as error:
        raise ConfigError(str(error), code="invalid-roster") from None
    write_public(out, write_roster_file(roster), replace=False)
    return roster


def accept_roster(datadir: DataDir, file: Path, confirm: Callable[[Roster], bool]) -> Roster:
    """Store the roster from `file` in the data directory if `confirm` returns True. A repeat does nothing.

    Raises ConfigError if the roster is invalid or does not list this party's keys, and StateError if another
    roster was already accepted or `confirm` returned False.
    """
    roster = read_roster(file)
    encoded = encode(roster)
    with opened(datadir) as party:
        try:
            own_entry(roster, party.part)
        except RosterError as error:
            raise ConfigError(f"{file}: {error}", code="not-in-roster") from None
        if party.roster is not None and party.roster_exact != encoded:
            raise StateError(
                "this party has already accepted another roster, and this version cannot change rosters; "
                "keep the old roster, or create new data directories",
                code="roster-already-accepted",
            )
        if not confirm(roster):
            raise StateError("the roster was not accepted; nothing was changed", code="not-confirmed")
        if party.roster is None:
            party.append_records(RosterRecord(time.time_ns() // 1_000_000, encoded))
    return roster


def fingerprint_of(roster: Roster) -> tuple[str, ...]:
    """Return the twelve words that the parties compare to make sure that they all have the same roster."""
    return match_words("roster", encode(roster))


def _read_part(path: Path) -> PublicPart:
    try:
        return read_public_part(read_user_file(path, max_bytes=MAX_FILE_BYTES))
    except RosterError as error:
        raise ConfigError(f"{path}: {error}", code="invalid-public-part") from None
