"""Read, build and accept the roster: the list of a cluster's parties and their public keys."""

from __future__ import annotations

from pathlib import Path

from cluster.errors import ConfigError
from cluster.roster.file import read_roster_file
from cluster.roster.roster import Roster, RosterError
from cluster.settings.brought import read_brought
from cluster.storage.files import MAX_FILE_BYTES

__all__ = ["read_roster"]

_MAX_BACKUP_BYTES = 8 * MAX_FILE_BYTES


def read_roster(path: Path) -> Roster:
    """Read a roster from a roster file or from a wallet backup, which may be all that survived a loss.

    Raises:
        ConfigError: the file is neither, or is damaged.
    """
    data = read_brought(path, max_bytes=_MAX_BACKUP_BYTES)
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
