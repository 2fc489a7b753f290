"""Decides when a phone uploads its encrypted backup, so that this depends on no screen of the app."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from cluster.errors import ClusterError
from cluster.features.phone.device.host import Journal, PhoneHost

__all__ = ["Uploads"]

_URGENT_KINDS = frozenset(
    {
        *("policy", "policy-lists", "settings-kept"),
        *("roster-link", "member-statement", "share-certified", "wallet", "wallet-complete"),
    }
)
"""The records after which an older backup would restore looser rules, or shares that no longer count."""

_EVERY_MS = 60_000
"""How often the backup is compared with the uploaded one, for what is not urgent, such as address indexes."""

_RETRY_MS = 20_000


class Uploads:
    """Calls `upload` after a start, after each urgent record, and every minute."""

    def __init__(self, journal: Journal, world: PhoneHost, upload: Callable[[], Awaitable[object]]) -> None:
        self._journal = journal
        self._world = world
        self._upload = upload
        self._seen = len(journal.records)
        self._due_ms = 0
        self._is_uploading = False
        self.error: ClusterError | None = None
        """Why the last upload failed."""

    def hurry(self) -> None:
        """Make an upload due, and forget an error from before the connection came back."""
        self._due_ms = 0
        self.error = None

    async def run(self) -> None:
        """Upload the backup if that is due, unless an upload is running."""
        if self._is_uploading or not self._is_due():
            return
        self._due_ms = self._world.now().monotonic_ms + _EVERY_MS
        self._is_uploading = True
        try:
            await self._upload()
        except ClusterError as error:
            self._due_ms = min(self._due_ms, self._world.now().monotonic_ms + _RETRY_MS)
            self._show(error if self._due_ms else None)
        else:
            self._show(None)
        finally:
            self._is_uploading = False

    def _is_due(self) -> bool:
        added = self._journal.records[self._seen :]
        self._seen += len(added)
        is_urgent = any(record.kind in _URGENT_KINDS for record in added)
        return is_urgent or self._world.now().monotonic_ms >= self._due_ms

    def _show(self, error: ClusterError | None) -> None:
        is_news = str(error) != str(self.error)
        self.error = error
        if is_news:
            self._world.tell("step", {})
