"""How much each side can add to a channel: by the limits of BOLT 2, and by our cap on dust."""

from __future__ import annotations

from collections.abc import Sequence

from lightning.bolt3.commitment import funder_pays_sats, untrimmed
from lightning.log.sessions import terms_of
from lightning.log.state import Channel, State
from lightning.log.tags import Tag
from lightning.log.updates import live_ids, updated
from lightning.terms import Balances, Limits, Terms
from lightning.values import MAX_HTLCS, Refusal

LOW_BOOK_LOCKS = 256

SMALL_HTLC_SATS = 3_000
"""A smaller HTLC counts as dust: it has no output, or its two transactions on chain would cost most of it."""

MAX_DUST_EXPOSURE_SATS = 50_000


def is_book_low(channel: Channel) -> bool:
    """Return True if the channel should close before its book is used up. Exit locks run out first."""
    return (1 << channel.proposal.book.bits) - channel.next_signers.exit_lock.number <= LOW_BOOK_LOCKS


def their_next_balances(channel: Channel) -> Balances:
    """Return the balances of the peer's next commitment before our new updates, by which it judges our adds."""
    return updated(channel.theirs[-1].balances, ours=(), theirs=channel.taken)


def is_rate_high(channel: Channel, balances: Balances) -> bool:
    """Return True if the funding peer has set a rate above `commitment_rate`, at which we add no HTLC."""
    return balances.feerate > channel.proposal.bounds.max_feerate


def check_adds(channel: Channel, amounts_msat: Sequence[int]) -> None:
    """Raise Refusal unless the peer must accept new HTLCs of these amounts, whatever else our `sign` holds."""
    terms, balances, total_msat = terms_of(channel), their_next_balances(channel), sum(amounts_msat)
    limits = terms.theirs.limits
    if is_book_low(channel):
        raise Refusal(Tag.BOOK_USED_UP, "the channel's book is nearly used up", "close the channel")
    if is_rate_high(channel, balances):
        raise Refusal(
            Tag.FEE_RANGE, "the peer's fee rate is above commitment_rate, so the channel cannot pay"
        )
    if len(amounts_msat) > (slots := free_slots(terms, balances, by_us=True)):
        raise Refusal(Tag.HTLC_COUNT, f"the channel can take {slots} more HTLCs of ours")
    if min(amounts_msat) < (least_msat := max(1, limits.htlc_min_msat)):
        raise Refusal(Tag.HTLC_IN_FLIGHT, f"the peer takes no HTLC below {least_msat:,} msat")
    if total_msat > (most_msat := _below_in_flight_msat(limits, balances, by_us=True)):
        raise Refusal(Tag.HTLC_IN_FLIGHT, f"the peer takes only {most_msat:,} msat more in open HTLCs")
    if total_msat > (most_msat := _above_reserve_msat(terms, balances, len(amounts_msat), by_us=True)):
        raise Refusal(Tag.RESERVE, f"the channel has only {most_msat:,} msat above our reserve and the fee")
    outputs = sum(msat // 1000 >= _lower_dust_sats(terms) for msat in amounts_msat)
    if outputs and not _can_receiver_pay(terms, balances, outputs, by_us=True):
        raise Refusal(Tag.RESERVE, "the peer pays the channel's fee, and cannot afford another HTLC output")


def free_slots(terms: Terms, balances: Balances, *, by_us: bool) -> int:
    """Return how many more HTLCs one side may add."""
    most = min(_binding(terms, by_us).max_htlcs, MAX_HTLCS)
    return max(0, most - sum(htlc.is_ours == by_us for htlc in balances.htlcs))


def largest_htlc_msat(terms: Terms, balances: Balances, *, by_us: bool) -> int:
    """Return the largest HTLC that one side can add, once it has a free slot."""
    limits = _binding(terms, by_us)
    most_msat = min(
        _below_in_flight_msat(limits, balances, by_us=by_us),
        _above_reserve_msat(terms, balances, 1, by_us=by_us),
    )
    if not _can_receiver_pay(terms, balances, 1, by_us=by_us):
        most_msat = min(most_msat, _lower_dust_sats(terms) * 1000 - 1)
    return most_msat if most_msat >= limits.htlc_min_msat else 0


def dust_cap_msat(channel: Channel) -> int:
    """Return the most that a channel may hold in dust: a tenth of it, but one small HTLC at least."""
    return 1000 * max(SMALL_HTLC_SATS, min(MAX_DUST_EXPOSURE_SATS, channel.proposal.sats // 10))


def dust_msat(state: State, channel: Channel) -> int:
    """Return the sum of the small HTLCs that we have added or accepted, and would lose if the channel closed."""
    incoming = live_ids(channel, is_ours=False) if state.accepted else set()
    parts = [part for paying in state.payments for part in paying.parts]
    parts += [part for accepted in state.accepted for part in accepted.parts if part.id in incoming]
    return sum(part.msat for part in parts if part.channel == channel.id and is_small(part.msat))


def check_dust(state: State, channel: Channel, amounts_msat: Sequence[int]) -> None:
    """Raise Refusal if adding or accepting HTLCs of these amounts would exceed the channel's cap on dust."""
    more_msat = sum(filter(is_small, amounts_msat))
    if more_msat and (total_msat := dust_msat(state, channel) + more_msat) > dust_cap_msat(channel):
        reason = f"the channel would hold {total_msat:,} msat in HTLCs too small to claim on chain"
        raise Refusal(Tag.DUST, f"{reason}, and the limit is {dust_cap_msat(channel):,}")


def is_small(msat: int) -> bool:
    """Return True if an HTLC of this amount counts towards the cap on dust."""
    return msat < SMALL_HTLC_SATS * 1000


def _binding(terms: Terms, by_us: bool) -> Limits:
    """Return the limits that bind the sender of an HTLC, which are those that its receiver announced."""
    return (terms.theirs if by_us else terms.ours).limits


def _lower_dust_sats(terms: Terms) -> int:
    return min(terms.ours.limits.dust_sats, terms.theirs.limits.dust_sats)


def _outputs(terms: Terms, balances: Balances) -> int:
    return len(untrimmed(balances, _lower_dust_sats(terms)))


def _below_in_flight_msat(limits: Limits, balances: Balances, *, by_us: bool) -> int:
    return max(0, limits.in_flight_msat - sum(htlc.msat for htlc in balances.htlcs if htlc.is_ours == by_us))


def _above_reserve_msat(terms: Terms, balances: Balances, adds: int, *, by_us: bool) -> int:
    kept_sats = _binding(terms, by_us).reserve_sats
    if terms.we_fund == by_us:
        outputs = _outputs(terms, balances) + adds
        # BOLT 2's fee spike buffer: twice the rate, and one more HTLC.
        kept_sats += funder_pays_sats(2 * balances.feerate, outputs + 1)
        if by_us:
            # The peer's adds may cross ours. A commitment whose fee we cannot pay would block every settle.
            crossing = free_slots(terms, balances, by_us=False)
            kept_sats = max(kept_sats, funder_pays_sats(balances.feerate, outputs + crossing))
    return max(0, (balances.ours_msat if by_us else balances.theirs_msat) - kept_sats * 1000)


def _can_receiver_pay(terms: Terms, balances: Balances, outputs: int, *, by_us: bool) -> bool:
    """Return False if the receiver is the funder, and the fee of more outputs would take it below its reserve."""
    if terms.we_fund == by_us:
        return True
    fee_sats = funder_pays_sats(balances.feerate, _outputs(terms, balances) + outputs)
    has_msat = balances.theirs_msat if by_us else balances.ours_msat
    return has_msat >= (fee_sats + _binding(terms, not by_us).reserve_sats) * 1000
