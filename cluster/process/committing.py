"""What a commit of a running machine brings with it: its anchor, its state store, and a line in the log."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from cluster.records.log import Head, Record
from cluster.state_store.mirror import Mirror, NoMirror
from cluster.storage.anchor import Anchor
from cluster.storage.store import Store

if TYPE_CHECKING:
    from cluster.node.node import Node


def anchoring(anchor: Anchor | None, node: Node) -> Callable[[Head], None]:
    """Moves the anchor after a commit: never while it is in question whether this chain is the newest."""

    def move(head: Head) -> None:
        if anchor is not None and node.heads.settled:
            anchor.write(head, node.heads.lineage)

    return move


def _nowhere(head: Head) -> None:
    """What follows a commit where there is no anchor."""


class Committing:
    """The store, with a line to the log for each step: the kinds of its records, and never what is in them.

    What was committed is anchored before a letter leaves, and goes on its way to the state store, where there are any.
    """

    def __init__(
        self,
        store: Store,
        tell: Callable[[Sequence[str]], None],
        mirror: Mirror | NoMirror | None = None,
        anchored: Callable[[Head], None] = _nowhere,
    ) -> None:
        self._store = store
        self._mirror = mirror or NoMirror()
        self._anchored = anchored
        self._tell = tell
        self._untold: list[str] = []

    def append(self, records: Sequence[Record]) -> None:
        """Commit; the log is told later."""
        height = self._store.height
        self._anchored(self._store.append(records))
        self._mirror.offer(records, height)
        self._untold += [record.kind for record in records]

    def tell(self) -> None:
        """Tell of what was committed: once the letters have left, as others wait for those."""
        self._mirror.attend(self._store)
        if self._untold:
            told, self._untold = self._untold, []
            self._tell(told)
