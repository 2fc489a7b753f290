"""Applies the updates of BOLT 2 to the balances of a commitment, and judges the peer's as their receiver does."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from lightning.bolt3.commitment import funder_pays_sats, untrimmed
from lightning.log.state import Add, Channel, Fail, SetFee, Settle, Update
from lightning.log.tags import Tag
from lightning.preimages import hash_of
from lightning.terms import Balances, Htlc, Limits, Terms
from lightning.values import Refusal

MIN_FEERATE = 253
BADONION = 0x8000
"""BOLT 2 demands this bit in the code of `update_fail_malformed_htlc`."""

_FIRST_TIMESTAMP = 500_000_000


def updated(balances: Balances, *, ours: Iterable[Update], theirs: Iterable[Update]) -> Balances:
    """Return the balances after updates that have been checked, except for whether their senders can pay."""
    msat, feerate = {True: balances.ours_msat, False: balances.theirs_msat}, balances.feerate
    htlcs = {(htlc.is_ours, htlc.id): htlc for htlc in balances.htlcs}
    for by_us, updates in ((True, ours), (False, theirs)):
        for update in updates:
            match update:
                case Add(htlc=htlc):
                    htlcs[by_us, htlc.id] = htlc
                    msat[by_us] -= htlc.msat
                case Fail():
                    msat[not by_us] += htlcs.pop((not by_us, update.id)).msat
                case Settle():
                    msat[by_us] += htlcs.pop((not by_us, update.id)).msat
                case SetFee():
                    feerate = update.feerate
    return Balances(msat[True], msat[False], feerate, tuple(htlcs.values()))


def without_replaced_fees(updates: Sequence[Update]) -> tuple[Update, ...]:
    """Keep only the last fee rate, so that a peer which never revokes cannot make the state grow."""
    fees = [update for update in updates if isinstance(update, SetFee)]
    return (*(update for update in updates if not isinstance(update, SetFee)), *fees[-1:])


def check_theirs(channel: Channel, updates: Iterable[Update], most_feerate: int) -> int:
    """Check each update of the peer by itself, and return the id of its next HTLC."""
    next_id = channel.their_next_htlc_id
    offered = {htlc.id: htlc for ours in channel.ours[-1:] for htlc in ours.balances.htlcs if htlc.is_ours}
    for update in updates:
        match update:
            case Add():
                _check_their_add(update, next_id, channel.proposal.limits)
                next_id += 1
            case SetFee(feerate=feerate):
                if channel.proposal.we_fund:
                    raise Refusal(Tag.FEE_RANGE, "the peer set the fee rate of a channel that we fund")
                check_feerate(feerate, most_feerate)
            case Fail() | Settle():
                if (htlc := offered.pop(update.id, None)) is None:
                    reason = f"the peer removed HTLC {update.id}, which is none of ours in our commitment"
                    raise Refusal(Tag.COMMITMENT, reason)
                if isinstance(update, Settle):
                    check_preimage(htlc, update.preimage)
    return next_id


def check_preimage(htlc: Htlc, preimage: bytes | None) -> None:
    """Raise Refusal unless the peer has the preimage of the HTLC that it settles."""
    if preimage is None or hash_of(preimage) != htlc.payment_hash:
        raise Refusal(Tag.SETTLED_PREIMAGE, f"the peer settled HTLC {htlc.id} without its preimage")


def check_ours(channel: Channel, updates: Iterable[Update]) -> None:
    """Raise Refusal unless our updates add only our next HTLCs, and remove only irrevocable ones of the peer."""
    next_id, open_ids = channel.our_next_htlc_id, {htlc.id for htlc in irrevocable_incoming(channel)}
    for update in updates:
        match update:
            case Add():
                _check_our_add(update, next_id)
                next_id += 1
            case Fail() | Settle():
                if update.id not in open_ids:
                    reason = f"HTLC {update.id} is not irrevocable, or is already removed"
                    raise Refusal(Tag.HTLC_ONE_USE, reason)
                _check_our_removal(update)
                open_ids.remove(update.id)


def live_balances(channel: Channel) -> list[Balances]:
    """Return the balances of every live commitment of both sides."""
    return [ours.balances for ours in channel.ours] + [theirs.balances for theirs in channel.theirs]


def live_ids(channel: Channel, *, is_ours: bool) -> set[int]:
    """Return the ids of one side's HTLCs that any live commitment has."""
    return {htlc.id for each in live_balances(channel) for htlc in each.htlcs if htlc.is_ours == is_ours}


def irrevocable_incoming(channel: Channel) -> tuple[Htlc, ...]:
    """Return the peer's HTLCs that every live commitment of both sides has."""
    live = live_balances(channel)
    htlcs = [htlc for each in live[:1] for htlc in each.htlcs if not htlc.is_ours]
    for each in live[1:]:
        ids = {htlc.id for htlc in each.htlcs if not htlc.is_ours}
        htlcs = [htlc for htlc in htlcs if htlc.id in ids]
    return tuple(htlcs)


def check_feerate(feerate: int, most: int) -> None:
    """Raise Refusal for a rate that is not relayed, or that is above `most`."""
    if not MIN_FEERATE <= feerate <= most:
        reason = f"the commitment's fee rate is {feerate:,} sat/kw"
        raise Refusal(Tag.FEE_RANGE, f"{reason}, and the range is {MIN_FEERATE} to {most:,}")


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


def _check_their_add(add: Add, next_id: int, limits: Limits) -> None:
    htlc = add.htlc
    if htlc.is_ours or add.payment is not None or add.forward is not None:
        raise Refusal(Tag.PAYMENT_APPROVED, "the peer's updates add an HTLC at our cost")
    _check_id_and_expiry(htlc, next_id, "the peer's")
    if htlc.msat < (least_msat := max(1, limits.htlc_min_msat)):
        raise Refusal(Tag.HTLC_IN_FLIGHT, f"HTLC {htlc.id} has {htlc.msat:,} msat, less than {least_msat:,}")


def _check_our_add(add: Add, next_id: int) -> None:
    if not add.htlc.is_ours or (add.payment is None) == (add.forward is None):
        raise Refusal(
            Tag.PAYMENT_APPROVED,
            "we add only HTLCs of our own, each for one payment or forward that members approved",
        )
    _check_id_and_expiry(add.htlc, next_id, "our")


def _check_id_and_expiry(htlc: Htlc, next_id: int, whose: str) -> None:
    if htlc.id != next_id:
        raise Refusal(Tag.COMMITMENT, f"{whose} next HTLC has id {next_id}, not {htlc.id}")
    if htlc.expiry >= _FIRST_TIMESTAMP:
        raise Refusal(Tag.COMMITMENT, f"HTLC {htlc.id} expires at a time instead of a block")


def _check_our_removal(update: Fail | Settle) -> None:
    if isinstance(update, Settle) and update.preimage is not None:
        raise Refusal(Tag.COMMITMENT, "a settle of ours holds no preimage")
    if isinstance(update, Fail) and update.code and not update.code & BADONION:
        raise Refusal(Tag.COMMITMENT, f"failure code {update.code:#06x} lacks the bit BADONION")
