"""Reads what a copy of a client lacks before it takes a new key, as far as the store answers at once."""

from __future__ import annotations

import threading
from contextlib import closing, suppress
from queue import Empty, SimpleQueue

from assent._client.stored_log.remote import Remote, has_head, local_log
from assent._client.stored_log.role import Role, read_role
from assent._client.takeover.taking import take_over
from assent.events import Progress
from cluster.errors import ClusterError, Waiting
from cluster.io.state_store.batches import Position
from cluster.io.state_store.findings import StoreFault
from cluster.io.state_store.reading import batches_between
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import Keys
from cluster.protocol.records.log import Head, Record

__all__ = ["read_unseen", "take_newest_log"]

LOOK_S = 3.0

_READ_S = 60.0
_MAX_UNSEEN_BYTES = 1 << 28
_RECORD_OVERHEAD_BYTES = 256
"""A thief decides how long the stored log is, and the node beside the client waits while it is read."""


def take_newest_log(datadir: DataDir, keys: Keys, progress: Progress) -> None:
    """Take over if another copy writes. Without an answer, a writer goes on and a standby raises Waiting."""
    end = _end_of_store(datadir, keys)
    if read_role(datadir).role is Role.WRITER:
        with local_log(datadir) as log:
            if end is None or has_head(log, end):
                return
    if end is None:
        raise Waiting(
            "this copy is a standby, and cannot read the newest records from the state store; repair that, "
            "or give them up with `assent store leave`",
            code="store-pending",
        )
    with closing(Remote.open(datadir, keys)) as remote:
        take_over(remote, progress)


def read_unseen(datadir: DataDir, keys: Keys) -> tuple[list[Record], bool]:
    """Return the store's records after those that this copy has seen there, and whether they are all."""
    records: list[Record] = []
    whole, abandoned = threading.Event(), threading.Event()

    def fetch() -> None:
        with suppress(ClusterError, StoreFault, OSError), closing(Remote.open(datadir, keys)) as remote:
            position, has_seen = remote.look(seen := remote.marks.read().head)
            batches = batches_between(remote.store, remote.writer.sealer, Position().last, position.last)
            size = 0
            for batch in batches if position.end != seen else ():
                unseen = batch.records[max(0, seen.height - batch.first) :]
                size += sum(_RECORD_OVERHEAD_BYTES + len(it.body) + len(it.side or b"") for it in unseen)
                if size > _MAX_UNSEEN_BYTES or abandoned.is_set():
                    return
                records.extend(unseen)
            if has_seen:
                whole.set()

    if _end_of_store(datadir, keys) is not None:
        reader = threading.Thread(target=fetch, name="state store", daemon=True)
        reader.start()
        reader.join(_READ_S)
        abandoned.set()
    is_whole = whole.is_set()
    return records.copy(), is_whole


def _end_of_store(datadir: DataDir, keys: Keys) -> Head | None:
    answers = SimpleQueue[Head | None]()

    def look() -> None:
        with suppress(ClusterError, StoreFault, OSError), closing(Remote.open(datadir, keys)) as remote:
            answers.put(remote.look(Head())[0].end)
        answers.put(None)

    threading.Thread(target=look, name="state store", daemon=True).start()
    try:
        return answers.get(timeout=LOOK_S)
    except Empty:
        return None
