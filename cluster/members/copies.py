"""Copies of a cluster's roster links outside a record log: in a backup, in evidence, or in an audit."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import accumulate

from msgspec.structs import asdict, replace

from cluster.errors import ConfigError
from cluster.members.effective import effective_roster
from cluster.members.epoch import with_members
from cluster.members.history import History, acknowledgements_last
from cluster.members.quorum import counted_signatures, majority
from cluster.messages.codec import encode
from cluster.messages.kinds import NO_ID
from cluster.messages.members import Link
from cluster.records.journal import RosterRecord, note
from cluster.records.log import Record
from cluster.records.members import LinkRecord
from cluster.roster.roster import LaterRoster, Reachable, Roster, RosterError, digest
from cluster.wallets.backup import Backup, BackupError

MAX_COPIED_BYTES = 2 * 1024 * 1024
"""The most bytes of links in one file: 2 KiB for each of the most links that a cluster can have."""


def copied_links(history: History, max_bytes: int = MAX_COPIED_BYTES) -> tuple[Link, ...]:
    """Return the links for a file, parents first. If not all fit, those that do lead to an earlier epoch."""
    links, line = [], {epoch.id for epoch in history.current.line()}
    for key, known in history.links.items():
        # A rival that lost may have been acknowledged since. A reader must not take it for the final epoch.
        link = known if key in line else replace(known, acknowledgements=())
        parent = history.epochs[link.parent]
        needs_proof = counted_signatures(link, parent) < majority(parent.roster)
        links.append(link if needs_proof else replace(link, wallet=None))
    links += (link for chain in history.shares.values() for _, link in chain.needed_links())
    sizes = accumulate(len(encode(link)) for link in links)
    return tuple(link for link, size in zip(links, sizes, strict=True) if size <= max_bytes)


def verified_history(first: Roster, links: Iterable[Link] = ()) -> History:
    """Verify links, given parents first and perhaps repeatedly. Raise RosterError if one is invalid."""
    history = History(first, digest(encode(first)))
    for link in acknowledgements_last(links):
        if news := history.verified(link):
            history.add(news)
    return history


def with_history(backup: Backup, history: History) -> Backup:
    """Return a backup with the links of `history` in place of its own."""
    links = copied_links(history)
    kept = history if len(links) == len(list(history.all_links())) else verified_history(history.first, links)
    return backup.with_links(links, kept.current.number)


def history_of(backup: Backup) -> History:
    """Verify a backup's links, and return the epochs that they lead to. Raise BackupError if one is invalid."""
    try:
        history = verified_history(backup.read_roster(), backup.links)
    except RosterError as error:
        raise BackupError(f"the backup was altered: {error}") from None
    if backup.links and history.current.number != backup.epoch:
        raise BackupError(f"the backup was altered: its links do not lead to epoch {backup.epoch}")
    return history


def newest_roster(backup: Backup) -> Roster:
    """Return the roster of a backup's wallet in the backup's epoch. Raises like `history_of`."""
    return effective_roster(history_of(backup), [backup.read_charter()], NO_ID)


def joint_history(histories: Sequence[History]) -> History:
    """Return the epochs of several files together. Raise ConfigError unless they belong to one cluster."""
    first = histories[0].first
    if any(history.first != first for history in histories):
        raise ConfigError("these files belong to different rosters", code="different-rosters")
    try:
        return verified_history(first, (link for history in histories for link in history.all_links()))
    except RosterError as error:
        raise ConfigError(f"these files do not fit together ({error})", code="different-rosters") from None


def roster_records(history: History, at_ms: int) -> list[Record]:
    """Return the records that start a device's log in the current epoch."""
    links = (LinkRecord(at_ms, link) for link in history.all_links())
    return [note(entry) for entry in (RosterRecord(at_ms, encode(history.first)), *links)]


def removed_error(name: str) -> ConfigError:
    """Return the error for an attempt to recover a member that has been removed."""
    return ConfigError(
        f"{name} was removed or replaced, and a removed key never counts again; join with a new seed phrase",
        code="member-removed",
    )


def all_time_roster(history: History) -> Roster:
    """Return a roster of everybody who is or was a member. It tells whose a key is, and must never be obeyed."""
    if not history.links:
        return history.first
    members = {key: m for epoch in history.epochs.values() for key, m in epoch.members.items()}.values()
    return LaterRoster(
        **asdict(with_members(history.first, members, history.nodes.values())),
        first=history.first,
        viewers=tuple(Reachable(m.name, m.identity, m.transport) for m in members if m.kind == "viewer"),
        former=(),
        excluded=frozenset(),
    )
