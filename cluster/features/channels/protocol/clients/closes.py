"""What the host and its clients both know about the fee and the progress of a close."""

from __future__ import annotations

from lightning.log.sessions import terms_of
from lightning.log.state import Channel
from lightning.values import Sats, Value

CLOSE_VSIZE = 154
"""The size of a mutual close with one input and two Taproot outputs, and so its fee at 1 sat/vB."""

NOT_RELAYED, WAITS = "close-not-relayed", "close-waits"
"""The tags of a channel's trouble if chain backends refuse its close, and if that waits for an HTLC."""


class CloseProgress(Value, frozen=True):
    """The host's unverified account of a close that is not mined."""

    is_requested: bool = False
    """True until the peer has signed the offer that a client asked for."""
    paid_sats: Sats = 0
    """The fee of our last offer that the peer signed."""
    is_unchecked: bool = False
    """True while members have yet to say whether their chain backends take the signed close."""
    relayed_fee_sats: Sats | None = None
    """The fee of the version that they took."""
    is_refused: bool = False
    """True if they took none."""


def payable_sats(channel: Channel) -> int:
    """Return the highest fee that leaves us an output."""
    return max(0, channel.ours[-1].balances.ours_msat // 1000 - terms_of(channel).ours.limits.dust_sats)


def is_left_to_peer(channel: Channel, fee_sats: int = CLOSE_VSIZE) -> bool:
    """Return True if we can pay neither this fee nor 1 sat/vB, so that only the peer can offer a close."""
    return payable_sats(channel) < max(1, min(fee_sats, CLOSE_VSIZE))
