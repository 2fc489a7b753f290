"""Follows one channel in the host's status, and reports what changes."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass

from assent._client.channels.events import ChannelProgressed
from assent._client.channels.host_link import HostLink
from assent.events import Progress
from cluster.errors import PeerError
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.requests.service.channel_results import (
    Channel,
    ChannelCondition,
    ChannelPhase,
    short_id,
)

__all__ = ["LEAST_STEP_S", "Follower", "is_starting", "poll_pause_s", "step_s"]

LEAST_STEP_S = 5.0

_SETTLED = frozenset({ChannelCondition.READY, ChannelCondition.CLOSING, ChannelCondition.ENDED})


def poll_pause_s(started: float) -> float:
    """Return the pause before the host is asked again. It grows with the wait since the monotonic time `started`."""
    return min(3.0, 0.3 + (time.monotonic() - started) / 20)


def step_s(most_s: float, wait_s: float, deadline: float) -> float:
    """Return how long the members and the peer get for a step. A `wait_s` of 0 only skips owners and blocks."""
    return min(most_s, max(deadline - time.monotonic(), LEAST_STEP_S)) if wait_s else most_s


def is_starting(channel: Channel) -> bool:
    """Return True while a new channel carries no payments yet, and still may. Its peer may see the blocks later."""
    if channel.phase is ChannelPhase.OPEN:
        return channel.condition not in _SETTLED
    return channel.phase in {ChannelPhase.NEGOTIATING, ChannelPhase.NEEDS_FUNDING, ChannelPhase.PENDING}


@dataclass(slots=True)
class Follower:
    """Waits for one channel. `status` is the newest. Neither `quiet` phases nor the `reported` event are reported."""

    link: HostLink
    channel_id: bytes
    status: Status
    progress: Progress
    quiet: frozenset[ChannelPhase] = frozenset({ChannelPhase.FAILED})
    reported: ChannelProgressed | None = None

    def until(self, is_done: Callable[[Channel], bool], deadline: float) -> Channel:
        """Return the channel once `is_done` or at the monotonic `deadline`. Raise PeerError if the host forgets it."""
        started = time.monotonic()
        while True:
            info = self._info()
            event = ChannelProgressed(short_id(info), info.phase, info.trouble)
            if event != self.reported and info.phase not in self.quiet:
                self.progress(event)
            self.reported, left_s = event, deadline - time.monotonic()
            if is_done(info) or left_s <= 0:
                return info
            self.link.connection.wait(lambda: False, min(left_s, poll_pause_s(started)))
            self.status = self.link.ask()

    def _info(self) -> Channel:
        info = self.link.channel(self.status, self.channel_id)
        if info is None:
            raise PeerError(
                f"the host no longer knows channel {self.channel_id.hex()[:12]}; run this command again",
                code="channel-forgotten",
            )
        return info
