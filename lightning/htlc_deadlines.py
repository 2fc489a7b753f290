"""Decides when HTLCs force an exit, and what a mined commitment says about those that we have offered."""

from __future__ import annotations

from collections.abc import Container, Iterator

from msgspec.structs import replace

from lightning.bolt3 import commitment, shachain
from lightning.duties import SETTLED_DEPTH, our_commitment
from lightning.group import Group
from lightning.htlc_duties import HtlcOutputs, transactions_before
from lightning.log.capacity import is_small
from lightning.log.commitments import is_vouched
from lightning.log.failing import failed_parts, paying_channels
from lightning.log.forwarding import open_in
from lightning.log.paying import open_ids
from lightning.log.queries import is_at_rest
from lightning.log.receiving import EXIT_BLOCKS, REACH_BLOCKS
from lightning.log.state import Channel, Part, Settle, State
from lightning.log.steps import Certificate, Fact, FactKind
from lightning.sightings import Sight, Trace
from lightning.terms import Htlc

GRACE_BLOCKS = 144
"""How long after its expiry an HTLC of our payment may stay. Waiting loses nothing, and an exit costs fees."""

EARLIER_BLOCKS = (0, REACH_BLOCKS, 2 * REACH_BLOCKS)
"""How much earlier an incoming HTLC forces an exit, by the number of transactions that can go before its claim.

Members may have to reach each other again for each of them. Only its own size counts, because a host can add larger
HTLCs until the exit.
"""

GIVE_UP_BLOCKS = 36
"""How long after its expiry and its commitment a small output of ours may be unspent before it counts as gone."""


def live_htlcs(channel: Channel) -> set[Htlc]:
    """Return the HTLCs that any live commitment of either side has."""
    balances = [ours.balances for ours in channel.ours] + [theirs.balances for theirs in channel.theirs]
    return {htlc for each in balances for htlc in each.htlcs}


def htlcs_in_flight(channel: Channel) -> set[Htlc]:
    """Return the HTLCs to show to the owner. The last revocation of a payment may enter the log much later."""
    return set() if is_at_rest(channel) else live_htlcs(channel)


def has_revoked_its_htlcs(group: Group, certificate: Certificate | None, channel: Channel | None) -> bool:
    """Return True if only a commitment of ours has HTLCs, and w members vouch that it can never be signed.

    That counts in the state with the next entry, but a host that stops before it must not cause an exit.
    """
    if certificate is None or channel is None or len(channel.theirs) > 1:
        return False
    return is_at_rest(channel) and is_vouched(group, certificate, channel)


def overdue(state: State, tip: int) -> set[bytes]:
    """Return the ids of the channels that must exit at this height of the chain, because of an HTLC that they have.

    A small HTLC forces none: the exit would cost more, and the cap on dust bounds what waiting can lose.
    Nor does one of ours that the peer has settled, if the peer went away before its last revocation.
    """
    due = set()
    for channel in paying_channels(state):
        late = [htlc for htlc in _large_offered(channel) if tip >= htlc.expiry + GRACE_BLOCKS]
        if any(htlc.id in open_ids(state, channel.id) for htlc in late):
            due.add(channel.id)
    return due | {part.channel for part in incoming_parts(state) if _forces_exit(state, part, tip)}


def payment_expiries(state: State, channel_id: bytes) -> set[int]:
    """Return the expiries of those HTLCs of our own payments that can force a channel's exit."""
    if (channel := state.channel(channel_id)) is None:
        return set()
    ids = open_ids(state, channel_id).difference(open_in(state, channel_id))
    return {htlc.expiry for htlc in _large_offered(channel) if htlc.id in ids}


def without_payments(state: State) -> State:
    """Return a state for `overdue` in which only accepted and forwarded HTLCs force an exit."""
    return replace(state, payments=())


def _large_offered(channel: Channel) -> Iterator[Htlc]:
    return (htlc for htlc in live_htlcs(channel) if htlc.is_ours and not is_small(htlc.msat))


def _forces_exit(state: State, part: Part, tip: int) -> bool:
    before = transactions_before(part.msat // 1000)
    if part.expiry - tip > EXIT_BLOCKS + EARLIER_BLOCKS[before] or is_small(part.msat):
        return False
    channel = state.channel(part.channel)
    return channel is not None and any(not it.is_ours and it.id == part.id for it in live_htlcs(channel))


def incoming_parts(state: State) -> list[Part]:
    """Return the peers' HTLCs that are accepted or forwarded, and so are not free to fail."""
    accepted = [part for each in state.accepted for part in each.parts]
    return accepted + [held.forward.incoming for held in state.forwards]


def htlc_facts(certified: State, channel: Channel, outputs: HtlcOutputs, sight: Sight) -> Iterator[Fact]:
    """Yield what a member can state about the open HTLCs of ours in a channel of its `certified` state."""
    closing = outputs.trace.closing
    if closing is None or not outputs.is_followed or sight.depth(closing.height) < SETTLED_DEPTH:
        return
    ids = open_ids(certified, channel.id)
    for htlc in sorted(live_htlcs(channel), key=lambda htlc: htlc.id):
        if htlc.is_ours and htlc.id in ids and (kind := _fate(channel, htlc, outputs, sight)):
            yield Fact(channel.id, kind, htlc.id)


def failure_facts(
    certified: State, channel: Channel, outputs: HtlcOutputs | None, sight: Sight
) -> Iterator[Fact]:
    """Yield, for a fresh view, that each failed HTLC is gone unless the peer may have its money on chain.

    The `certified` state has the secret of every commitment with that HTLC, so justice keeps the fact true.
    """
    parts = failed_parts(certified, channel)
    if not parts or not is_conclusive(sight.traces[channel.id], outputs):
        return
    revoked = outputs if outputs is not None and _may_have_failed_htlcs(channel, outputs) else None
    for part, payment in parts:
        if revoked is None or not is_held_by_peer(revoked, {payment.payment_hash}, sight.tip):
            yield Fact(channel.id, FactKind.HTLC_GONE, part.id)


def is_conclusive(trace: Trace, outputs: HtlcOutputs | None) -> bool:
    """Return True if a trace shows the funding coin unspent, or spent by a close that the member can place."""
    if trace.closing is None:
        return trace.funding is not None and not trace.has_gap
    return not trace.has_gap and (outputs is not None or not commitment.is_marked(trace.closing.tx))


def _may_have_failed_htlcs(channel: Channel, outputs: HtlcOutputs) -> bool:
    # Only its number identifies a live commitment of the peer, who can repeat a point.
    number = commitment.number_of(outputs.trace.watch.terms, outputs.tx)
    return not outputs.is_ours and all(theirs.number != number for theirs in channel.theirs)


def is_held_by_peer(outputs: HtlcOutputs, hashes: Container[bytes], tip: int) -> bool:
    """Return True if the peer may have taken our HTLC of such a hash, and justice is not 6 blocks deep.

    A small output does not count: its justice may never pay its fee, and the cap on dust bounds the loss.
    """
    delay = outputs.trace.watch.terms.ours.limits.delay
    for vout in outputs.vouts:
        if outputs.trace.taker(vout) is None or is_small(1000 * outputs.tx.outputs[vout].sats):
            continue
        clue, second = outputs.clues.get(vout), outputs.trace.second(vout)
        if clue is not None and not (clue.is_ours and clue.payment_hash in hashes):
            continue
        if not outputs.is_followed:
            return True
        # Only the revocation key can spend a second level before its delay. Anybody can pay to our address.
        if second is not None and not (
            second.taken and second.taken.height < min(second.height + delay, tip + 2 - SETTLED_DEPTH)
        ):
            return True
    return False


def _fate(channel: Channel, htlc: Htlc, outputs: HtlcOutputs, sight: Sight) -> FactKind | None:
    """Return what became of an HTLC. Equal HTLCs have equal outputs, so it is only what became of them all."""
    vouts = [
        vout
        for vout, clue in outputs.clues.items()
        if (clue.is_ours, clue.payment_hash, clue.expiry) == (True, htlc.payment_hash, htlc.expiry)
        and outputs.tx.outputs[vout].sats == htlc.msat // 1000
    ]
    takers = {vout: taken for vout in vouts if (taken := outputs.trace.taker(vout))}
    # Its claim may never pay its fee. It is then lost like an HTLC without an output, within the same cap.
    is_given_up = is_small(htlc.msat) and sight.tip >= max(htlc.expiry, outputs.height) + GIVE_UP_BLOCKS
    is_spent = len(takers) == len(vouts)
    if not (is_spent or is_given_up) or any(sight.depth(t.height) < SETTLED_DEPTH for t in takers.values()):
        return None
    ours = list(map(outputs.is_taken_by_us, takers))
    if is_spent and ours and not any(ours):
        return FactKind.HTLC_CLAIMED
    is_settled = any(
        isinstance(update, Settle) and update.id == htlc.id for update in channel.taken + channel.returned
    )
    # A commitment outside the certified state may lack the HTLC because it has paid it out.
    is_complete = outputs.clues.keys() >= set(outputs.vouts) and _is_certified(channel, outputs)
    return FactKind.HTLC_GONE if all(ours) and is_complete and not is_settled else None


def _is_certified(channel: Channel, outputs: HtlcOutputs) -> bool:
    terms = outputs.trace.watch.terms
    if outputs.is_ours:
        return our_commitment(channel, outputs.txid) is not None
    number = commitment.number_of(terms, outputs.tx)
    # A member can know the secret of a commitment that the certified state still has as live.
    if outputs.is_revoked and number is not None and shachain.secret(channel.their_secrets, number):
        trees = commitment.trees(terms, outputs.point, is_ours=False)
        # Without an anchor of that point, it is a commitment of ours with the same number.
        anchors = trees.local_anchor.script, trees.remote_anchor.script
        return any(output.script in anchors for output in outputs.tx.outputs)
    theirs = (commitment.build(terms, t.balances, t.number, t.point, is_ours=False) for t in channel.theirs)
    return any(built.tx.txid() == outputs.txid for built in theirs)
