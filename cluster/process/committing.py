"""Commits records to the local database, then updates the rollback-detection file, the remote backup and the log."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from cluster.io.storage.store import Store
from cluster.protocol.records.log import Head, Record

if TYPE_CHECKING:
    from cluster.io.state_store.mirror import Mirror
    from cluster.io.storage.anchor import Anchor
    from cluster.signer.node.node import Node


def anchor_updater(anchor: Anchor | None, node: Node) -> Callable[[Head], None]:
    """Return a callback that saves the newest record's number and hash in the rollback-detection (anchor) file.

    The callback does nothing until the node has confirmed that its database is not a restored older copy.
    """

    def move(head: Head) -> None:
        duties = node.channel_duties
        if anchor is not None and (node.heads.settled or (duties is not None and duties.needs_anchor)):
            anchor.write(head, node.heads.lineage)

    return move


def _no_anchor(head: Head) -> None:
    """Do nothing, for a process without an anchor file (rollback detection)."""


class NoMirror:
    """A placeholder for the uploader of records (`Mirror`), used when no remote backup is configured."""

    copied = None

    def offer(self, records: Sequence[Record], height: int) -> None:
        """Ignore the records, as there is no remote copy to send them to."""

    def attend(self, chain: Store) -> None:
        """Do nothing, as there is no remote copy to check."""

    def fill(self, chain: Store) -> bool:
        """Return False, because without a remote backup no records are waiting to be uploaded."""
        return False

    def facts(self, height: int) -> dict[str, object] | None:
        """Return None, because without a remote backup there is no upload status for `assent status`."""
        return None


class CommitPipeline:
    """Commits records, then updates the anchor file (rollback detection), the remote copy and the process log.

    The anchor file is written before any message is sent. `tell` gets the new records, for the process log.
    """

    def __init__(
        self,
        store: Store,
        tell: Callable[[Sequence[Record]], None],
        mirror: Mirror | NoMirror | None = None,
        anchored: Callable[[Head], None] = _no_anchor,
    ) -> None:
        self._store = store
        self._mirror = mirror or NoMirror()
        self._anchored = anchored
        self._log = tell
        self._unlogged: list[Record] = []

    def append(self, records: Sequence[Record]) -> None:
        """Commit records, update the rollback-detection (anchor) file, and queue the records for remote backup."""
        height = self._store.height
        self._anchored(self._store.append(records))
        self._mirror.offer(records, height)
        self._unlogged += records

    def tell(self) -> None:
        """Log the newly committed records, and check the remote backup. Call this after messages are sent."""
        self._mirror.attend(self._store)
        if self._unlogged:
            records, self._unlogged = self._unlogged, []
            self._log(records)
