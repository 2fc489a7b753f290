"""Who may use the dashboard: one-time links, and the sessions that they are exchanged for."""

from __future__ import annotations

import hashlib
import secrets
import threading
import time
from collections.abc import Callable

__all__ = ["LINK_LIFE_S", "Access"]

LINK_LIFE_S = 600

SESSION_IDLE_S = 12 * 3600
"""How long a session lasts without a request. An open page makes one every few seconds."""

_MOST_SESSIONS = 16


class Access:
    """The newest link's token and the open sessions. Only hashes are kept, so a look-up's timing tells nothing."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        self._clock, self._lock = clock, threading.Lock()
        self._links: dict[bytes, float] = {}
        self._sessions: dict[bytes, float] = {}

    def new_token(self) -> str:
        """Return the token for a new link. Any earlier link stops working, and open sessions go on."""
        token = secrets.token_urlsafe(24)
        with self._lock:
            self._links = {_digest(token): self._clock() + LINK_LIFE_S}
        return token

    def exchange(self, token: str) -> str | None:
        """Use up a token and return a session's secret, or None if the token is unknown, used or too old."""
        with self._lock:
            if self._links.pop(_digest(token), 0) < self._clock():
                return None
            session = secrets.token_urlsafe(32)
            self._sessions[_digest(session)] = self._clock() + SESSION_IDLE_S
            if len(self._sessions) > _MOST_SESSIONS:
                del self._sessions[min(self._sessions, key=self._sessions.__getitem__)]
            return session

    def admits(self, session: str) -> bool:
        """Return True if this is an open session's secret, and keep that session open."""
        with self._lock:
            if self._sessions.get(_digest(session), 0) < self._clock():
                return False
            self._sessions[_digest(session)] = self._clock() + SESSION_IDLE_S
            return True


def _digest(secret: str) -> bytes:
    return hashlib.sha256(secret.encode(errors="replace")).digest()
