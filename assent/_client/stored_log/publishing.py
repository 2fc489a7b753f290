"""Writes a client's whole log to a store that is new, or that has lost records."""

from __future__ import annotations

import time

from msgspec.structs import replace

from assent._client.stored_log.events import RecordsCopied
from assent._client.stored_log.remote import Remote, local_log, next_records, upload_lock
from assent._client.stored_log.role import Role, new_writer, read_role, write_role
from assent.events import Progress
from cluster.io.state_store.batches import Position
from cluster.io.state_store.checking import Inventory
from cluster.io.state_store.renewing import empty
from cluster.protocol.records.table import note

__all__ = ["publish"]

_WRITES_PER_REPORT = 32


def publish(remote: Remote, inventory: Inventory, progress: Progress) -> int:
    """Replace the store's contents with the local log, as its writer, and return the number of records.

    Raise VersionConflict if the store has changed since `inventory`. The caller has checked that nothing is lost.
    """
    datadir, writer = remote.datadir, new_writer(remote.datadir)
    with upload_lock(datadir):
        position = empty(remote.store, remote.writer, inventory, writer.at_ms)
        with local_log(datadir) as log:
            # Acts wait for the store from here on, so it will hold all that was ever acknowledged.
            role = replace(read_role(datadir), role=Role.WRITER, cluster_id=remote.writer.cluster_id)
            write_role(datadir, replace(role, term=writer.term, writer=writer.host))
            height = log.append([note(writer)]).height
        while position.end.height < height:
            position = _write_hidden(remote, position)
            if position.head_version % _WRITES_PER_REPORT == 0:
                progress(RecordsCopied(position.end.height, height))
        remote.mark(remote.append(position, []))
    return position.end.height


def _write_hidden(remote: Remote, position: Position) -> Position:
    """Write the next records under a head that still lists none, so that no standby can take a part of the log."""
    with local_log(remote.datadir) as log:
        records = next_records(log, position.end.height)
    at_ms = time.time_ns() // 1_000_000
    attempt = remote.writer.attempt(position, records, at_ms)
    remote.store.put_objects([*attempt.items[:-1], *remote.writer.reset(position, at_ms).items])
    return attempt.position
