"""Applies an entry to a state. The result depends on nothing else, so all honest members agree on it."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from frost.nested import NestedSession
from lightning.group import Group
from lightning.log import (
    commitments,
    exchange,
    failing,
    forwarding,
    handover,
    opening,
    paying,
    receiving,
    returning,
    upgrading,
)
from lightning.log.certificates import check_certified, check_verdicts
from lightning.log.signers import rename
from lightning.log.state import RULES, Channel, Stage, State
from lightning.log.steps import (
    Accept,
    Back,
    Certificate,
    Drop,
    End,
    Entry,
    Fact,
    FactKind,
    Fund,
    Handover,
    Offered,
    Open,
    Pay,
    Preimage,
    Rename,
    Resume,
    Revoked,
    Seen,
    Sign,
    StartForward,
    Step,
    Take,
    Unforward,
    Upgrade,
)
from lightning.log.tags import Tag
from lightning.values import Refusal, encode

MAX_ENTRY_BYTES = 200 * 1024
"""Holds a `resume` for all channels with the largest books, in which each of 7 members lists them all."""

# Verdicts never expire, so no stage may come back. An abandoned channel that is funded after all takes no updates,
# or old verdicts that it is resolved could remove it with our money.
_STAGES = {
    FactKind.FUNDED: ((Stage.FUNDING,), Stage.FUNDED),
    FactKind.ABANDONED: ((Stage.FUNDING,), Stage.ABANDONED),
    FactKind.CLOSED: ((Stage.FUNDING, Stage.FUNDED, Stage.ABANDONED), Stage.CLOSED),
    FactKind.RESOLVED: ((Stage.CLOSED, Stage.ABANDONED), None),
}


def apply(group: Group, state: State, entry: Entry) -> State:
    """Return the state after an entry whose fields are within the bounds of their types, or raise Refusal."""
    begun = begin_entry(group, state, entry)
    upgrading.check_allowed(state, entry.steps)
    return apply_steps(group, begun, entry.steps)


def replay(group: Group, state: State, entry: Entry) -> State:
    """Do what `apply` does, for an entry that members may have acknowledged under the lower rules of a stored log.

    That serves exits, claims and the audit. Nobody may acknowledge an entry by it.
    """
    if upgrading.allows(state, entry.steps):
        return apply(group, state, entry)
    from assent_migrations import channel_log

    return channel_log.state_after(group, state, entry)


def begin_entry(group: Group, state: State, entry: Entry) -> State:
    """Check an entry's place and size, and return what its steps start from."""
    if entry.height != state.height + 1:
        raise Refusal(Tag.LOG_ORDER, f"entry {entry.height} does not follow height {state.height}")
    _check_size(entry)
    handover.check_may_step(group, state, entry.steps[0] if entry.steps else None)
    return begin(group, state, entry.certificate)


def begin(group: Group, state: State, certificate: Certificate | None) -> State:
    """Return what the steps of the next entry start from: its height, and the revocations that now count."""
    if not 1 <= state.rules <= RULES:
        raise Refusal(Tag.LOG_ORDER, f"the log follows version {state.rules} of the rules", "update Assent")
    check_certified(group, state, certificate)
    if certificate is None:
        return replace(state, height=1)
    after = paying.without_old_marks(replace(state, height=state.height + 1))
    counted = [
        commitments.count_revocation(group, certificate, it) for it in state.channels if len(it.ours) == 2
    ]
    for channel in counted:
        after = after.with_channel(channel)
    for channel in counted:
        if len(channel.ours) == 1:
            after = exchange.without_removed(after, channel)
    return after


def apply_steps(group: Group, state: State, steps: Iterable[Step]) -> State:
    """Return the state after more steps of an entry. `state` comes from `begin`, or from this function."""
    for step in steps:
        handover.check_may_step(group, state, step)
        upgrading.check_allowed(state, (step,))
        state = apply_step(group, state, step)
    return state


def check_offered(group: Group, state: State, offered: Offered) -> NestedSession:
    """Return the session that pre-signs the commitment, if a `take` of it could be the next step after `state`."""
    upgrading.check_allowed(state, ())
    return commitments.offered_commitment(group, known_channel(state, offered.channel), offered)[1]


def known_channel(state: State, channel_id: bytes) -> Channel:
    """Return the channel with this id. Raise Refusal if the state has none."""
    channel = state.channel(channel_id)
    if channel is None:
        raise Refusal(Tag.LOG_STEP, f"the wallet has no channel {channel_id.hex()[:16]}")
    return channel


def apply_step(group: Group, state: State, step: Step) -> State:
    """Return the state after one step, without the checks of its place in the log that `apply_steps` adds."""
    match step:
        case Open():
            return opening.open_channel(group, state, step)
        case Drop():
            return _drop(state, known_channel(state, step.channel))
        case Fund():
            channel, coin_id = opening.fund(group, state, known_channel(state, step.channel), step)
            return replace(state, used_ids=(*state.used_ids, coin_id)).with_channel(channel)
        case Take():
            return exchange.take(group, state, known_channel(state, step.offered.channel), step)
        case Sign():
            return exchange.sign(group, state, known_channel(state, step.channel), step)
        case Revoked():
            return exchange.revoked(state, known_channel(state, step.channel), step)
        case Rename():
            return state.with_channel(rename(group, known_channel(state, step.channel), step.signers))
        case Seen():
            return _seen(group, state, step)
        case _:
            return _apply_later_step(group, state, step)


def _apply_later_step(
    group: Group,
    state: State,
    step: Upgrade | Back | Handover | Resume | Pay | End | Accept | Preimage | StartForward | Unforward,
) -> State:
    match step:
        case Upgrade():
            return upgrading.upgrade(state, step)
        case StartForward():
            return forwarding.start(state, step.forward)
        case Unforward():
            return forwarding.unforward(state, step.forward)
        case Pay() | End() | Accept() | Preimage():
            return _apply_payment_step(group, state, step)
        case _:
            return _apply_recovery_step(group, state, step)


def _apply_recovery_step(group: Group, state: State, step: Back | Handover | Resume) -> State:
    match step:
        case Back():
            return returning.back(group, state, step)
        case Handover():
            return handover.hand_over(group, state, step)
        case Resume():
            return handover.resume(group, state, step)


def _apply_payment_step(group: Group, state: State, step: Pay | End | Accept | Preimage) -> State:
    match step:
        case Pay():
            return paying.pay(group, state, step)
        case End():
            return paying.end(state, step)
        case Accept():
            return receiving.accept(group, state, step)
        case Preimage():
            return paying.with_preimages(state, (step.preimage,))


def _drop(state: State, channel: Channel) -> State:
    # Neither funder signs the funding transaction before our commitment 0 is certified.
    if channel.ours:
        raise Refusal(Tag.LOG_STEP, "the channel may be funded, so only members' verdicts can remove it")
    return _without(state, channel)


def _seen(group: Group, state: State, step: Seen) -> State:
    channel, kind = known_channel(state, step.fact.channel), step.fact.kind
    check_verdicts(group, step.fact, step.verdicts)
    if kind not in _STAGES or step.fact.htlc is not None:
        return _seen_htlc(state, channel, step.fact)
    before, after = _STAGES[kind]
    if channel.stage not in before:
        raise Refusal(Tag.LOG_STEP, f"a channel that is {channel.stage} cannot become {kind}")
    if after is None:
        return _without(state, channel)
    if after is Stage.FUNDED and not (channel.ours and channel.theirs):
        raise Refusal(Tag.LOG_STEP, "a channel cannot become funded before both first commitments are signed")
    inputs = channel.funding_inputs if after is Stage.ABANDONED else ()
    return state.with_channel(replace(channel, stage=after, funding_inputs=inputs))


def _seen_htlc(state: State, channel: Channel, fact: Fact) -> State:
    if fact.kind in _STAGES or fact.htlc is None or fact.htlc not in paying.open_ids(state, channel.id):
        raise Refusal(Tag.LOG_STEP, f"the fact {fact.kind} is about no open HTLC of ours")
    is_failed = fact.kind is FactKind.HTLC_GONE and failing.is_failed(state, channel, fact.htlc)
    if channel.stage is not Stage.CLOSED and not is_failed:
        raise Refusal(
            Tag.LOG_STEP, f"an HTLC ends on chain only in a closed channel, and this is {channel.stage}"
        )
    close = paying.with_paid if fact.kind is FactKind.HTLC_CLAIMED else paying.with_failed
    return close(state, channel.id, (fact.htlc,))


def _without(state: State, removed: Channel) -> State:
    # Nobody can tell any more who took an HTLC that is still open, so its payment must not count as failed.
    state = paying.with_paid(state, removed.id, paying.open_ids(state, removed.id))
    channels = tuple(channel for channel in state.channels if channel.id != removed.id)
    return forwarding.without_finished(receiving.without_finished(replace(state, channels=channels)))


def _check_size(entry: Entry) -> None:
    if (size := len(encode(entry))) > MAX_ENTRY_BYTES:
        raise Refusal(Tag.LOG_STEP, f"the entry has {size:,} bytes, and the limit is {MAX_ENTRY_BYTES:,}")
