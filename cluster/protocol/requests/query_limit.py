"""The hourly rate limit on a client's dry runs and swap queries. It follows the client's limit on failed requests."""

from __future__ import annotations

from cluster.protocol.requests.request_store import FAILED_WINDOW_MS, HasQuota


class QueryLimit:
    """A rate limiter for each client's dry runs or swap queries over the last hour. Nothing is stored on disk."""

    def __init__(self, request_store: HasQuota, factor: int = 1) -> None:
        self._factor = factor
        self._request_store = request_store
        self._at_ms: dict[bytes, list[int]] = {}

    def try_acquire(self, client: bytes, now_ms: int) -> bool:
        """Count an attempt and return True, or return False if the client has reached its hourly limit."""
        most = self._factor * self._request_store.quota.failed
        tried = [at_ms for at_ms in self._at_ms.get(client, []) if at_ms > now_ms - FAILED_WINDOW_MS]
        self._at_ms[client] = [*tried, now_ms][:most]
        return len(tried) < most
