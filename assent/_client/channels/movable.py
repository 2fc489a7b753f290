"""Works out from a host's status what the channels can send and receive, and what stands in the way."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from assent._client.channels.warnings import UNCOVERED_MSAT, ChannelWarning, ChannelWarningCode, too_few_coins
from cluster.features.channels.protocol.requests import HostedChannel, Phase, Status
from lightning.log.closing_duty import book_warning
from lightning.log.queries import receivable_msat, spendable_msat
from lightning.log.state import Channel, Stage
from lightning.revocation import STATE_OLD

__all__ = ["ENDING", "Movable", "lacks_coins", "movable"]

ENDING = (Phase.CLOSING, Phase.FORCE_CLOSING, Phase.CLOSED)

_NO_COINS_TAG = "channel-no-coins"


class Movable(NamedTuple):
    """The most that the channels can send, and receive in one payment, once their peers and members are there."""

    sendable_msat: int
    receivable_msat: int
    warnings: tuple[ChannelWarning, ...]


def movable(status: Status, must_stay_on: int) -> Movable:
    """Return the figures of the certified channels, without those that the host is closing."""
    ending = {hosted.channel for hosted in status.channels if hosted.phase in ENDING or _is_outdated(hosted)}
    usable = [c for c in status.state.channels if c.stage is Stage.FUNDED and c.id not in ending]
    uncovered = {hosted.channel for hosted in status.channels if lacks_coins(hosted)}
    inbound_msat = sum(map(receivable_msat, usable))
    covered_msat = sum(receivable_msat(channel) for channel in usable if channel.id not in uncovered)
    most_msat = max(covered_msat, min(inbound_msat, UNCOVERED_MSAT))
    warnings = [*_absences(status, usable, must_stay_on)]
    for channel in usable:
        if text := book_warning(channel):
            warnings.append(
                ChannelWarning(ChannelWarningCode.BOOK_LOW, f"channel {channel.id.hex()[:12]}: {text}")
            )
    if most_msat < inbound_msat:
        warnings.append(too_few_coins(most_msat))
    return Movable(sum(map(spendable_msat, usable)), most_msat, tuple(warnings))


def lacks_coins(hosted: HostedChannel) -> bool:
    """Return True if the host says that the wallet's coins could not claim a payment in this channel on chain."""
    return hosted.trouble is not None and hosted.trouble.tag == _NO_COINS_TAG


def _is_outdated(hosted: HostedChannel) -> bool:
    return hosted.trouble is not None and hosted.trouble.tag == STATE_OLD


def _absences(status: Status, usable: Sequence[Channel], must_stay_on: int) -> Iterator[ChannelWarning]:
    if usable and (awake := len(set(status.awake))) < must_stay_on:
        yield ChannelWarning(
            ChannelWarningCode.MEMBERS_ASLEEP,
            f"nothing can be sent or received until {must_stay_on} members are awake, and the host sees {awake}; "
            "start the others",
        )
    connected = {hosted.channel for hosted in status.channels if hosted.is_connected}
    for channel in (channel for channel in usable if channel.id not in connected):
        yield ChannelWarning(
            ChannelWarningCode.PEER_AWAY,
            f"the peer of channel {channel.id.hex()[:12]} is away, and until it is back that channel can neither "
            "send nor receive",
        )
