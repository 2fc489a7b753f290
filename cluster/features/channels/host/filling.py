"""Adds to each entry the steps that follow from the state: preimages, facts, accepts, forwards, payments, signs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from hashlib import sha256

from msgspec.structs import replace

from cluster.features.channels.host.forwarding.forwarder import Forwarder
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.receiving.receiving import Failure, Receiver
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.host.updating import signing
from cluster.features.channels.host.updating.fee_following import FeeFollower
from cluster.features.channels.host.updating.htlc_facts import htlc_facts
from cluster.features.channels.host.updating.htlcs import Outgoing, PayerSide
from lightning.log import fee_rates, queries
from lightning.log.state import Add, Channel, Fail, SetFee, State
from lightning.log.steps import Sign, Take
from lightning.log.validator import known_channel
from lightning.terms import Htlc
from lightning.values import Refusal


def fill(
    wallet: WalletParts,
    receiver: Receiver,
    forwarder: Forwarder,
    payer: PayerSide,
    fees: FeeFollower,
    entry: NextEntry,
) -> None:
    """Complete an entry that has the steps for which jobs wait."""
    rates = fees.updates(entry.state)
    takes = (step.offered.channel for step in entry.steps if isinstance(step, Take))
    due = dict.fromkeys((*(channel.id for channel in wallet.with_updates.of(entry.state)), *takes, *rates))
    signable = _signable(wallet, entry, filter(None, map(entry.state.channel, due)))

    @cache
    def usable() -> list[Channel]:
        others = _signable(wallet, entry, (it for it in entry.state.channels if it.id not in due))
        ready = {hosted.id for hosted in (*signable, *others) if hosted.takes_htlcs}.difference(rates)
        return [channel for channel in entry.state.channels if channel.id in ready]

    facts = htlc_facts(wallet, entry.state)
    if entry.steps or facts or wallet.preimages.is_overdue(wallet.expects_answer):
        entry.add_each(wallet.preimages.steps(entry.state))
    entry.add_each(facts)
    forwarded = forwarder.advance(entry, usable)
    receiver.decide(entry)
    forwarder.start(entry)
    outgoing = [*payer.fill(entry, usable), *forwarded]
    signable += [
        wallet.channels[key] for key in dict.fromkeys(it.channel for it in outgoing) if key not in due
    ]
    # If the entry cannot hold every `sign`, the channels that have waited longest get theirs.
    for hosted in sorted(signable, key=lambda each: known_channel(entry.state, each.id).signed_at):
        adds = [htlc for htlc in outgoing if htlc.channel == hosted.id]
        channel = known_channel(entry.state, hosted.id)
        failures = receiver.failures(hosted.id) | forwarder.failures(channel)
        may_wait = not (adds or failures or hosted.id in rates) and forwarder.batches.delays_sign(channel)
        if may_wait and not queries.settles_due(entry.state, channel):
            continue
        for htlc, refusal in _sign(hosted, entry, failures, adds, rates.get(hosted.id)):
            if not htlc.verdicts:  # a forward is checked again for the next entry
                payer.dropped(htlc, refusal)
    fees.note_signed(entry.state, rates)


def _signable(wallet: WalletParts, entry: NextEntry, channels: Iterable[Channel]) -> list[Hosted]:
    # With its `take`, the point of the peer's commitment 1 is in the log before the peer stops repeating it.
    taking = {step.offered.channel for step in entry.steps if isinstance(step, Take)}
    return [
        hosted
        for channel in channels
        if queries.may_sign(channel) and (hosted := wallet.channels.get(channel.id)) is not None
        if (channel.their_next_point or hosted.note.second_point)
        and (channel.id in taking or hosted.is_talking)
        and not _waits(hosted, entry.state, is_taking=channel.id in taking)
    ]


def _waits(hosted: Hosted, state: State, *, is_taking: bool) -> bool:
    talk, now_ms = hosted.talk, hosted.wallet.context.now_ms
    if talk is None:
        return False
    if is_taking:
        talk.pacing.note_taken(talk.inbox, now_ms)
    return talk.pacing.waits(queries.open_parts(state, hosted.id), now_ms, is_answering=bool(talk.updates))


def _sign(
    hosted: Hosted,
    entry: NextEntry,
    failures: Mapping[int, Failure],
    outgoing: Sequence[Outgoing],
    rate: SetFee | None,
) -> list[tuple[Outgoing, Refusal]]:
    """Add a channel's `sign` if it would bring the peer anything new. Return the HTLCs that it leaves out."""
    channel = known_channel(entry.state, hosted.id)
    point = None if channel.their_next_point else hosted.note.second_point
    fails = (Fail(htlc_id, failure.code) for htlc_id, failure in failures.items())
    bare = Sign(
        hosted.id, (*queries.settles_due(entry.state, channel), *fails, *([rate] if rate else ())), point
    )
    kept, dropped = _add_sign(hosted, entry, bare, outgoing)
    if (signed := known_channel(entry.state, hosted.id)).theirs != channel.theirs:
        onions = {htlc_id: htlc.onion for htlc_id, htlc in enumerate(kept, channel.our_next_htlc_id)}
        reasons = {htlc_id: failure.reason for htlc_id, failure in failures.items() if not failure.code}
        hosted.wallet.onions.keep_signed(hosted.id, onions, reasons)
        signing.ask_nonces_ahead(hosted, signed)
        if (talk := hosted.talk) is not None:
            added = range(channel.our_next_htlc_id, signed.our_next_htlc_id)
            talk.pacing.note_added(added, hosted.wallet.context.now_ms)
    return dropped


def _add_sign(
    hosted: Hosted, entry: NextEntry, bare: Sign, outgoing: Sequence[Outgoing]
) -> tuple[Sequence[Outgoing], list[tuple[Outgoing, Refusal]]]:
    """Add a `sign` with as many HTLCs as the rules allow. Return those, and the others with the reason."""
    channel = known_channel(entry.state, hosted.id)
    with suppress(Refusal):
        if outgoing:
            entry.add(_with_adds(channel, bare, outgoing))
            return outgoing, []
    kept, dropped = list[Outgoing](), []
    for htlc in outgoing:
        try:
            entry.state_after(_with_adds(channel, bare, [*kept, htlc]))
            kept.append(htlc)
        except Refusal as refusal:
            dropped.append((htlc, refusal))
    try:
        if kept or bare.updates or channel.taken:
            entry.add(_with_adds(channel, bare, kept))
    except Refusal as refusal:
        # Our own updates follow from the state, so the peer's have made its commitment invalid.
        # A fee above the cap only waits, since a later rate replaces it.
        may_pass = refusal.tag == Trouble.ENTRY_FULL or fee_rates.excess(channel) is not None
        if not may_pass and (talk := hosted.talk) is not None:
            talk.refuse(refusal)
    return kept, dropped


def _with_adds(channel: Channel, bare: Sign, outgoing: Sequence[Outgoing]) -> Sign:
    adds = (
        Add(
            Htlc(True, htlc_id, each.msat, each.payment_hash, each.expiry, sha256(each.onion).digest()),
            payment=None if each.verdicts else each.payment,
            forward=each.payment if each.verdicts else None,
        )
        for htlc_id, each in enumerate(outgoing, channel.our_next_htlc_id)
    )
    verdicts = tuple(each.verdicts for each in outgoing if each.verdicts)
    return replace(bare, updates=(*bare.updates, *adds), verdicts=verdicts)
