"""The part of a node's status that describes its channels. The rules of `replies` apply."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.messages.types import Concern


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


class ChannelDeadline(Struct, frozen=True):
    """The blocks until the members `exit`, or within which a `claim` or `justice` must confirm."""

    channel: str
    kind: str
    blocks: int


class LateDuty(Struct, frozen=True):
    """A transaction that `blocks` blocks could have had. `duty` is `exit`, or the kind of a claim."""

    channel: str
    duty: str
    blocks: int
    is_signed: bool


class MemberHeard(Struct, frozen=True):
    """A member as this machine hears it. `is_awake` is None if it has no way to know.

    `link` is the state of the direct connection, and `behind` counts the entries that it had missed when last heard.
    """

    name: str
    is_awake: bool | None
    link: str = ""
    behind: int = 0
    trouble: str = ""
    is_returning: bool = False


class ChannelBook(Struct, frozen=True):
    """What is left of an open channel's book."""

    channel: str
    locks_left: int
    warning: str


class ChannelFigures(Struct, frozen=True):
    """What a channel can do now. Only its host knows this, and tells clients."""

    channel: str
    condition: str
    sendable_msat: int
    receivable_msat: int
    stuck_s: int


class ChannelFinding(Struct, frozen=True):
    """What an owner must know, and what to do. `severity` is `critical`, `warning` or `info`."""

    code: str
    severity: str
    text: str
    do: str


class ChannelHealth(Struct, frozen=True):
    """The figures of a wallet with money in `channels` channels, and their findings. What is unknown is None.

    Attributes:
        spare_for_updates, spare_for_exits: how many more members may fail. Below 0, too many have.
        is_estimate: the missing sats are by the `exit_rate` that the host names, since a client knows no policy.
        needs_host: why the members cannot do without a coordinator, or "".
        recent: what stops a channel now, but has not lasted long enough for an alert.
    """

    wallet: str
    threshold: int
    must_stay_on: int
    channels: int
    members: tuple[MemberHeard, ...] = ()
    spare_for_updates: int | None = None
    spare_for_exits: int | None = None
    deadlines: tuple[ChannelDeadline, ...] = ()
    late: tuple[LateDuty, ...] = ()
    exit_coins_missing_sats: int | None = None
    is_estimate: bool = False
    books: tuple[ChannelBook, ...] = ()
    has_host: bool | None = None
    needs_host: str | None = None
    cannot_listen: str = ""
    has_view: bool | None = None
    by_oracles: bool = False
    view_concerns: tuple[Concern, ...] = ()
    is_handing_over: bool = False
    warnings: tuple[Concern, ...] = ()
    findings: tuple[ChannelFinding, ...] = ()
    abilities: tuple[ChannelFigures, ...] = ()
    recent: tuple[ChannelFinding, ...] = ()
    forwards_msat: tuple[int, ...] = ()  # of each open forward
    refused_forwards: tuple[tuple[str, int], ...] = ()  # by tag


class LoopDebts(Struct, frozen=True):
    """What loop outs owe a member, and what is left of its limits. If it `is_incomplete`, more may be owed."""

    owed_sats: int
    is_incomplete: bool
    open_left_sats: int
    fees_left_sats: int


class MemberOfChannels(Struct, frozen=True):
    """A node as a member of a channel wallet. `trouble` says why it acknowledges nothing, and `code` names that."""

    wallet: str
    height: int  # of the newest certified entry of the channel log
    code: str
    trouble: str
    channels: tuple[MemberChannel, ...]
    warnings: tuple[str, ...]  # what keeps the node from watching or closing a channel
    health: ChannelHealth | None = None
    loop_outs: LoopDebts | None = None
    approved_sats: int = 0  # the most that approved payments can still send, also in a freeze


class HostApproved(Struct, frozen=True):
    """This node's approval of a new host, which takes over once `threshold` members have approved it."""

    wallet: str
    host: str
    threshold: int
