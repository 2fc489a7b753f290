"""The work that follows each commit in a running process: the anchor, the state store mirror and a log line."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from cluster.records.log import Head, Record
from cluster.storage.anchor import Anchor
from cluster.storage.store import Store

if TYPE_CHECKING:
    from cluster.node.node import Node
    from cluster.state_store.mirror import Mirror


def anchor_updater(anchor: Anchor | None, node: Node) -> Callable[[Head], None]:
    """Return a callback that updates the anchor after a commit, except while a rollback has not been ruled out."""

    def move(head: Head) -> None:
        if anchor is not None and node.heads.settled:
            anchor.write(head, node.heads.lineage)

    return move


def _no_anchor(head: Head) -> None:
    """Do nothing, for a process without an anchor."""


class NoMirror:
    """The stand-in for `Mirror` on a node without a state store."""

    def offer(self, records: Sequence[Record], height: int) -> None:
        """Do nothing."""

    def attend(self, chain: Store) -> None:
        """Do nothing."""

    def fill(self, chain: Store) -> bool:
        """Return False, as there is no backlog."""
        return False

    def facts(self, height: int) -> dict[str, object] | None:
        """Return None, as there is no status to report."""
        return None


class CommitPipeline:
    """Wraps the store so that each commit is anchored, mirrored and logged.

    The anchor is written before any message is sent. The log line has only the kinds of the records, never
    their contents.
    """

    def __init__(
        self,
        store: Store,
        tell: Callable[[Sequence[str]], None],
        mirror: Mirror | NoMirror | None = None,
        anchored: Callable[[Head], None] = _no_anchor,
    ) -> None:
        self._store = store
        self._mirror = mirror or NoMirror()
        self._anchored = anchored
        self._log = tell
        self._unlogged: list[str] = []

    def append(self, records: Sequence[Record]) -> None:
        """Commit and anchor the records and queue them for the mirror. Logging is deferred to `tell`."""
        height = self._store.height
        self._anchored(self._store.append(records))
        self._mirror.offer(records, height)
        self._unlogged += [record.kind for record in records]

    def tell(self) -> None:
        """Service the mirror and log the committed kinds. This runs after sending, so that peers are not delayed."""
        self._mirror.attend(self._store)
        if self._unlogged:
            kinds, self._unlogged = self._unlogged, []
            self._log(kinds)
