"""Applies an entry to a state. The result depends on nothing else, so all honest members agree on it."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from frost.nested import NestedSession
from lightning.group import Group
from lightning.log import commitments, opening
from lightning.log.certificates import check_certified, check_verdicts
from lightning.log.signers import rename
from lightning.log.state import Channel, Stage, State
from lightning.log.steps import (
    Certificate,
    Drop,
    Entry,
    FactKind,
    Fund,
    Offered,
    Open,
    Rename,
    Revoked,
    Seen,
    Sign,
    Step,
    Take,
)
from lightning.log.tags import Tag
from lightning.log.updates import live_balances
from lightning.values import Refusal, encode

RULES = 1
"""The version of the rules in this package."""

MAX_ENTRY_BYTES, MAX_STATE_BYTES = 200 * 1024, 780 * 1024
"""A state, its certificate and an entry fit one message."""

MAX_WALLET_HTLCS = 300
"""The most HTLCs in all channels together. With it, no step that removes one can exceed `MAX_STATE_BYTES`."""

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
    if entry.height != state.height + 1:
        raise Refusal(Tag.LOG_ORDER, f"entry {entry.height} does not follow height {state.height}")
    _check_size(entry, MAX_ENTRY_BYTES, "the entry")
    return apply_steps(group, begin(group, state, entry.certificate), entry.steps)


def begin(group: Group, state: State, certificate: Certificate | None) -> State:
    """Return what the steps of the next entry start from: its height, and the revocations that now count."""
    if state.rules != RULES:
        raise Refusal(Tag.LOG_ORDER, f"the log follows version {state.rules} of the rules; update Assent")
    check_certified(group, state, certificate)
    if certificate is None:
        return replace(state, height=1)
    channels = tuple(commitments.count_revocation(group, certificate, channel) for channel in state.channels)
    return replace(state, height=state.height + 1, channels=channels)


def apply_steps(group: Group, state: State, steps: Iterable[Step]) -> State:
    """Return the state after more steps of an entry. `state` comes from `begin`, or from this function."""
    for step in steps:
        state = _apply_step(group, state, step)
    _check_size(state, MAX_STATE_BYTES, "the state")
    return state


def check_offered(group: Group, state: State, offered: Offered) -> NestedSession:
    """Return the session that pre-signs the commitment, if a `take` of it could be the next step after `state`."""
    return commitments.offered_commitment(group, known_channel(state, offered.channel), offered)[1]


def known_channel(state: State, channel_id: bytes) -> Channel:
    """Return the channel with this id. Raise Refusal if the state has none."""
    channel = state.channel(channel_id)
    if channel is None:
        raise Refusal(Tag.LOG_STEP, f"the wallet has no channel {channel_id.hex()[:16]}")
    return channel


def _apply_step(group: Group, state: State, step: Step) -> State:
    match step:
        case Open():
            return opening.open_channel(group, state, step)
        case Drop():
            return _drop(state, known_channel(state, step.channel))
        case Fund():
            channel, coin_id = opening.fund(group, state, known_channel(state, step.channel), step)
            return _with(replace(state, used_ids=(*state.used_ids, coin_id)), channel)
        case Take():
            return _take(group, state, step)
        case Sign():
            return _with(state, commitments.sign(known_channel(state, step.channel), step))
        case Revoked():
            return _with(state, commitments.revoked(known_channel(state, step.channel), step))
        case Rename():
            return _with(state, rename(group, known_channel(state, step.channel), step.signers))
        case Seen():
            return _seen(group, state, step)
        case _:
            raise Refusal(Tag.LOG_STEP, "version 1 of the rules has no payments")


def _drop(state: State, channel: Channel) -> State:
    # Neither funder signs the funding transaction before our commitment 0 is certified.
    if channel.ours:
        raise Refusal(Tag.LOG_STEP, "the channel may be funded, so only members' verdicts can remove it")
    return _without(state, channel)


def _take(group: Group, state: State, step: Take) -> State:
    state = _with(state, commitments.take(group, known_channel(state, step.offered.channel), step))
    if (count := sum(map(_htlc_count, state.channels))) > MAX_WALLET_HTLCS:
        reason = f"the wallet's channels would have {count} HTLCs, and the limit is {MAX_WALLET_HTLCS}"
        raise Refusal(Tag.HTLC_COUNT, reason)
    return state


def _htlc_count(channel: Channel) -> int:
    return len({(htlc.is_ours, htlc.id) for balances in live_balances(channel) for htlc in balances.htlcs})


def _seen(group: Group, state: State, step: Seen) -> State:
    channel, kind = known_channel(state, step.fact.channel), step.fact.kind
    check_verdicts(group, step.fact, step.verdicts)
    before, after = _STAGES[kind]
    if channel.stage not in before:
        raise Refusal(Tag.LOG_STEP, f"a channel that is {channel.stage} cannot become {kind}")
    if after is None:
        return _without(state, channel)
    if after is Stage.FUNDED and not (channel.ours and channel.theirs):
        raise Refusal(Tag.LOG_STEP, "a channel cannot become funded before both first commitments are signed")
    inputs = channel.funding_inputs if after is Stage.ABANDONED else ()
    return _with(state, replace(channel, stage=after, funding_inputs=inputs))


def _with(state: State, changed: Channel) -> State:
    channels = tuple(changed if channel.id == changed.id else channel for channel in state.channels)
    return replace(state, channels=channels)


def _without(state: State, removed: Channel) -> State:
    return replace(state, channels=tuple(channel for channel in state.channels if channel.id != removed.id))


def _check_size(value: Entry | State, most: int, what: str) -> None:
    if (size := len(encode(value))) > most:
        raise Refusal(Tag.LOG_STEP, f"{what} has {size:,} bytes, and the limit is {most:,}")
