"""The rules for forwards: `forward`, `unforward`, the HTLC that we add for one, and how it leaves the state."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from lightning.group import Group
from lightning.log import capacity, receiving
from lightning.log.certificates import check_verdicts
from lightning.log.state import (
    MAX_FORWARDS,
    Add,
    Forward,
    Forwarding,
    ForwardStage,
    Part,
    State,
)
from lightning.log.steps import Sign
from lightning.log.tags import Tag
from lightning.log.updates import live_ids
from lightning.terms import Htlc
from lightning.values import Refusal

DELTA_BLOCKS = 288
"""How much earlier than the incoming HTLC ours must expire."""


def start(state: State, forward: Forward) -> State:
    """Return the state in which an incoming HTLC is bound to a forward. That releases nothing."""
    if forward.channel == forward.incoming.channel:
        raise Refusal(Tag.LOG_STEP, "a forward cannot leave by the channel through which it came")
    check_height(state, forward)
    check_channels(state, forward)
    channel, ids = receiving.active_channel(state, forward.incoming.channel), [forward.incoming.id]
    (htlc,) = receiving.acceptable(channel, ids)
    receiving.check_unused(state, channel, ids)
    check_balanced(forward, htlc)
    check_delta(forward)
    check_count(state)
    return replace(state, forwards=(*state.forwards, Forwarding(forward)))


def check_height(state: State, forward: Forward) -> None:
    """Raise Refusal unless a forward names its own entry. Old verdicts could otherwise serve after `unforward`."""
    if forward.height != state.height:
        raise Refusal(Tag.ONCE, f"the forward is for entry {forward.height}, and this is {state.height}")


def check_channels(state: State, forward: Forward) -> None:
    """Raise Refusal unless both channels are funded and take updates."""
    receiving.active_channel(state, forward.incoming.channel)
    receiving.active_channel(state, forward.channel)


def check_balanced(forward: Forward, incoming: Htlc) -> None:
    """Raise Refusal unless the preimage that takes our HTLC brings us as much, even on chain."""
    part = Part(forward.incoming.channel, incoming.id, incoming.msat, incoming.expiry)
    if (forward.payment_hash, forward.incoming) != (incoming.payment_hash, part):
        reason = f"the forward misstates the hash, the amount or the expiry of HTLC {incoming.id}"
        raise Refusal(Tag.ROUTING_BALANCED, reason)
    if forward.fee_msat < 0:
        reason = f"the forward sends {forward.msat:,} msat, and receives only {incoming.msat:,}"
        raise Refusal(Tag.ROUTING_BALANCED, reason)
    if capacity.is_small(forward.msat):
        reason = f"the forward sends {forward.msat:,} msat, and the least is {capacity.SMALL_HTLC_SATS:,} sat"
        raise Refusal(Tag.ROUTING_BALANCED, reason)


def check_delta(forward: Forward) -> None:
    """Raise Refusal unless there is time to end our HTLC on chain, and then to claim the incoming one."""
    if forward.expiry > (last := forward.incoming.expiry - DELTA_BLOCKS):
        reason = f"our HTLC would expire at block {forward.expiry}, and the limit is {last}"
        raise Refusal(Tag.ROUTING_CLTV_DELTA, f"{reason}, {DELTA_BLOCKS} blocks before the incoming one")


def check_count(state: State) -> None:
    """Raise Refusal if one wallet coin could not pay for one more forward's exit and timeout in time."""
    if len(state.forwards) >= MAX_FORWARDS:
        raise Refusal(Tag.ROUTING_CLTV_DELTA, f"the wallet has {MAX_FORWARDS} forwards, which is the limit")


def unforward(state: State, forward_id: bytes) -> State:
    """Return the state without a forward that has no HTLC of ours. Its incoming HTLC is unused again."""
    held = waiting(state, forward_id)
    return replace(state, forwards=tuple(other for other in state.forwards if other is not held))


def waiting(state: State, forward_id: bytes) -> Forwarding:
    """Return a forward of the state. Raise Refusal unless we have yet to add its HTLC."""
    held = state.forwarding(forward_id)
    if held is None or held.stage is not ForwardStage.WAITING:
        reason = f"forward {forward_id.hex()[:16]} is not in the log, or already has its HTLC"
        raise Refusal(Tag.HTLC_ONE_USE, reason)
    return held


def with_adds(group: Group, state: State, step: Sign) -> State:
    """Return the state in which each forward that a `sign` names has its HTLC."""
    adds = [(each.forward, each.htlc) for each in step.updates if isinstance(each, Add) and each.forward]
    if len(adds) != len(step.verdicts):
        reason = f"the commitment adds {len(adds)} forwards, and has verdicts for {len(step.verdicts)}"
        raise Refusal(Tag.LOG_VERDICTS, reason)
    for (forward_id, htlc), verdicts in zip(adds, step.verdicts, strict=True):
        forward = waiting(state, forward_id).forward
        check_channels(state, forward)
        check_same(forward, step.channel, htlc)
        check_verdicts(group, forward, verdicts)
        state = _with(state, [Forwarding(forward, ForwardStage.ADDED, htlc.id)])
    return state


def check_same(forward: Forward, channel_id: bytes, htlc: Htlc) -> None:
    """Raise Refusal unless our HTLC is exactly the one that members have judged."""
    judged = forward.channel, forward.payment_hash, forward.msat, forward.expiry
    if (channel_id, htlc.payment_hash, htlc.msat, htlc.expiry) != judged:
        reason = f"HTLC {htlc.id} has another channel, hash, amount or expiry than its forward"
        raise Refusal(Tag.ROUTING_BALANCED, reason)


def open_in(state: State, channel_id: bytes) -> dict[int, Forwarding]:
    """Return the forward of each open HTLC of ours in a channel, by the HTLC's id."""
    return {part.id: held for held in state.forwards for part in held.parts if part.channel == channel_id}


def with_preimages(state: State, known: Mapping[bytes, bytes]) -> State:
    """Return the state in which each forward that awaits a preimage of these hashes has it."""
    found = (held for held in state.forwards if held.awaits_preimage and held.forward.payment_hash in known)
    return _with(state, [replace(held, preimage=known[held.forward.payment_hash]) for held in found])


def with_ended(state: State, channel_id: bytes, htlc_ids: Collection[int], stage: ForwardStage) -> State:
    """Return the state in which these HTLCs of ours, as far as they are open, are paid or gone."""
    ended = [held for htlc_id, held in open_in(state, channel_id).items() if htlc_id in htlc_ids]
    return without_finished(_with(state, [replace(held, stage=stage) for held in ended])) if ended else state


def without_finished(state: State) -> State:
    """Forget the forwards in which nothing is left to lose or to claim."""
    kept = []
    for held in state.forwards:
        part = held.forward.incoming
        source = state.channel(part.channel)
        if held.stage is ForwardStage.ADDED:
            kept.append(held)
        elif source is None or part.id not in live_ids(source, is_ours=False):
            continue
        elif held.stage is ForwardStage.GONE and held.preimage is None:
            # Nothing forces the incoming peer to take our fail, so it must not keep one of the wallet's places.
            state = state.with_channel(replace(source, to_fail=(*source.to_fail, part.id)))
        elif held.stage is not ForwardStage.WAITING or state.channel(held.forward.channel):
            kept.append(held)
    return state if len(kept) == len(state.forwards) else replace(state, forwards=tuple(kept))


def _with(state: State, changed: Sequence[Forwarding]) -> State:
    if not changed:
        return state
    by_id = {held.forward.id: held for held in changed}
    return replace(state, forwards=tuple(by_id.get(held.forward.id, held) for held in state.forwards))
