"""Tracks what each coordinator's `Hello` said about the messages that it can read."""

from __future__ import annotations

from cluster.messages.hello import is_revised, serves_approvers
from cluster.messages.kinds import Header, Kind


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

    def revision(self, coordinator: bytes) -> bytes | None:
        """Return the revision with which a coordinator greeted, or None until it has."""
        header = self._headers.get(coordinator)
        return None if header is None else header.session_id

    def is_revised(self, coordinator: bytes) -> bool | None:
        """Return whether a coordinator reads `CloseRequest` and `ActivityQuery`, or None until it has greeted."""
        header = self._headers.get(coordinator)
        return None if header is None else is_revised(header.session_id)

    def serves_approvers(self, coordinator: bytes) -> bool | None:
        """Return whether a coordinator relays an approver's wallet requests, or None until it has greeted."""
        header = self._headers.get(coordinator)
        return None if header is None else serves_approvers(header.session_id)
