"""Reads the files of a recovery, in their newest epoch or in an earlier one (`assent recover --epoch`)."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from assent._client.backups.backups import read_backup_file
from assent._device.directory.roster import read_history
from cluster.devices.taking import Read
from cluster.errors import ConfigError, UsageError
from cluster.protocol.members.copies import (
    history_of,
    joint_history,
    verified_history,
    wallet_in,
    with_history,
)
from cluster.protocol.members.effective import effective_roster
from cluster.protocol.members.history import History
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.roster.roster import Roster, RosterError

__all__ = ["known_epochs"]


def known_epochs(
    backup_files: Sequence[Path], roster_file: Path | None, epoch: int
) -> tuple[list[Read], History, Roster]:
    """Return the backups, the epochs in all of these files together, and the roster that they lead to.

    Unless `epoch` is 0, later roster epochs are left out. At least one file must be given.

    Raises:
        ConfigError: a file is invalid, or the files belong to different clusters.
        UsageError: the files do not reach `epoch`.
    """
    backups = [read_backup_file(path) for path in backup_files]
    histories = [history_of(backup) for backup, _ in backups]
    history = joint_history(histories + ([] if roster_file is None else [read_history(roster_file)]))
    if epoch:
        history = _until(history, epoch)
    backups = [_in_epoch(history, read) for read in backups]
    return backups, history, effective_roster(history, [wallet.first_charter for _, wallet in backups], NO_ID)


def _until(history: History, number: int) -> History:
    """Return the history that ends with this roster epoch, and with the shares that were dealt for it."""
    if number > history.current.number:
        raise UsageError(
            f"--epoch is {number}, but the newest in these files is {history.current.number}",
            code="unknown-epoch",
        )
    line = {epoch.id for epoch in history.current.line() if epoch.number <= number}
    kept = line | _dealt_on_the_way(history, line)
    links = (
        link if key in line else replace(link, acknowledgements=())
        for key, link in history.links.items()
        if key in kept
    )
    earlier = verified_history(history.first, links)
    for link in filter(is_share_link, history.all_links()):
        with suppress(RosterError):  # it belongs to a later change
            if news := earlier.verified(link):
                earlier.add(news)
    return earlier


def _dealt_on_the_way(history: History, line: set[bytes]) -> set[bytes]:
    """Return the roster epochs that lost to `line`, but whose shares were dealt on to it, with their ancestors."""
    on_line = {target.id for key in line for target in history.epochs[key].targets.values()}
    dealt = (shares for chain in history.shares.values() for shares in chain.epochs.values())
    needed = {
        earlier.target.id for shares in dealt if shares.target.id in on_line for earlier in shares.line()
    }
    needed -= on_line
    found: set[bytes] = set()
    for epoch in history.epochs.values():  # parents first
        if new := needed.intersection(target.id for target in epoch.targets.values()):
            needed -= new
            found.update(earlier.id for earlier in epoch.line())
    return found


def _in_epoch(history: History, read: Read) -> Read:
    backup, wallet = read
    if not all(member.identity in history.nodes for member in wallet.first_charter.members):
        raise ConfigError(
            f"wallet {wallet.charter.name} was made after --epoch {history.current.number}; leave out its backup",
            code="invalid-backup",
        )
    return with_history(backup, history), wallet_in(history, wallet)
