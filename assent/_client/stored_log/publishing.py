"""Writes a client's whole log to a store that is new, or that has lost records.

The head object lists no record until the last write, so that no standby can take a part of the log.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable

from msgspec.structs import replace

from assent._client.stored_log.events import RecordsCopied
from assent._client.stored_log.former import close_former, record_leaving
from assent._client.stored_log.remote import Remote, last_writer, local_log, next_records
from assent._client.stored_log.role import LocalRole, Role, new_writer, read_role, write_role
from assent.events import Progress
from cluster.io.state_store.batches import Position
from cluster.io.state_store.checking import Inventory
from cluster.io.state_store.renewing import empty
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_state_store
from cluster.protocol.records.table import note

__all__ = ["extend", "publish"]

_WRITES_PER_REPORT = 32


def publish(remote: Remote, inventory: Inventory, progress: Progress) -> None:
    """Replace the store's contents with the local log, as its writer.

    Raise VersionConflict if the store has changed since `inventory`. The caller holds the lock of uploads, and has
    completed the log and checked that nothing is lost.
    """
    position = empty(remote.store, remote.writer, inventory, time.time_ns() // 1_000_000)
    _become_writer(remote)
    position = _upload(remote, position, _write_hidden, progress)
    # The former store closes before this one opens, so that each cannot have a writer. That may add a hold.
    close_former(remote.datadir, remote.keys, progress)
    position = _upload(remote, position, _write_hidden, progress)
    remote.mark(remote.append(position, []))


def extend(remote: Remote, position: Position, progress: Progress) -> None:
    """Act as `publish` on a store that has the start of the local log, up to `position`."""
    position = remote.append(position, [])
    _become_writer(remote)
    position = _upload(remote, position, _write, progress)
    remote.mark(remote.append(position, []))


def _upload(
    remote: Remote, position: Position, write: Callable[[Remote, Position], Position], progress: Progress
) -> Position:
    with local_log(remote.datadir) as log:
        height = log.height
    while position.end.height < height:
        position = write(remote, position)
        if position.head_version % _WRITES_PER_REPORT == 0:
            progress(RecordsCopied(position.end.height, height))
    return position


def _become_writer(remote: Remote) -> None:
    """Make acts wait for the store from here on, so that it will hold all that was acknowledged."""
    datadir = remote.datadir
    with local_log(datadir) as log:
        role, former = read_role(datadir), read_config(datadir).state_store
        writer = new_writer(datadir)
        writer = replace(writer, term=role.term or writer.term)
        role = LocalRole(Role.WRITER, remote.writer.cluster_id, writer.term, writer.host, role.generation)
        if former is not None and former != remote.location:
            record_leaving(datadir, log, former)
        if former != remote.location:  # running processes may be connected to another store
            role = replace(role, generation=os.urandom(8))
        if (last := last_writer(log)) is None or last.term != writer.term:
            log.append([note(writer)])
        write_role(datadir, role)
        if former != remote.location:
            store_state_store(datadir, remote.location)
            remote.marks.forget()


def _write(remote: Remote, position: Position) -> Position:
    with local_log(remote.datadir) as log:
        records = next_records(log, position.end.height)
    return remote.append(position, records)


def _write_hidden(remote: Remote, position: Position) -> Position:
    """Write the next records under a head that still lists none, so that no standby can take a part of the log."""
    with local_log(remote.datadir) as log:
        records = next_records(log, position.end.height)
    at_ms = time.time_ns() // 1_000_000
    attempt = remote.writer.attempt(position, records, at_ms)
    remote.store.put_objects([*attempt.items[:-1], *remote.writer.reset(position, at_ms).items])
    return attempt.position
