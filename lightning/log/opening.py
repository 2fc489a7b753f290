"""The rules for the steps that start a channel: `open` and `fund`."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import astuple, replace

from curve import Point
from lightning.bolt3 import wire_channel_id
from lightning.bolt3.commitment import funder_pays_sats, funding_output
from lightning.bolt3.tx import Outpoint, Tx
from lightning.book import check_header
from lightning.group import Group
from lightning.keys import basepoints
from lightning.log.certificates import check_verdicts
from lightning.log.returning import check_not_forgotten
from lightning.log.signers import checked_signers
from lightning.log.state import MAX_FUNDING_INPUTS, Channel, Proposal, Stage, State
from lightning.log.steps import Fund, Open
from lightning.log.tags import Tag
from lightning.log.updates import check_feerate
from lightning.terms import Balances, Basepoints, Limits, Side, Terms
from lightning.values import MAX_CHANNELS, MAX_HTLCS, Refusal

MIN_DUST_SATS, MAX_DUST_SATS = 354, 1_062
MAX_DELAY = 2_016


def open_channel(group: Group, state: State, step: Open) -> State:
    """Return the state with a new channel, whose id, book and key index are then used for good."""
    proposal = step.proposal
    check_verdicts(group, proposal, step.verdicts)
    for verdict in step.verdicts:
        check_not_forgotten(group, state, verdict.member, proposal)
    if state.height > proposal.last_height:
        raise Refusal(Tag.LOG_VERDICTS, f"the approval of the channel ended at height {proposal.last_height}")
    check_proposal(group, state, proposal)
    channel = Channel(proposal, checked_signers(group, proposal.book, step.signers, 0))
    return replace(
        state,
        channels=(*state.channels, channel),
        used_indexes=(*state.used_indexes, proposal.index),
        used_ids=(*state.used_ids, proposal.channel, proposal.book.id),
    )


def check_proposal(group: Group, state: State, proposal: Proposal) -> None:
    """Raise Refusal unless a proposal that has its verdicts could enter the log on top of `state`."""
    if len(state.channels) >= MAX_CHANNELS:
        raise Refusal(
            Tag.LOG_STEP, f"the wallet has {MAX_CHANNELS} channels, which is the limit", "close one"
        )
    check_unused(state.used_ids, proposal.channel, "this channel id")
    check_unused(state.used_ids, proposal.book.id, "this book")
    check_unused(state.used_indexes, proposal.index, f"key index {proposal.index}")
    check_header(proposal.book, group.network, group.key)
    _check_limits(proposal.limits, MAX_DELAY, "our")
    if proposal.limits.max_htlcs > MAX_HTLCS:
        reason = f"we take at most {MAX_HTLCS} HTLCs at once, not {proposal.limits.max_htlcs}"
        raise Refusal(Tag.TERMS, reason)
    check_feerate(proposal.feerate, proposal.bounds.max_feerate)
    check_first_balances(proposal)


def check_unused(used: Iterable[object], value: object, what: str) -> None:
    """Raise Refusal if `value` has served before. An old channel's secrets would fit a new one."""
    if value in used:
        raise Refusal(Tag.ONCE, f"{what} has served another channel")


def first_balances(proposal: Proposal) -> Balances:
    """Return the balances of both commitments 0."""
    kept, pushed = proposal.sats * 1000 - proposal.push_msat, proposal.push_msat
    ours, theirs = (kept, pushed) if proposal.we_fund else (pushed, kept)
    return Balances(ours, theirs, proposal.feerate)


def fund(group: Group, state: State, channel: Channel, step: Fund) -> tuple[Channel, bytes]:
    """Return the channel with its terms, and the id under which its funding coin is used."""
    if channel.stage is not Stage.PROPOSED:
        raise Refusal(Tag.LOG_STEP, "the channel already has a funding coin")
    proposal = channel.proposal
    # Two coins with one `channel_id` could not be told apart in messages.
    coin_id = wire_channel_id(step.txid, step.vout)
    check_unused(state.used_ids, coin_id, "this funding coin")
    check_peer(group, proposal, step.theirs, step.first_point)
    ours = Side(basepoints(group, proposal.index), proposal.limits)
    terms = Terms(step.txid, step.vout, proposal.sats, proposal.we_fund, ours, step.theirs)
    inputs = _funding_inputs(terms, step.unsigned_tx)
    funded = replace(
        channel, stage=Stage.FUNDING, terms=terms, their_next_point=step.first_point, funding_inputs=inputs
    )
    return funded, coin_id


def check_peer(group: Group, proposal: Proposal, theirs: Side, first_point: bytes) -> None:
    """Raise Refusal unless the keys and limits of the peer's `open_channel` or `accept_channel` are acceptable."""
    bounds, limits = proposal.bounds, theirs.limits
    _check_limits(limits, min(bounds.max_delay, MAX_DELAY), "the peer's")
    if limits.reserve_sats > bounds.max_reserve_sats:
        reason = f"the peer demands a reserve of {limits.reserve_sats:,} sat"
        raise Refusal(Tag.TERMS, f"{reason}, and the limit is {bounds.max_reserve_sats:,}")
    _check_keys(group, basepoints(group, proposal.index), (*astuple(theirs.keys), first_point))


def check_point(point: bytes, tag: Tag) -> None:
    """Raise Refusal unless a key or a per-commitment point of the peer is on the curve."""
    try:
        Point.from_bytes(point)
    except ValueError:
        raise Refusal(tag, "the peer sent a key that is not on the curve") from None


def _check_keys(group: Group, ours: Basepoints, theirs: Iterable[bytes]) -> None:
    our_xonly = {key[1:] for key in (group.key, *astuple(ours))}
    for key in theirs:
        check_point(key, Tag.TERMS)
        if key[1:] in our_xonly:
            raise Refusal(Tag.TERMS, "the peer names one of our keys as its own")


def _check_limits(limits: Limits, max_delay: int, whose: str) -> None:
    if not MIN_DUST_SATS <= limits.dust_sats <= MAX_DUST_SATS:
        reason = f"{whose} dust limit is {limits.dust_sats:,} sat"
        raise Refusal(Tag.DUST, f"{reason}, and must be {MIN_DUST_SATS} to {MAX_DUST_SATS:,}")
    # The delayed script ends with the delay on the stack, so a delay of 0 would burn the output.
    if not 1 <= limits.delay <= max_delay:
        reason = f"{whose} terms delay the other side's money by {limits.delay:,} blocks"
        raise Refusal(Tag.DELAY, f"{reason}, and the range is 1 to {max_delay:,}")


def check_first_balances(proposal: Proposal) -> None:
    """Raise Refusal unless the funder can pay for the first commitment, and that holds more than dust."""
    if proposal.we_fund and proposal.push_msat:
        raise Refusal(Tag.NO_PUSH, f"the channel would give the peer {proposal.push_msat:,} msat")
    kept_sats = (proposal.sats * 1000 - proposal.push_msat) // 1000
    left_sats = kept_sats - funder_pays_sats(proposal.feerate, 0)
    if left_sats < 0:
        raise Refusal(Tag.INITIAL_VALUE, f"the funder lacks {-left_sats:,} sat for the fee and the anchors")
    if max(left_sats, proposal.push_msat // 1000) < MAX_DUST_SATS:
        raise Refusal(Tag.INITIAL_VALUE, f"a channel of {proposal.sats:,} sat would hold only dust")


def _funding_inputs(terms: Terms, unsigned_tx: bytes) -> tuple[Outpoint, ...]:
    if not terms.we_fund:
        if unsigned_tx:
            raise Refusal(Tag.FUNDING_OUTPUT, "a channel that the peer funds has no transaction of ours")
        return ()
    try:
        tx = Tx.parse(unsigned_tx)
    except ValueError as fault:
        raise Refusal(Tag.FUNDING_OUTPUT, f"the funding transaction is malformed: {fault}") from None
    if tx.txid() != terms.txid or tx.outputs[terms.vout : terms.vout + 1] != (funding_output(terms),):
        raise Refusal(Tag.FUNDING_OUTPUT, "the funding transaction does not create the channel's coin")
    if len(tx.inputs) > MAX_FUNDING_INPUTS:
        reason = f"the funding transaction has {len(tx.inputs)} inputs, and the limit is {MAX_FUNDING_INPUTS}"
        raise Refusal(Tag.FUNDING_OUTPUT, f"{reason}", "consolidate the wallet's coins first")
    return tuple(spend.outpoint for spend in tx.inputs)
