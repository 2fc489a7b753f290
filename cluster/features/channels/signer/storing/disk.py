"""The free space beneath a member's records. A member whose disk is full could store no exit and no claim."""

from __future__ import annotations

from typing import NamedTuple

from cluster.features.channels.protocol.members.orders import NOT_READY
from lightning.values import Refusal

RESERVE_MIB = 1_024


class Disk(NamedTuple):
    """What the node's process has last measured. Without a measurement there is space."""

    free_mib: int = 2 * RESERVE_MIB
    reserve_mib: int = RESERVE_MIB

    @property
    def wanted_mib(self) -> int:
        """The free space below which the member warns."""
        return 2 * self.reserve_mib

    @property
    def is_low(self) -> bool:
        """True if the host should start no payment that needs this member."""
        return self.free_mib < self.wanted_mib

    @property
    def is_full(self) -> bool:
        """True if what is left is kept for exits, openings and claims."""
        return self.free_mib < self.reserve_mib

    @property
    def is_exhausted(self) -> bool:
        """True if what a host can cause with every state must stay in memory, to leave space for exits and claims."""
        return 2 * self.free_mib < self.reserve_mib

    @property
    def trouble(self) -> str:
        """Why the member acknowledges nothing, or ""."""
        return f"its disk is nearly full: less than {self.reserve_mib:,} MiB are free" if self.is_full else ""

    def check_room(self) -> None:
        """Raise Refusal if the member takes on nothing new."""
        if self.is_full:
            raise Refusal(NOT_READY, self.trouble)
