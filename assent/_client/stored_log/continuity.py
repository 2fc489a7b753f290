"""Notices that a backup has replaced the log under a running process."""

from __future__ import annotations

from pathlib import Path

from assent._client.stored_log.remote import has_head
from cluster.io.storage.store import HEAD_LISTENERS, Store
from cluster.protocol.records.log import Head

__all__ = ["Continuity"]


class Continuity:
    """Checks that the log only grows, whenever any thread opens it or commits.

    The gates name records by their numbers, and after a restore other records get the same numbers.
    """

    def __init__(self, database: Path) -> None:
        self.head = Head()
        self.is_broken = False
        HEAD_LISTENERS[database] = self

    def __call__(self, log: Store) -> None:
        """Note the head of an open log."""
        if log.head != self.head and not has_head(log, self.head):
            self.is_broken = True
        self.head = log.head
