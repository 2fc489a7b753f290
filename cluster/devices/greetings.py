"""Tracks which coordinators have greeted a device since they started."""

from __future__ import annotations

from cluster.protocol.machine.release_gate import ReleaseGate
from cluster.protocol.messages.hello import GREET_BACK
from cluster.protocol.messages.kinds import Header, Kind


class Greetings:
    """The boot id of each coordinator's latest `Hello`, forgotten when that coordinator restarts."""

    def __init__(self, gate: ReleaseGate) -> None:
        self._gate = gate
        self._boot_ids: dict[bytes, bytes] = {}

    def heard(self, header: Header) -> bool:
        """Note the header of a coordinator's verified message. Return True if it lacks this device's greeting."""
        if header.kind is Kind.HELLO:
            self._boot_ids[header.sender] = header.boot_id
            return header.request_id == GREET_BACK
        if self._boot_ids.get(header.sender, header.boot_id) == header.boot_id:
            return False
        del self._boot_ids[header.sender]
        return True

    def is_refused(self, coordinator: bytes) -> bool:
        """Return True if a coordinator has greeted with another release."""
        return coordinator in self._gate.refused

    def boot_ids(self) -> dict[bytes, bytes]:
        """Return the boot id of each coordinator that has greeted with this release."""
        return {key: boot_id for key, boot_id in self._boot_ids.items() if not self.is_refused(key)}

    def has_greeted(self, coordinator: bytes) -> bool:
        """Return True if a coordinator has greeted with this release since it started."""
        return coordinator in self._boot_ids and not self.is_refused(coordinator)
