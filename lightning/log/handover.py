"""The rules for a change of members: `members` ends the old members' log, and `resume` starts that of the new ones.

The key stays, so t old shares open an exit lock as well as t new ones. An old member therefore signs a retirement
once it has stored the certificate of `members`, after which it opens nothing with its old share. Any w old members
and any t have an honest one in common, so a channel for which w vouch has no exit by old shares.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from lightning.group import Group
from lightning.log.certificates import Signer, check_statement, statement
from lightning.log.signers import rename
from lightning.log.state import Channel, Stage, State
from lightning.log.steps import Handover, Resume, Retirement, Step
from lightning.log.tags import Tag
from lightning.values import Refusal


def hand_over(group: Group, state: State, step: Handover) -> State:
    """Return the last state that the old members certify. Each checks by itself that the new epoch is final."""
    if step.epoch == group.epoch:
        raise Refusal(Tag.LOG_STEP, "the log is in the hands of these members already")
    check_preimages_logged(state)
    for channel in state.channels:
        _check_movable(channel)
    return replace(state, epoch=step.epoch, retiring=group.epoch, handed_at=state.height)


def check_preimages_logged(state: State) -> None:
    """Raise Refusal while an accepted invoice or a forward that can still be claimed lacks its preimage.

    The payer may have it from old openings, and the new members could be too late to make openings of their own.
    The preimage of a forward may be in an uncertified entry that only old members have seen.
    """
    if any(accepted.preimage is None for accepted in state.accepted):
        raise Refusal(Tag.LOG_STEP, "an accepted HTLC lacks its preimage in the log")
    if awaits_forward(state):
        raise Refusal(Tag.LOG_STEP, "a forwarded payment has neither succeeded nor failed yet")


def awaits_forward(state: State) -> bool:
    """Return True if a forward holds up `members`, which can last for days."""
    return any(it.preimage is None and state.channel(it.forward.incoming.channel) for it in state.forwards)


def is_being_funded(channel: Channel) -> bool:
    """Return True while a funding of ours is neither mined nor abandoned."""
    return channel.proposal.we_fund and (not channel.ours or channel.stage is Stage.FUNDING)


def _check_movable(channel: Channel) -> None:
    name = f"channel {channel.id.hex()[:16]}"
    # Newcomers do not know who has signed our funding, and would agree to abandon it.
    if not channel.ours or is_being_funded(channel):
        raise Refusal(Tag.LOG_STEP, f"{name} is still being opened")
    if len(channel.ours) == 2 and not channel.must_close:
        raise Refusal(Tag.LOG_STEP, f"{name} has a revocation that does not count yet")


def check_may_step(group: Group, state: State, step: Step | None) -> None:
    """Raise Refusal unless the log is this group's, and goes on with `resume` if it was just handed over."""
    if state.epoch != group.epoch:
        raise Refusal(Tag.LOG_ORDER, "the log is in the hands of other members than these")
    if (state.retiring is not None) != isinstance(step, Resume):
        raise Refusal(Tag.LOG_ORDER, "`resume` is the first step after a change of members, and no other")


def resume(group: Group, state: State, step: Resume) -> State:
    """Return the state with new signers. A channel must close if it gets none, or fewer than w old members vouch."""
    assert state.retiring is not None  # `check_may_step` has checked
    old, named = group.of_epoch(state.retiring), dict(step.signers)
    check_retirements(old, state, step.retirements)
    if len(named) != len(step.signers) or not all(map(state.channel, named)):
        raise Refusal(Tag.LOG_STEP, "the new signers name a channel twice, or one that the wallet lacks")
    channels = (
        rename(group, channel, named[channel.id])
        if channel.id in named and is_vouched(old, step.retirements, channel.id)
        else replace(channel, must_close=True)
        for channel in state.channels
    )
    returns = tuple(each for each in state.returns if each.identity in group.members)
    return replace(state, channels=tuple(channels), returns=returns, retiring=None)


def is_vouched(old: Group, retirements: Sequence[Retirement], channel_id: bytes) -> bool:
    """Return True if w old members state that they have opened no current lock of the channel, and never will."""
    return sum(channel_id not in retirement.listed for retirement in retirements) >= old.w


def sign_retirement(
    old: Group, state: State, member: int, listed: Sequence[bytes], sign: Signer
) -> Retirement:
    """Return an old member's retirement. It must have stored `state` with its certificate."""
    return Retirement(member, sign(_message(old, state, member, listed)), tuple(listed))


def check_retirement(old: Group, state: State, retirement: Retirement) -> None:
    """Raise Refusal unless an old member has signed this retirement for the state's change of members."""
    message = _message(old, state, retirement.member, retirement.listed)
    check_statement(old, retirement.member, message, retirement.signature, "retirement")


def check_retirements(old: Group, state: State, retirements: Sequence[Retirement]) -> None:
    """Raise Refusal unless there are w or more retirements, all valid and by different old members."""
    members = {retirement.member for retirement in retirements}
    if len(members) != len(retirements) or len(members) < old.w:
        raise Refusal(Tag.LOG_VERDICTS, f"{old.w} different old members must have retired")
    for retirement in retirements:
        check_retirement(old, state, retirement)


def _message(old: Group, state: State, member: int, listed: Sequence[bytes]) -> bytes:
    return statement("retirement", old, state.epoch, state.handed_at, member, listed)
