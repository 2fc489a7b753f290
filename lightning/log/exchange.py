"""Applies `take`, `sign` and `revoked` to a wallet: to the channel, and to its payments, invoices and forwards."""

from __future__ import annotations

from msgspec.structs import replace

from lightning.group import Group
from lightning.log import capacity, commitments, failing, forwarding, paying, receiving
from lightning.log.state import Add, Channel, Fail, Settle, State
from lightning.log.steps import Revoked, Sign, Take
from lightning.log.tags import Tag
from lightning.values import Refusal


def take(group: Group, state: State, channel: Channel, step: Take) -> State:
    """Return the state with our next commitment. An HTLC that the peer settles in it counts as sent at once."""
    state = state.with_channel(commitments.take(group, channel, step))
    updates = step.offered.updates
    if settled := {update.id: update.preimage or b"" for update in updates if isinstance(update, Settle)}:
        state = paying.with_paid(paying.with_preimages(state, settled.values()), channel.id, settled)
    return state


def sign(group: Group, state: State, channel: Channel, step: Sign) -> State:
    """Return the state with the peer's next commitment. Each HTLC that we add in it belongs to a payment or forward."""
    signed = replace(commitments.sign(channel, step), signed_at=state.height)
    receiving.check_removals(state, channel.id, step.updates)
    if signed.to_fail:
        failed = {update.id for update in step.updates if isinstance(update, Fail)}
        signed = replace(signed, to_fail=tuple(each for each in signed.to_fail if each not in failed))
    state = forwarding.with_adds(group, state, step)
    adds = [update for update in step.updates if isinstance(update, Add) and not update.forward]
    if not adds:
        return state.with_channel(signed)
    after = paying.with_adds(state, channel.id, adds).with_channel(signed)
    capacity.check_dust(state, channel, [add.htlc.msat for add in adds])
    return after


def revoked(state: State, channel: Channel, step: Revoked) -> State:
    """Return the state without the peer's older commitment."""
    after = commitments.revoked(channel, step)
    check_sign_certified(state, channel)
    return without_removed(state.with_channel(after), after)


def check_sign_certified(state: State, channel: Channel) -> None:
    """Raise Refusal for a `revoked` in the entry of its `sign`. An honest peer waits for our signature.

    A `take` after both would put updates of ours that are not certified into our commitment. Members pre-sign
    that, and may exit with it, even if a rival entry is certified that pays the same payment again, ends it as
    failed, or accepts the HTLC that this one fails.
    """
    if channel.signed_at == state.height:
        raise Refusal(Tag.PREVIOUS_REVOKED, "the peer revoked its commitment before we signed the next")


def without_removed(state: State, channel: Channel) -> State:
    """Return the state after a channel has lost a live commitment, and with it perhaps the last trace of HTLCs."""
    parts = failing.failed_parts(state, channel)
    if failed := {part.id for part, _ in parts if not failing.needs_fact(state, part)}:
        state = paying.with_failed(state, channel.id, failed)
    return forwarding.without_finished(receiving.without_finished(state))
