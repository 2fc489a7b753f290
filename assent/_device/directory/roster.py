"""Read, build and accept the roster: the list of a cluster's parties and their public keys."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from cluster.errors import ConfigError, StateError
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import MAX_FILE_BYTES, write_public
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import history_of, open_backup, roster_records, verified_history
from cluster.protocol.members.effective import effective_roster
from cluster.protocol.members.history import History
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.roster.file import read_roster_file, write_roster_file
from cluster.protocol.roster.public_part import PublicPart, own_entry, read_public_part, roster_of
from cluster.protocol.roster.roster import Roster, RosterError, match_words
from cluster.protocol.wallets.backup_codes import BackupError, has_codes

__all__ = [
    "accept_roster",
    "build_roster",
    "device_history",
    "fingerprint_of",
    "read_history",
    "read_roster",
    "roster_in",
]

_MAX_BACKUP_BYTES = 8 * MAX_FILE_BYTES


def read_roster(path: Path) -> Roster:
    """Return the roster of the newest epoch in a roster file or wallet backup. Raises like `read_history`."""
    return roster_in(read_history(path))


def roster_in(history: History) -> Roster:
    """Return the members of the current epoch, without the exceptions that single wallets make."""
    return effective_roster(history, (), NO_ID)


def device_history(datadir: DataDir) -> History:
    """Return the epochs that a device knows, whether or not its process is running."""
    from assent.node import Node, process_of

    if read_config(datadir).role in {"node", "coordinator"} and Node(datadir).is_running():
        process = process_of(datadir)
        name = next((wallet.name for wallet in process.wallets()), "")
        return history_of(open_backup(process.backup(name).file.encode())[0])
    with opened(datadir) as party:
        return party.need_roster_store().history


def read_history(path: Path) -> History:
    """Read the epochs in a roster file or in a wallet backup, which may be all that survived a loss.

    Raises:
        ConfigError: the file is neither, or is damaged.
    """
    data = read_user_file(path, max_bytes=_MAX_BACKUP_BYTES)
    try:
        return verified_history(read_roster_file(data))
    except RosterError as error:
        if not has_codes(data) and b"assent-backup" not in data:
            raise ConfigError(f"{path}: {error}", code="invalid-roster") from None
    try:
        return history_of(open_backup(data)[0])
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
    history = read_history(file)
    roster, encoded = roster_in(history), encode(history.first)
    with opened(datadir) as party:
        try:
            own_entry(roster, party.part)
        except RosterError as error:
            raise ConfigError(f"{file}: {error}", code="not-in-roster") from None
        if party.roster is not None and party.roster_exact != encoded:
            raise StateError(
                "this party has already accepted another roster; change its members with `assent member`, "
                "or create new data directories",
                code="roster-already-accepted",
            )
        if not confirm(roster):
            raise StateError("the roster was not accepted; nothing was changed", code="not-confirmed")
        if party.roster is None:
            party.append(roster_records(history, time.time_ns() // 1_000_000))
    return roster


def fingerprint_of(roster: Roster) -> tuple[str, ...]:
    """Return the twelve words that the parties compare to make sure that they all have the same first roster."""
    return match_words("roster", encode(roster.first))


def _read_part(path: Path) -> PublicPart:
    try:
        return read_public_part(read_user_file(path, max_bytes=MAX_FILE_BYTES))
    except RosterError as error:
        raise ConfigError(f"{path}: {error}", code="invalid-public-part") from None
