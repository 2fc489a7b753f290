"""The rules for a change of a channel's fee rate, by the peer or by us. Rates are in sat per 1,000 weight.

`Bounds.max_feerate` is the policy's `commitment_rate` when the channel was opened.

Only a revoked commitment of a funding peer can pay a miner with our money. So above that rate we add no HTLC, and
`sign` caps the fee of the peer's commitment.
"""

from __future__ import annotations

from collections.abc import Sequence

from lightning.bolt3.commitment import ANCHOR_SATS, BASE_WEIGHT, HTLC_WEIGHT, untrimmed
from lightning.log import capacity
from lightning.log.sessions import terms_of
from lightning.log.state import Add, Channel, SetFee, Update
from lightning.log.tags import Tag
from lightning.log.updates import check_fee_paid
from lightning.terms import Balances
from lightning.values import MAX_HTLCS, Refusal

MAX_PEER_FEERATE = 500_000
"""2,000 sat/vB. Bitcoin Core refuses to broadcast above 10,000 sat/vB, which would stop our exit."""


# Where the peer funds.


def cap_sats(channel: Channel) -> int:
    """Return the most that the peer's commitment may pay at a rate above `commitment_rate`."""
    proposal = channel.proposal
    return min(proposal.bounds.max_feerate * _weight(2 * MAX_HTLCS) // 1000, proposal.sats // 10)


def check_cap(channel: Channel, balances: Balances) -> None:
    """Raise Refusal if the peer's commitment pays too much. Once it is revoked, its fee may be our money."""
    if capacity.is_rate_high(channel, balances) and (fee_sats := _fee_sats(channel, balances)) > cap_sats(
        channel
    ):
        reason = f"at {balances.feerate / 250:,g} sat/vB the peer's commitment would pay {fee_sats:,} sat"
        raise Refusal(Tag.FEE_RANGE, f"{reason}, and the channel's cap is {cap_sats(channel):,} sat")


def is_high(channel: Channel) -> bool:
    """Return True if the peer's newest rate is above `commitment_rate`."""
    return bool(channel.ours) and capacity.is_rate_high(channel, channel.ours[-1].balances)


def excess(channel: Channel) -> Refusal | None:
    """Return why a high rate keeps us from signing the peer's updates, or None."""
    if not channel.taken or not is_high(channel):
        return None
    terms, balances = terms_of(channel), capacity.their_next_balances(channel)
    try:
        check_cap(channel, balances)
        check_fee_paid(terms, balances, terms.theirs.limits.dust_sats)
    except Refusal as refusal:
        return refusal
    return None


def is_full(channel: Channel) -> bool:
    """Return True if one more HTLC output would take the fee of the peer's commitment above the cap."""
    return is_high(channel) and _fee_sats(channel, capacity.their_next_balances(channel), 1) > cap_sats(
        channel
    )


def _fee_sats(channel: Channel, balances: Balances, more_outputs: int = 0) -> int:
    outputs = len(untrimmed(balances, terms_of(channel).theirs.limits.dust_sats))
    return balances.feerate * _weight(outputs + more_outputs) // 1000


# Where we fund.


def check_ours(channel: Channel, updates: Sequence[Update]) -> None:
    """Raise Refusal unless our `sign` may set the rate that it holds, if any."""
    rates = [update.feerate for update in updates if isinstance(update, SetFee)]
    if not rates:
        return
    if not channel.proposal.we_fund:
        raise Refusal(Tag.FEE_RANGE, "the peer funds the channel, so only the peer sets its fee rate")
    check_single(channel, len(rates))
    check_no_adds(updates)
    check_range(channel, rates[-1])
    check_affordable(channel, rates[-1])


def is_changing(channel: Channel) -> bool:
    """Return True if the peer has a rate of ours that our commitment lacks."""
    return any(isinstance(update, SetFee) for update in channel.acked)


def check_single(channel: Channel, count: int) -> None:
    """Raise Refusal for a second rate. `sign` and `revoked` alone could grow `acked` until no state decodes."""
    if count > 1 or is_changing(channel):
        raise Refusal(Tag.FEE_RANGE, "we set one fee rate, and the next only once our commitment has it")


def check_no_adds(updates: Sequence[Update]) -> None:
    """Raise Refusal for HTLCs beside a rate, since each is judged by the balance without the other."""
    if any(isinstance(update, Add) for update in updates):
        raise Refusal(Tag.FEE_RANGE, "a commitment that sets the fee rate adds no HTLC of ours")


def check_range(channel: Channel, feerate: int) -> None:
    """Raise Refusal for a rate that makes an exit harder to confirm, or dearer, than members have approved."""
    least, most = channel.proposal.feerate, channel.proposal.bounds.max_feerate
    if not least <= feerate <= most:
        reason = f"our fee rate is {feerate:,} sat/kw, and the channel's range is {least:,} to {most:,}"
        raise Refusal(Tag.FEE_RANGE, reason)


def check_affordable(channel: Channel, feerate: int) -> None:
    """Raise Refusal for a rise after which the peer's HTLCs could make a fee that we cannot pay."""
    if feerate > (most := most_affordable(channel)):
        reason = f"our balance keeps its reserve and the fee of {MAX_HTLCS} more HTLCs up to {most:,} sat/kw"
        raise Refusal(Tag.RESERVE, f"{reason}, and not at {feerate:,}")


def most_affordable(channel: Channel) -> int:
    """Return the highest rate that we may set. The present one is always allowed."""
    return max(channel.theirs[-1].balances.feerate, covered_feerate(channel))


def covered_feerate(channel: Channel) -> int:
    """Return the highest rate that leaves our reserve when the peer fills its places."""
    balances = capacity.their_next_balances(channel)
    kept_sats = terms_of(channel).theirs.limits.reserve_sats + 2 * ANCHOR_SATS
    weight = _weight(sum(htlc.is_ours for htlc in balances.htlcs) + MAX_HTLCS)
    return (balances.ours_msat // 1000 - kept_sats) * 1000 // weight


def _weight(outputs: int) -> int:
    return BASE_WEIGHT + HTLC_WEIGHT * outputs
