"""Waits for the channel that a peer was invited to open."""

from __future__ import annotations

import time

from assent._client.channels.following import Follower, is_starting, poll_pause_s
from assent._client.channels.host_link import HostLink
from assent._client.channels.offers import offers_of
from assent.events import Event, Progress
from cluster.errors import Refused, Waiting
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id

__all__ = ["await_channel"]


class OfferDeclined(Event, frozen=True):
    """The host has declined an offer, and the wait goes on."""

    peer: str
    reason: str

    def describe(self) -> str:
        """Return from whom, and why."""
        return f"declined an offer from {self.peer[:16]}: {self.reason}"


def await_channel(
    link: HostLink, before: Status, peer: bytes | None, progress: Progress, wait_s: float
) -> Channel:
    """Return the first channel that `peer`, or anyone, has opened since the status `before`, once it works.

    Raises:
        Waiting: time is up.
        Refused: the peer has not funded it, or has closed it.
    """
    deadline = time.monotonic() + wait_s
    channel_id, status = _await_offer(link, before, peer, progress, deadline)
    channel = Follower(link, channel_id, status, progress).until(lambda it: not is_starting(it), deadline)
    name = f"channel {short_id(channel)}"
    if is_starting(channel):
        raise Waiting(
            f"{name} does not work yet, and goes on by itself; see `assent channel show {short_id(channel)}`",
            code="channel-waiting",
        )
    if channel.phase is ChannelPhase.FAILED:
        raise Refused(
            f"the peer never funded {name} ({channel.trouble}), which used up a book; run this command again",
            code="channel-ended",
        )
    if channel.phase is not ChannelPhase.OPEN:
        raise Refused(f"{name} is already {channel.phase}; run this command again", code="channel-ended")
    return channel


def _await_offer(
    link: HostLink, before: Status, peer: bytes | None, progress: Progress, deadline: float
) -> tuple[bytes, Status]:
    started = time.monotonic()
    known = {hosted.channel for hosted in before.channels}
    declined = offers_of(before).declined
    while True:
        status = link.ask()
        told, declined = declined, offers_of(status).declined
        for offer in (offer for offer in declined if offer not in told):
            progress(OfferDeclined(offer.peer, offer.reason))
        for hosted in status.channels:
            if not hosted.we_fund and hosted.channel not in known and peer in (None, hosted.peer):
                return hosted.channel, status
        if (left_s := deadline - time.monotonic()) <= 0:
            raise Waiting(
                "no peer has opened a channel yet, and the host goes on accepting; see `assent channel list`",
                code="channel-waiting",
            )
        link.connection.wait(lambda: False, min(left_s, poll_pause_s(started)))
