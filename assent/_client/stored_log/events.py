"""What a client reports while it copies its log to or from the store."""

from __future__ import annotations

from assent.events import Event, Level

__all__ = ["ActsUnsettled", "LogCut", "LogSetAside", "WebhooksUnsettled", "RecordsCopied"]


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


class ActsUnsettled(Event, frozen=True):
    """This directory has done things that the store's log lacks."""

    level = Level.WARNING
    lines: tuple[str, ...]

    def describe(self) -> str:
        """Return the list."""
        return "\n".join(self.lines)


class WebhooksUnsettled(Event, frozen=True):
    """The log's webhooks are not in use, because service.yaml cannot be read."""

    level = Level.WARNING
    trouble: str

    def describe(self) -> str:
        """Return what is wrong with the file."""
        return f"no webhook is delivered until this is corrected: {self.trouble}"


class LogCut(Event, frozen=True):
    """After a theft, the log has gone back to its first `records` records. The longer one is now at `path`."""

    records: int
    path: str

    def describe(self) -> str:
        """Return what was kept, and where the rest is."""
        return f"kept the first {self.records:,} records; the later ones may be forged, and are only in {self.path}"
