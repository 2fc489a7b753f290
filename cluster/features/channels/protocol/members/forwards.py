"""The order with which members judge a forward, and the checks that the host can make before it enters one."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from lightning.log.capacity import their_next_balances
from lightning.log.receiving import REACH_BLOCKS, active_channel
from lightning.log.state import Forward, Forwarding, ForwardStage, State
from lightning.values import MAX_MEMBERS, U32, Bytes32, Member, Refusal, Sats, Text, Value
from policy.judging.lightning.channel_tags import ROUTING_IN_TIME
from policy.judging.lightning.forwards import Exposure
from policy.profile.routing import MAX_FORWARD_CHANNELS, BalanceRange, ForwardRule

MAX_EXPIRY_BLOCKS = 2_016
"""How far from its expiry the incoming HTLC of a forward may be."""

ForwardList = Annotated[
    tuple[tuple[Bytes32, Annotated[tuple[Member, ...], Meta(max_length=MAX_MEMBERS)]], ...],
    Meta(max_length=MAX_MEMBERS * MAX_FORWARD_CHANNELS),
]
"""Each channel id that may forward, with the reporting members whose range for it allows a forward."""


class AskForward(Value, frozen=True, tag="ask-forward"):
    """Asks for a verdict on the certified state's forward with this id. Answered by `Judged`."""

    forward: Bytes32


class ForwardTerms(Value, frozen=True):
    """A member's `channels.forward`. `fee_share` is in basis points."""

    channels: Annotated[tuple[tuple[Bytes32, Sats, Sats], ...], Meta(max_length=MAX_FORWARD_CHANNELS)]
    open_sats: Sats
    fee_sats: Sats
    fee_share: U32
    stopped: tuple[Annotated[str, Meta(max_length=64, pattern=r"^[a-z0-9-]+\Z")], Text] | None = None
    """The tag and the reason, while the member would refuse every forward."""

    @property
    def rule(self) -> ForwardRule:
        """The rule by which the member judges."""
        ranges = tuple(BalanceRange(*each) for each in self.channels)
        return ForwardRule(ranges, self.open_sats, self.fee_sats, self.fee_share)


def check_expiries(forward: Forward, tip: int) -> None:
    """Raise Refusal if a forward would soon force an exit, or could bind our balance for too long."""
    if forward.expiry < (first := tip + REACH_BLOCKS):
        raise Refusal(ROUTING_IN_TIME, f"our HTLC would expire at block {forward.expiry}, before {first}")
    if forward.incoming.expiry > (last := tip + MAX_EXPIRY_BLOCKS):
        reason = f"the incoming HTLC expires at block {forward.incoming.expiry}, after {last}"
        raise Refusal(ROUTING_IN_TIME, reason)


def exposure_of(state: State, forward: Forward) -> Exposure:
    """Return the worst outcomes of a forward, which may have yet to enter. Raise Refusal if a channel is not open."""
    counted = _counted(state, forward)
    source, target = (their_next_balances(active_channel(state, key)) for key in forward.channels)
    arriving = {
        it.forward.incoming.id for it in counted if it.forward.incoming.channel == forward.incoming.channel
    }
    rise_msat = sum(htlc.msat for htlc in source.htlcs if htlc.is_ours or htlc.id in arriving)
    # The peer can still take on chain an HTLC that it has failed, until that is seen gone.
    deducted = {htlc.id for htlc in target.htlcs if htlc.is_ours}
    leaving = (it.forward for it in counted if is_undecided(it) and it.htlc_id not in deducted)
    fall_msat = sum(each.msat for each in leaving if each.channel == forward.channel)
    return Exposure(
        *forward.channels,
        forward.msat,
        forward.fee_msat,
        highest_msat=source.ours_msat + rise_msat,
        lowest_msat=target.ours_msat - fall_msat,
        open_msat=sum(it.forward.msat for it in counted if it.stage is not ForwardStage.GONE),
    )


def is_undecided(held: Forwarding) -> bool:
    """Return True while our HTLC may still be taken, or need a timeout."""
    return held.stage in (ForwardStage.WAITING, ForwardStage.ADDED)


def _counted(state: State, forward: Forward) -> list[Forwarding]:
    """Leave out later forwards that wait, so that one too many spoils no other. Their verdicts count this one."""
    own = state.forwarding(forward.id)
    if own is None:
        return [*state.forwards, Forwarding(forward)]
    place = state.forwards.index(own)
    return [it for i, it in enumerate(state.forwards) if i <= place or it.stage is not ForwardStage.WAITING]
