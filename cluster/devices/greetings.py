"""Tracks which coordinators have greeted a device since they started."""

from __future__ import annotations

from cluster.protocol.messages.hello import is_too_old
from cluster.protocol.messages.kinds import Header, Kind


class Greetings:
    """The header of each coordinator's latest `Hello`, forgotten when that coordinator restarts."""

    def __init__(self) -> None:
        self._headers: dict[bytes, Header] = {}
        self.awaited: set[bytes] = set()
        """The coordinators that have been heard, but have not greeted since they started."""

    def heard(self, header: Header) -> bool:
        """Note the header of a coordinator's verified message. Return True if it restarted and has not greeted."""
        if header.kind is Kind.HELLO:
            self._headers[header.sender] = header
            self.awaited.discard(header.sender)
        elif header.sender not in self._headers:
            self.awaited.add(header.sender)
        elif self._headers[header.sender].boot_id != header.boot_id:
            del self._headers[header.sender]
            self.awaited.add(header.sender)
            return True
        return False

    def is_too_old(self, coordinator: bytes) -> bool:
        """Return True if a coordinator has greeted as a release that is refused."""
        return coordinator in self._headers and is_too_old(self._headers[coordinator].session_id)

    def is_below(self, coordinator: bytes, revision: int) -> bool:
        """Return True if a coordinator has greeted with a lower revision."""
        hello = self._headers.get(coordinator)
        return hello is not None and int.from_bytes(hello.session_id, "big") < revision

    def boot_ids(self) -> dict[bytes, bytes]:
        """Return the boot id of each coordinator that has greeted, and is not too old."""
        return {key: hello.boot_id for key, hello in self._headers.items() if self.has_greeted(key)}

    def has_greeted(self, coordinator: bytes) -> bool:
        """Return True if a coordinator has greeted since it started, and is not too old."""
        return coordinator in self._headers and not self.is_too_old(coordinator)
