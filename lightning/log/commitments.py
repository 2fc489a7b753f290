"""The rules for the steps that exchange commitments: `take`, `sign` and `revoked`."""

from __future__ import annotations

from functools import lru_cache

from msgspec.structs import replace

from curve import Point, schnorr_verify
from frost.nested import NestedSession
from lightning.bolt3 import shachain
from lightning.bolt3.scripts import state_key
from lightning.book import Lock, Purpose, check_proven
from lightning.group import Group
from lightning.keys import revealed_point
from lightning.log import capacity, fee_rates, updates
from lightning.log.certificates import vouches
from lightning.log.opening import check_point, first_balances
from lightning.log.sessions import our_commitment, our_session, terms_of
from lightning.log.signers import rename
from lightning.log.state import Add, Channel, OurCommitment, Stage, TheirCommitment
from lightning.log.steps import Certificate, Offered, Revoked, Sign, Take
from lightning.log.tags import Tag
from lightning.terms import Balances
from lightning.values import Refusal

_NOT_YET_PRESIGNED = bytes(32)


def take(group: Group, channel: Channel, step: Take) -> Channel:
    """Return the channel with our next commitment. The one before stays live until its revocation counts."""
    offered, session = offered_commitment(group, channel, step.offered)
    check_presigned(session, step.presignature)
    return replace(
        rename(group, channel, step.next_signers),
        ours=(*channel.ours, replace(offered, presignature=step.presignature)),
        acked=(),
        taken=updates.without_replaced_fees((*channel.taken, *step.offered.updates)),
        their_next_htlc_id=channel.their_next_htlc_id
        + sum(isinstance(update, Add) for update in step.offered.updates),
        took_last=True,
    )


# A signer verifies an offer to pre-sign it, and again in its entry.
@lru_cache(maxsize=8)
def offered_commitment(
    group: Group, channel: Channel, offered: Offered
) -> tuple[OurCommitment, NestedSession]:
    """Return our next commitment, still without its pre-signature, if the peer has signed what we build."""
    number = channel.ours[-1].number + 1 if channel.ours else 0
    _check_turn(channel, number, len(channel.ours), is_second=channel.proposal.we_fund)
    _check_secret_lock(group, channel, offered, number)
    ours = OurCommitment(
        number,
        _our_next_balances(channel, offered),
        offered.secret_lock.lock.data,
        channel.next_signers,
        offered.nonce_sums,
        _NOT_YET_PRESIGNED,
        offered.peer_psig,
        offered.peer_nonce,
        offered.htlc_signatures,
    )
    session = our_session(channel, ours)
    if not session.verify_peer(offered.peer_psig):
        raise Refusal(Tag.COMMITMENT, f"the peer's signature does not fit our commitment {number}")
    _check_htlc_signatures(channel, ours)
    return ours, session


def check_presigned(session: NestedSession, presignature: bytes) -> None:
    """Raise Refusal unless the exit lock's secret will complete the commitment."""
    if not session.verify_ours(presignature):
        raise Refusal(Tag.NEW_COMMITMENT_SIGNED, "the pre-signature of our new commitment is not valid")


def is_vouched(group: Group, certificate: Certificate, channel: Channel) -> bool:
    """Return True if the certified entry revoked one of the channel's commitments, and w members vouch for that."""
    # With `must_close`, the second commitment is from an earlier entry, about which this certificate says nothing.
    is_revoking = len(channel.ours) == 2 and not channel.must_close
    return is_revoking and has_enough_vouches(group, certificate, channel.id)


def has_enough_vouches(group: Group, certificate: Certificate, channel_id: bytes) -> bool:
    """Return True if so many members vouch that the others are too few to open the exit lock."""
    return vouches(certificate, channel_id) >= group.w


def count_revocation(group: Group, certificate: Certificate, channel: Channel) -> Channel:
    """Return the channel as the entry that carries `certificate` finds it."""
    if is_vouched(group, certificate, channel):
        revoked, newest = channel.ours
        return replace(channel, ours=(newest,), revoked_lock=Lock(revoked.number, revoked.secret_lock))
    return replace(channel, must_close=True) if len(channel.ours) == 2 else channel


def sign(channel: Channel, step: Sign) -> Channel:
    """Return the channel with the peer's next commitment, which has our updates and those that we have taken."""
    number = channel.theirs[-1].number + 1 if channel.theirs else 0
    _check_turn(channel, number, len(channel.theirs), is_second=not channel.proposal.we_fund)
    theirs = TheirCommitment(number, _their_point(channel, step), _their_next_balances(channel, step))
    return replace(
        channel,
        theirs=(*channel.theirs, theirs),
        their_next_point=None,
        signed=step.updates,
        taken=(),
        returned=channel.taken,
        our_next_htlc_id=channel.our_next_htlc_id + sum(isinstance(update, Add) for update in step.updates),
        took_last=False,
    )


def revoked(channel: Channel, step: Revoked) -> Channel:
    """Return the channel without the peer's older commitment, whose secret it keeps for justice."""
    if len(channel.theirs) != 2:
        raise Refusal(Tag.PREVIOUS_REVOKED, "the peer has no commitment to revoke")
    old, newest = channel.theirs
    check_point(step.next_point, Tag.COMMITMENT)
    return replace(
        channel,
        theirs=(newest,),
        their_next_point=step.next_point,
        their_secrets=_with_secret(channel, old, step.secret),
        signed=(),
        acked=(*channel.acked, *channel.signed),
        returned=(),
    )


def is_secret_of(secret: bytes, point: bytes) -> bool:
    """Return True if a revealed secret belongs to this per-commitment point."""
    return point_of_secret(secret) == point


def point_of_secret(secret: bytes) -> bytes | None:
    """Return the per-commitment point of a revealed secret, or None if it is no valid scalar."""
    try:
        return revealed_point(secret).to_bytes()
    except ValueError:
        return None


def check_may_continue(channel: Channel) -> None:
    """Raise Refusal if a commitment of ours that should be revoked may have been published."""
    if channel.must_close:
        raise Refusal(Tag.NOT_CLOSED, "members have begun to close the channel, so it takes no updates")


def _check_turn(channel: Channel, number: int, live: int, *, is_second: bool) -> None:
    """Check that a side may get commitment `number`. At the start, the funder's comes second."""
    check_may_continue(channel)
    if live > 1:
        raise Refusal(Tag.PREVIOUS_REVOKED, f"commitment {number} comes before {number - 2} is revoked")
    if number > 0 and channel.stage is not Stage.FUNDED:
        raise Refusal(Tag.ACTIVE_UTXO, f"the channel is {channel.stage}, and only a funded one takes updates")
    if number == 0 and (
        channel.stage is not Stage.FUNDING or is_second != bool(channel.ours or channel.theirs)
    ):
        raise Refusal(Tag.LOG_STEP, "the first commitments follow `fund`, and the funder signs first")


def _check_secret_lock(group: Group, channel: Channel, offered: Offered, number: int) -> None:
    if offered.secret_lock.lock.number != number:
        reason = f"our next commitment is {number}, not {offered.secret_lock.lock.number}"
        raise Refusal(Tag.COMMITMENT, reason)
    book = channel.proposal.book
    # Every commitment has an exit lock of its own, so those run out no later than the secrets.
    if (channel.next_signers.exit_lock.number + 1) >> book.bits:
        raise Refusal(Tag.BOOK_USED_UP, "the channel's book has no exit lock left", "close the channel")
    check_proven(book, group.key, Purpose.SECRET, offered.secret_lock)


def _first(channel: Channel, *, has_updates: bool) -> Balances:
    if has_updates:
        raise Refusal(Tag.FIRST_NO_HTLCS, "a first commitment cannot have updates")
    return first_balances(channel.proposal)


def _our_next_balances(channel: Channel, offered: Offered) -> Balances:
    if not channel.ours:
        return _first(channel, has_updates=bool(offered.updates))
    terms, before = terms_of(channel), channel.ours[-1].balances
    next_id = updates.check_theirs(channel, offered.updates, fee_rates.MAX_PEER_FEERATE)
    balances = updates.updated(before, ours=channel.acked, theirs=offered.updates)
    if next_id > channel.their_next_htlc_id:
        updates.check_incoming(terms.ours.limits, balances)
        # The peer may have sent its adds before it saw ours, whose fee may therefore come out of its reserve.
        removals = [update for update in channel.acked if not isinstance(update, Add)]
        updates.check_reserve(terms, before, updates.updated(before, ours=removals, theirs=offered.updates))
    updates.check_fee_paid(terms, balances, terms.ours.limits.dust_sats)
    return balances


def _their_next_balances(channel: Channel, step: Sign) -> Balances:
    if not channel.theirs:
        return _first(channel, has_updates=bool(step.updates))
    if not step.updates and not channel.taken:
        raise Refusal(Tag.COMMITMENT, "the peer's commitment would have no new update")
    updates.check_ours(channel, step.updates)
    fee_rates.check_ours(channel, step.updates)
    if amounts_msat := [update.htlc.msat for update in step.updates if isinstance(update, Add)]:
        capacity.check_adds(channel, amounts_msat)
    terms = terms_of(channel)
    balances = updates.updated(channel.theirs[-1].balances, ours=step.updates, theirs=channel.taken)
    updates.check_fee_paid(terms, balances, terms.theirs.limits.dust_sats)
    fee_rates.check_cap(channel, balances)
    return balances


def _their_point(channel: Channel, step: Sign) -> bytes:
    point = channel.their_next_point or step.point
    if point is None or (channel.their_next_point and step.point):
        raise Refusal(Tag.COMMITMENT, "the peer's commitment 1, and no other, must bring its point")
    check_point(point, Tag.COMMITMENT)
    return point


def _check_htlc_signatures(channel: Channel, ours: OurCommitment) -> None:
    built = our_commitment(channel, ours)
    if len(ours.htlc_signatures) != len(built.htlcs):
        reason = f"the peer sent {len(ours.htlc_signatures)} signatures for {len(built.htlcs)} HTLC outputs"
        raise Refusal(Tag.COMMITMENT, reason)
    base = Point.from_bytes(terms_of(channel).theirs.keys.htlc)
    key = state_key(base, Point.from_bytes(built.point)).xonly()
    for output, signature in zip(built.htlcs, ours.htlc_signatures, strict=True):
        if not schnorr_verify(key, output.digest, signature):
            raise Refusal(Tag.COMMITMENT, f"the peer's signature for HTLC {output.htlc.id} is not valid")


def _with_secret(channel: Channel, old: TheirCommitment, secret: bytes) -> shachain.Secrets:
    if not is_secret_of(secret, old.point):
        raise Refusal(Tag.PREVIOUS_REVOKED, f"the peer's secret is not that of its commitment {old.number}")
    try:
        return shachain.insert(channel.their_secrets, old.number, secret)
    except ValueError as fault:
        raise Refusal(Tag.PREVIOUS_REVOKED, str(fault)) from None
