"""The rules for a member that may have lost records: its `back` step, and what it must leave to the others after it.

The step holds randomness from after the loss. So whatever the member has forgotten rests on states beneath that entry:
it concerns the channels that exist then, and of each at most the current commitment and the next.
It vouches for neither. It may open their exit locks, since its state is no older than its return.
"""

from __future__ import annotations

from msgspec.structs import replace

from lightning.group import Group
from lightning.log.certificates import Signer, check_verdict, sign_verdict
from lightning.log.state import MAX_AHEAD, MAX_ENTRIES_AHEAD, Channel, Payment, Proposal, Return, State
from lightning.log.steps import Back, Returning
from lightning.log.tags import Tag
from lightning.values import Refusal


def last_return(group: Group, state: State, member: int) -> Return | None:
    """Return what the state has of a member's newest `back` step, or None."""
    for each in state.returns:
        if each.identity == group.members[member]:
            return each
    return None


def ask_back(group: Group, state: State, member: int, lineage: int, nonce: bytes, sign: Signer) -> Back:
    """Return the step by which a member asks to come back. `nonce` must be drawn after the loss."""
    statement = Returning(_next_count(group, state, member), lineage, nonce)
    return Back(statement, sign_verdict(group, statement, member, sign))


def back(group: Group, state: State, step: Back) -> State:
    """Return the state in which the member of `step` has come back."""
    statement, member = step.statement, step.verdict.member
    check_verdict(group, statement, step.verdict)
    if statement.count != (count := _next_count(group, state, member)):
        raise Refusal(Tag.ONCE, f"this would be return {count} of member {member}, not {statement.count}")
    doubts = tuple(
        (each.proposal.index, each.ours[-1].number + 1 if each.ours else 0) for each in state.channels
    )
    new = Return(group.members[member], count, statement.lineage, statement.nonce, state.height, doubts)
    return replace(state, returns=(*(old for old in state.returns if old.identity != new.identity), new))


def is_back(group: Group, certified: State, member: int, nonce: bytes) -> bool:
    """Return True if a certified state has the member's return with this nonce."""
    last = last_return(group, certified, member)
    return last is not None and last.nonce == nonce


def _next_count(group: Group, state: State, member: int) -> int:
    last = last_return(group, state, member)
    return 1 if last is None else last.count + 1


# Commitments.


def last_in_doubt(group: Group, state: State, member: int, channel: Channel) -> int | None:
    """Return the last commitment number of which a member may have forgotten something, or None for a newer channel."""
    last = last_return(group, state, member)
    return None if last is None else dict(last.doubts).get(channel.proposal.index)


def is_in_doubt(group: Group, state: State, member: int, channel: Channel) -> bool:
    """Return True if a member may have opened the channel's newest commitment, or signed a close, and forgotten it."""
    last = last_in_doubt(group, state, member, channel)
    return last is not None and bool(channel.ours) and channel.ours[-1].number <= last


def sure_members(group: Group, state: State, channel: Channel) -> list[int]:
    """Return the members whom no return keeps from vouching for the channel's newest commitment."""
    return [member for member in range(group.n) if not is_in_doubt(group, state, member, channel)]


# Verdicts.


def first_last_height(group: Group, state: State, member: int) -> int:
    """Return the lowest `last_height` of a proposal that a member cannot have approved before its return."""
    last = last_return(group, state, member)
    return 0 if last is None else last.height + MAX_ENTRIES_AHEAD


def check_not_forgotten(group: Group, state: State, member: int, proposal: Proposal) -> None:
    """Raise Refusal if a member's verdict on a proposal may be from before its return, and so missing from its caps."""
    if proposal.last_height < first_last_height(group, state, member):
        reason = f"member {member} was restored after this channel was proposed"
        raise Refusal(Tag.LOG_VERDICTS, reason, "open it again")


def may_have_approved(group: Group, state: State, member: int, payment: Payment) -> bool:
    """Return True if a payment's `last_height` is one that the member could approve before its return."""
    last = last_return(group, state, member)
    return last is not None and payment.last_height < last.height + MAX_AHEAD
