"""Reads a signed freeze that somebody other than its issuer passes on. Its end follows from its own signed fields."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from cluster.protocol.messages.changes.freezes import FREEZE_LIFE_MS, FreezeRequest
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Header, Kind, SignedMessage
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.roster.roster import Roster


@dataclass(frozen=True, slots=True)
class PassedFreeze:
    """A freeze with a valid signature of a node or an approver."""

    signed: SignedMessage
    header: Header
    body: FreezeRequest

    def left_ms(self, wall_ms: int, most_ms: int | None = None) -> int:
        """Return the time until the signed expiry plus the wanted length, which `most_ms` caps.

        It is never more than that length, and is 0 if the freeze was signed for a later time.
        """
        length_ms = self.body.wanted_ms if most_ms is None else min(self.body.wanted_ms, most_ms)
        if self.header.expires_at_ms > wall_ms + FREEZE_LIFE_MS + CLOCK_SKEW_MS:
            return 0
        return max(0, min(length_ms, self.header.expires_at_ms + length_ms - wall_ms))


def verified_freezes(freezes: Iterable[SignedMessage], roster: Roster) -> list[PassedFreeze]:
    """Return those that a node or an approver in the roster has signed. A relayer may know other members."""
    verified = []
    for signed in freezes:
        with suppress(BadMessage):
            opened = open_inner(signed, Kind.FREEZE)
            header, body = opened.header, opened.body
            assert isinstance(body, FreezeRequest)
            may_freeze = roster.role_of(header.sender) in {"node", "person"}
            if may_freeze and header.cluster_id == roster.cluster_id:
                verified.append(PassedFreeze(signed, header, body))
    return verified
