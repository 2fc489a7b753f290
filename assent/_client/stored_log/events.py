"""What a client reports while it copies its log to or from the store."""

from __future__ import annotations

from assent.events import Event

__all__ = ["LogSetAside", "RecordsCopied"]


class RecordsCopied(Event, frozen=True):
    """A long log is being uploaded or downloaded."""

    done: int
    total: int

    def describe(self) -> str:
        """Return how many records have been copied."""
        return f"  copying the client's records: {self.done:,} of {self.total:,}"


class LogSetAside(Event, frozen=True):
    """The store's log has replaced the local one, which is now at `path`."""

    path: str

    def describe(self) -> str:
        """Return where the old log is."""
        return f"took the state store's log; this directory's earlier log is kept as {self.path}"
