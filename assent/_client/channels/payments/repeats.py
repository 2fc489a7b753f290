"""Chooses the open requests that go to the host next. It sends news unasked, so a repeat only makes up for a loss."""

from __future__ import annotations

from collections.abc import Collection, Container, Sequence

from assent._client.payment_state.channel_index import Requested
from cluster.protocol.machine.pacing import Backoff

__all__ = ["FIRST_PAUSE_MS", "LONGEST_PAUSE_MS", "Repeats", "key_of"]

FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 4_000, 32_000
"""The pause before a request is repeated. The host forgets one that it has not stored after two minutes."""

MOST_UNANSWERED = 256
"""No request is sent while so many await an answer, unless it is newly withdrawn."""

MOST_REPEATED, ROUND_MS = 32, 1_000
"""The most repeats in this time. They take under half of a link of 50 kB/s."""

Key = tuple[bytes, bool]


def key_of(row: Requested) -> Key:
    """Return what the host must learn of a request: its id, and whether it is withdrawn."""
    return row.request_id, row.is_stopped


class Repeats:
    """Each request has a pause that doubles up to `longest_ms`."""

    def __init__(self, longest_ms: int) -> None:
        self._longest_ms = longest_ms
        self._backoffs: dict[Key, Backoff] = {}
        self._round_at_ms = 0

    def end_pauses(self) -> None:
        """Go back to the first pause, after a reconnection."""
        for backoff in self._backoffs.values():
            backoff.reset()

    def take(
        self, requested: Sequence[Requested], unanswered: Collection[Key], held: Container[bytes], now_ms: int
    ) -> list[Requested]:
        """Return the requests to send now. The `held` ones are repeated last, since the host has stored them."""
        rows = {key_of(row): row for row in requested}
        backoffs = self._backoffs = {key: backoff for key, backoff in self._backoffs.items() if key in rows}
        new = [key for key in rows if key not in backoffs]
        due = []
        if now_ms >= self._round_at_ms:
            due = [key for key in backoffs if backoffs[key].is_due(now_ms) and key not in unanswered]
            due.sort(key=lambda key: (rows[key].request_id in held, backoffs[key].due_ms))
        if due:
            self._round_at_ms = now_ms + ROUND_MS
        withdrawn = [key for key in new if rows[key].is_stopped]
        others = [key for key in new if not rows[key].is_stopped] + due[:MOST_REPEATED]
        chosen = withdrawn + others[: max(0, MOST_UNANSWERED - len(unanswered))]
        for key in chosen:
            backoffs.setdefault(key, Backoff(FIRST_PAUSE_MS, self._longest_ms)).sent(now_ms)
        return [rows[key] for key in chosen]
