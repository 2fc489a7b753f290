"""Brings a copy of a client up to date before it takes a new key, as far as the store answers at once."""

from __future__ import annotations

import threading
from contextlib import closing, suppress
from queue import Empty, SimpleQueue

from assent._client.stored_log.remote import Remote, has_head, local_log
from assent._client.stored_log.role import Role, read_role
from assent._client.takeover.taking import take_over
from assent.events import Progress
from cluster.errors import ClusterError, Waiting
from cluster.io.state_store.findings import StoreFault
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import Keys
from cluster.protocol.records.log import Head

__all__ = ["take_newest_log"]

LOOK_S = 3.0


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
