"""The part of a node's status that describes its channels. The rules of `replies` apply."""

from __future__ import annotations

from msgspec import Struct


class MemberChannel(Struct, frozen=True):
    """A channel in a member's certified state. `ours_sats` is our balance in our newest commitment, before fees.

    `exit` is `approved` or `opened` once this node takes part in a forced close, and otherwise "".
    `waiting_sats` is what a confirmed commitment still holds for us, by this node's own view of the chain.
    """

    id: str
    peer: str
    sats: int
    ours_sats: int
    stage: str
    exit: str
    is_close_signed: bool
    must_close: bool
    waiting_sats: int


class MemberOfChannels(Struct, frozen=True):
    """A node as a member of a channel wallet. `trouble` says why it acknowledges nothing, and `code` names that."""

    wallet: str
    height: int  # of the newest certified entry of the channel log
    code: str
    trouble: str
    channels: tuple[MemberChannel, ...]
    warnings: tuple[str, ...]  # what keeps the node from watching or closing a channel
