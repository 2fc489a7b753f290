"""The progress events of the channel workflows."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from cluster.features.channels.protocol.clients.requests import AGAINST_FORCE, FORCE_RISK
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id
from policy.profile.wording import sats

__all__ = [
    "BookProgressed",
    "CancellingPlanned",
    "ChannelCancelled",
    "ChannelEmptied",
    "ChannelProgressed",
    "ChannelVerified",
    "ClosingPlanned",
    "ClosingUncertified",
    "CoordinatorUnchecked",
    "OpeningPlanned",
    "OpeningResumed",
    "abandon_command",
    "blocks_words",
]

_BLOCKS_PER_DAY, _BLOCKS_PER_HOUR = 144, 6

_DOING = {
    ChannelPhase.NEGOTIATING: "asking the members and the peer",
    ChannelPhase.NEEDS_FUNDING: "the peer has accepted",
    ChannelPhase.PENDING: "waiting until the funding transaction has 6 confirmations",
    ChannelPhase.OPEN: "open",
    ChannelPhase.CLOSING: "closing",
    ChannelPhase.FORCE_CLOSING: "closing by force",
    ChannelPhase.CLOSED: "closed",
    ChannelPhase.FAILED: "never funded",
}


def blocks_words(blocks: int) -> str:
    """Return a number of blocks with the time that they take."""
    is_days = blocks >= 2 * _BLOCKS_PER_DAY
    count = round(blocks / (_BLOCKS_PER_DAY if is_days else _BLOCKS_PER_HOUR))
    time = f"about {count} {'days' if is_days else 'hours'}" if count > 1 else "about an hour or less"
    return f"{blocks:,} blocks ({time})"


def abandon_command(channel: Channel) -> str:
    """Return the command with which an lnd peer forgets a channel that was signed and never funded."""
    return f"`lncli abandonchannel --i_know_what_i_am_doing {channel.funding_txid} {channel.funding_vout}`"


class CoordinatorUnchecked(Event, frozen=True):
    """A coordinator did not answer."""

    level: ClassVar[Level] = Level.WARNING
    name: str

    def describe(self) -> str:
        """Return a warning that it cannot stand in for the host."""
        return f"coordinator {self.name} did not answer; it can stand in for the host only while it runs"


class BookProgressed(Event, frozen=True):
    """More of a book has been dealt, verified or uploaded."""

    doing: str
    percent: int
    left_s: int = 0

    def describe(self) -> str:
        """Return the step and its progress."""
        left = f", about {self.left_s // 60:,} minutes left" if self.left_s >= 120 else ""
        return f"  {self.doing}: {self.percent}%{left}"


class OpeningPlanned(Event, frozen=True):
    """The summary of a channel that the user is about to fund. `left_sats` stays in the wallet."""

    peer: str
    address: str
    amount_sats: int
    fee_sats: int
    left_sats: int

    def describe(self) -> str:
        """Return the peer and the amounts."""
        return (
            f"open a channel of {sats(self.amount_sats)} with {self.peer} at {self.address}\n"
            f"  fee {sats(self.fee_sats)}; {sats(self.left_sats)} stays in the wallet, and pays for forced closes"
        )


class OpeningResumed(Event, frozen=True):
    """The command repeats an earlier one."""

    short_id: str
    was_broadcast: bool

    def describe(self) -> str:
        """Return which channel the command follows."""
        if self.was_broadcast:
            return (
                f"channel {self.short_id} with this peer and amount is already funded; --again opens a second"
            )
        return f"resuming the opening of channel {self.short_id}, with the fee that it was drafted with"


class ChannelProgressed(Event, frozen=True):
    """The host reports another phase of a channel, or another obstacle."""

    short_id: str
    phase: ChannelPhase
    trouble: str

    def describe(self) -> str:
        """Return what the channel is waiting for."""
        return f"  channel {self.short_id}: {_DOING[self.phase]}{f'; {self.trouble}' if self.trouble else ''}"


class ChannelVerified(Event, frozen=True):
    """This client has verified the certified channel and its exit."""

    level: ClassVar[Level] = Level.APPROVAL
    short_id: str
    delay_blocks: int

    def describe(self) -> str:
        """Return what was verified."""
        return (
            f"verified: the members can close channel {self.short_id} without the peer, and then have the coins "
            f"after {blocks_words(self.delay_blocks)}"
        )


class ChannelCancelled(Event, frozen=True):
    """A channel whose funding was stopped has been given up."""

    short_id: str

    def describe(self) -> str:
        """Return that no coins moved."""
        return f"channel {self.short_id} was never funded, and is cancelled; its coins are free"


class CancellingPlanned(Event, frozen=True):
    """The summary of giving up a channel that is not funded."""

    channel: Channel

    def describe(self) -> str:
        """Return that no coins move, and what the peer may do."""
        channel = self.channel
        text = f"cancel channel {short_id(channel)} with {channel.peer}, which is not funded; no coins move"
        if not (channel.we_fund and channel.has_exit):
            return text
        return (
            f"{text}\n  warning: by default, an lnd peer then accepts no other channel from you for 2,016 blocks, "
            f"unless its owner runs {abandon_command(channel)}"
        )


class ChannelEmptied(Event, frozen=True):
    """A channel's balance is about to be taken out. `left_sats` can be received after a close; None for a renewal."""

    level: ClassVar[Level] = Level.WARNING
    short_id: str
    to: str
    left_sats: int | None

    def describe(self) -> str:
        """Return what follows, and what a close does to receiving."""
        text = f"once channel {self.short_id} is closed, all but the reserve moves to wallet {self.to}"
        if self.left_sats is None:
            return text
        if not self.left_sats:
            return (
                f"{text}\n  nobody can then pay this wallet over Lightning, until a peer opens a new channel"
            )
        return f"{text}\n  the wallet can then receive only {sats(self.left_sats)}"


class ClosingPlanned(Event, frozen=True):
    """The summary of a close. `fee_sats` is None for a forced close, and 0 if only the peer can pay a fee."""

    channel: Channel
    fee_sats: int | None

    def describe(self) -> str:
        """Return what comes back to the wallet, and when, and whether forwarding stops."""
        stops = "\n  warning: channels.forward lists it, so payments by a route hint that names it will fail"
        return self._terms() + (stops if self.channel.is_forward_listed else "")

    def _terms(self) -> str:
        channel = self.channel
        what = f"channel {short_id(channel)} with {channel.peer}"
        ours = sats(channel.ours_sats or 0)
        if self.fee_sats == 0:
            return (
                f"close {what} by agreement\n  our {ours} cannot pay a fee, so the peer chooses and pays it"
            )
        if self.fee_sats is not None:
            when = "once the channel's open payments have ended" if channel.htlcs else "with the next blocks"
            return (
                f"close {what} by agreement\n  {ours} less a fee of {sats(self.fee_sats)} returns to the wallet "
                f"{when}, if the peer is online"
            )
        warning = f"WARNING: {channel.trouble}" if channel.trouble_code in AGAINST_FORCE else FORCE_RISK
        if not channel.ours_sats and not channel.htlcs:
            return f"close {what} BY FORCE, which cannot be undone\n  nothing in it is ours\n  {warning}"
        return (
            f"close {what} BY FORCE, which cannot be undone\n  {ours} less the fees of three transactions returns to "
            f"the wallet {blocks_words(channel.exit_delay_blocks or 0)} after the close confirms; keep the members "
            f"on until then\n  {warning}"
        )


class ClosingUncertified(Event, frozen=True):
    """A forced close was requested, and the members have certified no end yet. `others` also took the request."""

    level: ClassVar[Level] = Level.WARNING
    short_id: str
    others: tuple[str, ...]
    threshold: int

    def describe(self) -> str:
        """Return whose word the channel's phase is, and how to close without the host."""
        also = f"; the request also went to {', '.join(self.others)}" if self.others else ""
        return (
            f"until the members certify the close, the channel's state is only the host's word{also}\n"
            f"  `assent status` on a member shows its own view, and `assent channel close {self.short_id} --force "
            f"--this-node` on {self.threshold} members works without the host, through any other coordinator"
        )
