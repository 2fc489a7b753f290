"""The bell, which the Android app polls to learn whether something waits for its owner.

The app is locked while it polls, so it has no key and shows a ticket instead. A ticket reveals one bit and grants
nothing else. It derives from the coordinator's seed and the phone's identity key, so a restored coordinator knows it.
"""

from __future__ import annotations

import hmac
import re
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from threading import Lock

from cluster.coordinator.awaited import is_news
from cluster.errors import StateError
from cluster.features.phone.gateway.push_notifier import GRACE_S
from cluster.features.phone.gateway.server import Answer
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.messages.types import TICKET_BYTES

__all__ = ["BELL_PATH", "Bell"]

BELL_PATH = "/bell"

_POLL = re.compile(rf"{BELL_PATH}/([0-9a-f]{{{2 * TICKET_BYTES}}})")


class Bell:
    """Holds one bit for each member. The coordinator's thread sets the bits, and the gateway's thread reads them.

    A bit is set while a reply of that member is awaited. News that needs no reply is listed for less time than lies
    between two polls, so it keeps the bit set until the phone connects, which it does when its owner unlocks it.
    """

    def __init__(
        self, key: bytes, members: Iterable[bytes], file: Path, clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Derive the members' tickets from `key`. `file` keeps across restarts who has news."""
        self._tickets = {member: hmac.digest(key, member, "sha256")[:TICKET_BYTES] for member in members}
        self._file, self._clock = file, clock
        self._since: dict[tuple[bytes, bytes], float] | None = None
        self._awaited: frozenset[bytes] = frozenset()
        self._news_lock = Lock()
        self._with_news = self._stored_news()

    def attend(self, awaited: Mapping[bytes, frozenset[bytes]]) -> None:
        """Update the bits. `awaited` maps each request, and each piece of news, to the members that it waits for."""
        now = self._clock()
        pairs = [(subject, member) for subject, members in awaited.items() for member in members]
        # What is open at the first look was there before the restart, and has had its grace.
        earlier = dict.fromkeys(pairs, now - 2 * GRACE_S) if self._since is None else self._since
        self._since = {pair: earlier.get(pair, now) for pair in pairs}
        self._awaited = frozenset(
            member for (_, member), since in self._since.items() if now - since >= GRACE_S
        )
        with self._news_lock:
            self._set_news(self._with_news | {member for subject, member in pairs if is_news(subject)})

    def connected(self, member: bytes) -> None:
        """Forget a member's news, because its phone has connected and now learns it."""
        with self._news_lock:
            self._set_news(self._with_news - {member})

    def ticket(self, member: bytes) -> bytes:
        """Return the ticket of a member, who must have authenticated."""
        return self._tickets[member]

    def get(self, path: str, headers: Mapping[str, str]) -> Answer | None:
        """Answer a poll with 200 if something waits, and else with 204. Return None unless it has a member's ticket."""
        if (poll := _POLL.fullmatch(path)) is None:
            return None
        shown = bytes.fromhex(poll[1])
        holders = {member for member, ticket in self._tickets.items() if hmac.compare_digest(ticket, shown)}
        if not holders:
            return None
        is_waiting = holders & (self._awaited | self._with_news)
        return Answer(b"", {}, HTTPStatus.OK if is_waiting else HTTPStatus.NO_CONTENT)

    def _stored_news(self) -> frozenset[bytes]:
        try:
            lines = read_private(self._file).split()
        except StateError:
            return frozenset()
        return frozenset(member for member in self._tickets if member.hex().encode() in lines)

    def _set_news(self, members: frozenset[bytes]) -> None:
        if members == self._with_news:
            return
        self._with_news = members
        with suppress(StateError):  # a full disk must not stop the bell
            write_private(self._file, "".join(f"{member.hex()}\n" for member in sorted(members)).encode())
