"""Applies the updates of BOLT 2 to the balances of a commitment, and judges the peer's as their receiver does."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from lightning.bolt3.commitment import funder_pays_sats, untrimmed
from lightning.log.state import Add, Bounds, Channel, Fail, SetFee, Update
from lightning.log.tags import Tag
from lightning.terms import Balances, Htlc, Limits, Terms
from lightning.values import Refusal

MIN_FEERATE = 253
BADONION = 0x8000
"""BOLT 2 demands this bit in the code of `update_fail_malformed_htlc`."""

_FIRST_TIMESTAMP = 500_000_000


def updated(balances: Balances, *, ours: Iterable[Update], theirs: Iterable[Update]) -> Balances:
    """Return the balances after updates that have been checked, except for whether their senders can pay."""
    for update in ours:
        balances = _after(balances, update, by_us=True)
    for update in theirs:
        balances = _after(balances, update, by_us=False)
    return balances


def without_replaced_fees(updates: Sequence[Update]) -> tuple[Update, ...]:
    """Keep only the last fee rate, so that a peer which never revokes cannot make the state grow."""
    fees = [update for update in updates if isinstance(update, SetFee)]
    return (*(update for update in updates if not isinstance(update, SetFee)), *fees[-1:])


def check_theirs(channel: Channel, updates: Iterable[Update]) -> int:
    """Check each update of the peer by itself, and return the id of its next HTLC."""
    next_id = channel.their_next_htlc_id
    for update in updates:
        match update:
            case Add(htlc=htlc):
                _check_add(htlc, next_id, channel.proposal.limits)
                next_id += 1
            case SetFee(feerate=feerate):
                if channel.proposal.we_fund:
                    raise Refusal(Tag.FEE_RANGE, "the peer set the fee rate of a channel that we fund")
                check_feerate(feerate, channel.proposal.bounds)
            case Fail(id=htlc_id):
                raise Refusal(Tag.COMMITMENT, f"the peer failed HTLC {htlc_id}, which we did not offer")
    return next_id


def check_ours(channel: Channel, updates: Iterable[Update]) -> None:
    """Raise Refusal unless each of our updates fails another irrevocable HTLC of the peer."""
    open_ids = {htlc.id for htlc in irrevocable_incoming(channel)}
    for update in updates:
        match update:
            case Add():
                raise Refusal(Tag.PAYMENT_APPROVED, "this release makes no payments through channels")
            case SetFee():
                raise Refusal(Tag.FEE_RANGE, "this release never changes a channel's fee rate")
            case Fail(id=htlc_id, code=code):
                if htlc_id not in open_ids:
                    raise Refusal(
                        Tag.HTLC_ONE_USE, f"HTLC {htlc_id} is not irrevocable, or is already failed"
                    )
                if not code & BADONION:
                    raise Refusal(Tag.COMMITMENT, f"failure code {code:#06x} lacks the bit BADONION")
                open_ids.remove(htlc_id)


def live_balances(channel: Channel) -> list[Balances]:
    """Return the balances of every live commitment of both sides."""
    return [ours.balances for ours in channel.ours] + [theirs.balances for theirs in channel.theirs]


def irrevocable_incoming(channel: Channel) -> tuple[Htlc, ...]:
    """Return the peer's HTLCs that every live commitment of both sides has."""
    live = live_balances(channel)
    first = live[0].htlcs if live else ()
    return tuple(htlc for htlc in first if not htlc.is_ours and all(htlc in each.htlcs for each in live))


def check_feerate(feerate: int, bounds: Bounds) -> None:
    """Raise Refusal for a rate that is not relayed, or that would burn the funder's balance."""
    if not MIN_FEERATE <= feerate <= bounds.max_feerate:
        reason = f"the commitment's fee rate is {feerate:,} sat/kw"
        raise Refusal(Tag.FEE_RANGE, f"{reason}, and the range is {MIN_FEERATE} to {bounds.max_feerate:,}")


def check_incoming(limits: Limits, balances: Balances) -> None:
    """Raise Refusal unless the peer's HTLCs in our commitment keep our limits."""
    incoming = [htlc.msat for htlc in balances.htlcs if not htlc.is_ours]
    if len(incoming) > limits.max_htlcs:
        reason = f"the peer has {len(incoming)} HTLCs open, and our limit is {limits.max_htlcs}"
        raise Refusal(Tag.HTLC_COUNT, reason)
    if sum(incoming) > limits.in_flight_msat:
        reason = f"the peer's HTLCs hold {sum(incoming):,} msat, and our limit is {limits.in_flight_msat:,}"
        raise Refusal(Tag.HTLC_IN_FLIGHT, reason)


def check_reserve(terms: Terms, before: Balances, after: Balances) -> None:
    """Raise Refusal if new HTLCs take the peer below its reserve in our commitment."""
    dust_sats, reserve_sats = terms.ours.limits.dust_sats, terms.ours.limits.reserve_sats
    had_msat, has_msat = (_spendable_msat(terms, each, dust_sats)[1] for each in (before, after))
    # A fee rate may leave the funder below its reserve, and lnd then adds as long as its balance does not fall.
    if after.theirs_msat < 0 or has_msat < min(had_msat, reserve_sats * 1000):
        raise Refusal(Tag.RESERVE, f"the peer's HTLCs leave it less than its reserve of {reserve_sats:,} sat")


def check_fee_paid(terms: Terms, balances: Balances, dust_sats: int) -> None:
    """Raise Refusal unless the funder can pay the fee and the anchors of a commitment with this dust limit."""
    if min(_spendable_msat(terms, balances, dust_sats)) < 0:
        raise Refusal(Tag.FEE_RANGE, f"the funder cannot pay the commitment at {balances.feerate:,} sat/kw")


def _spendable_msat(terms: Terms, balances: Balances, dust_sats: int) -> tuple[int, int]:
    paid_msat = 1000 * funder_pays_sats(balances.feerate, len(untrimmed(balances, dust_sats)))
    our_msat, their_msat = (paid_msat, 0) if terms.we_fund else (0, paid_msat)
    return balances.ours_msat - our_msat, balances.theirs_msat - their_msat


def _check_add(htlc: Htlc, next_id: int, limits: Limits) -> None:
    if htlc.is_ours:
        raise Refusal(Tag.PAYMENT_APPROVED, "the peer's updates add an HTLC at our cost")
    if htlc.id != next_id:
        raise Refusal(Tag.COMMITMENT, f"the peer's next HTLC has id {next_id}, not {htlc.id}")
    if htlc.expiry >= _FIRST_TIMESTAMP:
        raise Refusal(Tag.COMMITMENT, f"HTLC {htlc.id} expires at a time instead of a block")
    if htlc.msat < (least_msat := max(1, limits.htlc_min_msat)):
        raise Refusal(Tag.HTLC_IN_FLIGHT, f"HTLC {htlc.id} has {htlc.msat:,} msat, less than {least_msat:,}")


def _after(balances: Balances, update: Update, *, by_us: bool) -> Balances:
    match update:
        case Add(htlc=htlc):
            return _credit(replace(balances, htlcs=(*balances.htlcs, htlc)), -htlc.msat, to_us=by_us)
        case Fail(id=htlc_id):
            (failed,) = (htlc for htlc in balances.htlcs if (htlc.is_ours, htlc.id) == (not by_us, htlc_id))
            kept = tuple(htlc for htlc in balances.htlcs if htlc is not failed)
            return _credit(replace(balances, htlcs=kept), failed.msat, to_us=failed.is_ours)
        case SetFee(feerate=feerate):
            return replace(balances, feerate=feerate)
        case _:
            raise Refusal(Tag.LOG_STEP, "version 1 of the rules has no payments")


def _credit(balances: Balances, msat: int, *, to_us: bool) -> Balances:
    if to_us:
        return replace(balances, ours_msat=balances.ours_msat + msat)
    return replace(balances, theirs_msat=balances.theirs_msat + msat)
