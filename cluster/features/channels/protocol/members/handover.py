"""The orders and replies by which a channel wallet's log passes to other members."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from lightning.group import Group
from lightning.log.certificates import statement
from lightning.log.steps import Retirement
from lightning.values import MAX_MEMBERS, U32, U63, Bytes32, Bytes64, Member, Value

PAGE_COMMITMENTS = 512
"""The most commitments of the peer that one page covers."""

PastHtlcs = tuple[tuple[bool, Bytes32, U32], ...]


class AskHandover(Value, frozen=True, tag="ask-handover"):
    """Asks whether the member would acknowledge `members` for this share epoch. Answered by `Done`.

    The host asks first, because it cannot replace an entry that members refuse.
    """

    epoch: Bytes32


class AskRetirements(Value, frozen=True, tag="ask-retirements"):
    """Answered by `Retirements`, once the member has the certificate of `members`."""


class Retirements(Value, frozen=True, tag="retirements"):
    """A member's own retirement, and those that it has got from other old members."""

    retirements: Annotated[tuple[Retirement, ...], Meta(max_length=MAX_MEMBERS)]


class AskPastHtlcs(Value, frozen=True, tag="ask-past-htlcs"):
    """Asks a member for the HTLC outputs of the peer's commitments from `start` on. Answered by `PastPage`."""

    channel: Bytes32
    start: U63


class PastPage(Value, frozen=True, tag="past-page"):
    """All that an old member knows of the HTLC outputs in the commitments from `start` to before `end`, by number."""

    channel: Bytes32
    start: U63
    end: U63
    outputs: Annotated[tuple[tuple[U63, PastHtlcs], ...], Meta(max_length=PAGE_COMMITMENTS)]
    member: Member
    signature: Bytes64 = bytes(64)

    def message(self, old: Group, epoch: bytes) -> bytes:
        """Return what the member of `old` signs for the members of `epoch`."""
        return statement(
            "past-htlcs", old, epoch, self.channel, self.start, self.end, self.outputs, self.member
        )


class ShowPastHtlcs(Value, frozen=True, tag="show-past-htlcs"):
    """An old member's next page, for a new member to store, or a fellow's for a restored one. Answered by `Done`."""

    page: PastPage


HandoverOrder = AskHandover | AskRetirements | AskPastHtlcs | ShowPastHtlcs
