"""Paces a request that is sent again and again over one connection, so that its copies do not fill a slow link."""

from __future__ import annotations

FIRST_PATIENCE_S = 0.5
LONGEST_PATIENCE_S = 16.0


class Polling:
    """Allows one unanswered request, and doubles the wait for a reply whenever none came in time.

    Only a new connection shortens the wait again, because a reply that seems quick may belong to an earlier copy.
    """

    def __init__(self, pause_s: float = 0.0) -> None:
        """`pause_s` is the least time from a request that was answered to the next one."""
        self._pause_s = pause_s
        self._patience_s = FIRST_PATIENCE_S
        self._connection: int | None = None
        self._sent_s = 0.0
        self._is_answered = False

    def take_turn(self, connection: int, now_s: float) -> bool:
        """Return True if the request must be sent now. `connection` is a number that changes at a reconnection."""
        if connection != self._connection:
            self._connection = connection
            self._patience_s = FIRST_PATIENCE_S
        elif now_s - self._sent_s < (self._pause_s if self._is_answered else self._patience_s):
            return False
        elif not self._is_answered:
            self._patience_s = min(2 * self._patience_s, LONGEST_PATIENCE_S)
        self._sent_s = now_s
        self._is_answered = False
        return True

    def note_reply(self) -> None:
        """Note that a reply has arrived."""
        self._is_answered = True
