"""What a view of the chain says of the channels that nothing closes. No commitment changes that, so it is kept."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import compress
from operator import is_not
from typing import NamedTuple

from lightning.group import Group
from lightning.log.state import Channel, Stage
from lightning.log.steps import FactKind
from lightning.sightings import Sight, Trace, watch_of
from lightning.standing import Standing
from lightning.views import ChannelView


class _Quiet(NamedTuple):
    channel: Channel
    view: ChannelView
    facts: list[FactKind]


def are_alike(before: Sequence[Channel], after: Sequence[Channel]) -> bool:
    """Return True if no channel has come, gone, or changed its stage or its funding."""
    if len(before) != len(after):
        return False
    places = compress(range(len(after)), map(is_not, before, after))
    return all(_is_alike(before[at], after[at]) for at in places)


def _is_alike(old: Channel, new: Channel) -> bool:
    was, now = ((it.stage, it.proposal, it.terms, it.funding_inputs) for it in (old, new))
    return was == now


def is_closing(trace: Trace, held: Collection[bytes]) -> bool:
    """Return True if a channel's duties may depend on its commitments, whatever its stage in the log."""
    return trace.closing is not None or trace.watch.channel in held


class QuietChannels:
    """Sorts the channels by one view. `held` has the ids of those for which the member holds a signed transaction."""

    def __init__(
        self,
        group: Group,
        channels: Sequence[Channel],
        sight: Sight,
        held: Collection[bytes],
        before: QuietChannels | None = None,
    ) -> None:
        self._channels, self._sight, self._held = channels, sight, set(held)
        self._quiet: dict[bytes, _Quiet] = {}
        self.views: dict[bytes, ChannelView | None] = {}
        """By each channel for which the chain is scanned, its view, or None if it is closing."""
        self.closing: list[int] = []
        """The positions of the channels whose duties must be built anew each time."""
        kept = before._quiet if before is not None and before._sight is sight else {}
        for position, channel in enumerate(channels):
            trace, quiet = sight.traces.get(channel.id), kept.get(channel.id)
            # A rival entry may have given the channel another funding coin since the scan.
            if trace is None or trace.watch != watch_of(group, channel):
                continue
            if is_closing(trace, held):
                self.views[channel.id] = None
                self.closing.append(position)
                continue
            if quiet is None or not _is_alike(quiet.channel, channel):
                standing = Standing(group, channel, sight)
                quiet = _Quiet(channel, standing.view(), standing.facts())
            self._quiet[channel.id], self.views[channel.id] = quiet, quiet.view
        self.facts = {key: quiet.facts for key, quiet in self._quiet.items() if quiet.facts}
        self.gaps = [key for key in self.views if sight.traces[key].has_gap]
        unmined = (it for it in channels if it.stage is Stage.FUNDING and it.id not in sight.conflicts)
        self.funding_coins = {coin for channel in unmined for coin in channel.funding_inputs}

    def follows(self, channels: Sequence[Channel], sight: Sight, held: Collection[bytes]) -> bool:
        """Take newer inputs and return True, if they would give the same results."""
        if sight is not self._sight or set(held) != self._held or not are_alike(self._channels, channels):
            return False
        self._channels = channels
        return True
