"""The signing sessions of commitments, which each signer and the host build from the same state."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

from msgspec import Struct

from curve import Point, Tweak
from frost.locks import lock_point
from frost.nested import FundingKey, NestedSession, ahead_nonce, sum_nonces
from lightning.bolt3 import commitment as commitments
from lightning.bolt3.commitment import Commitment
from lightning.bolt3.tx import Tx
from lightning.book import Lock, Purpose, lock_label
from lightning.group import Group
from lightning.keys import KeyPath, Role, base_path, state_path
from lightning.log.signers import check_signer_ids
from lightning.log.state import Channel, OurCommitment
from lightning.log.tags import Tag
from lightning.terms import Terms
from lightning.values import Refusal


class TheirSession(Struct, frozen=True):
    """What we sign for the peer's commitment: `funding`, and each of `htlc_digests` by the key at `htlc_path`."""

    commitment: Commitment
    funding: NestedSession
    htlc_path: KeyPath
    htlc_digests: tuple[bytes, ...]


def terms_of(channel: Channel) -> Terms:
    """Return the channel's terms. Raise Refusal if it has no funding coin yet."""
    if channel.terms is None:
        raise Refusal(Tag.LOG_STEP, "the channel has no funding coin yet")
    return channel.terms


def funding_tweaks(group: Group, channel: Channel) -> tuple[Tweak, ...]:
    """Return the tweaks from X to our funding key."""
    return base_path(group, Role.FUNDING, channel.proposal.index).tweaks


def label_of(group: Group, channel: Channel, purpose: Purpose, lock: Lock) -> bytes:
    """Return the label of a lock in the channel's book."""
    return lock_label(group.key, purpose, channel.proposal.book.id, lock.number)


def nonce_sums(pubnonces: Sequence[bytes]) -> bytes:
    """Return the sums of the signers' nonces. Raise Refusal if one is invalid, or they cancel."""
    try:
        return sum_nonces(pubnonces)
    except ValueError:
        raise Refusal(Tag.SIGNERS, "a signer's nonce is invalid, or cancels the others") from None


def verification_nonce(group: Group, channel: Channel, sums: bytes) -> bytes:
    """Return the nonce that the peer needs to sign our next commitment. `sums` are those of the named signers."""
    named = channel.next_signers
    return ahead_nonce(_our_key(group, channel), named.ids, sums, lock_point(named.exit_lock.data))


def closee_nonce(group: Group, channel: Channel, signers: Sequence[int], sums: bytes) -> bytes:
    """Return the nonce that the peer needs for its offer to close."""
    return ahead_nonce(_our_key(group, channel), signers, sums, None)


def funding_session(
    terms: Terms,
    signers: Sequence[int],
    sums: bytes,
    peer_nonce: bytes,
    msg: bytes,
    *,
    exit_lock: Lock | None = None,
    ahead: bool,
) -> NestedSession:
    """Return a session of the funding key. Raise Refusal if a nonce is invalid."""
    try:
        key = _funding_key(terms.ours.keys.funding, terms.theirs.keys.funding)
        exit_point = None if exit_lock is None else lock_point(exit_lock.data)
        return NestedSession(key, signers, sums, peer_nonce, msg, exit_point=exit_point, ahead=ahead)
    except ValueError:
        raise Refusal(Tag.COMMITMENT, "the peer's nonce or ours is invalid, or cancels the other") from None


def our_commitment(channel: Channel, ours: OurCommitment) -> Commitment:
    """Return the transaction of one of our commitments."""
    return commitments.build(
        terms_of(channel), ours.balances, ours.number, ours.secret_lock[:33], is_ours=True
    )


def our_session(channel: Channel, ours: OurCommitment) -> NestedSession:
    """Return the session in which one of our commitments is pre-signed."""
    signers, msg = ours.signers, our_commitment(channel, ours).digest
    terms, lock = terms_of(channel), signers.exit_lock
    return funding_session(
        terms, signers.ids, ours.nonce_sums, ours.peer_nonce, msg, exit_lock=lock, ahead=True
    )


def their_commitment(channel: Channel, number: int) -> Commitment:
    """Return the peer's newest commitment. Raise Refusal if `number` is another."""
    if not channel.theirs or channel.theirs[-1].number != number:
        raise Refusal(Tag.RETRY_SAME, f"commitment {number} is not the peer's newest in the certified state")
    newest = channel.theirs[-1]
    return commitments.build(terms_of(channel), newest.balances, number, newest.point, is_ours=False)


def their_session(
    group: Group, channel: Channel, number: int, signers: Sequence[int], sums: bytes, peer_nonce: bytes
) -> TheirSession:
    """Return what we sign for the peer's newest commitment. `channel` must be from a certified state."""
    check_signer_ids(group, signers)
    built = their_commitment(channel, number)
    funding = funding_session(terms_of(channel), signers, sums, peer_nonce, built.digest, ahead=False)
    path = state_path(group, Role.HTLC, channel.proposal.index, built.point)
    return TheirSession(built, funding, path, tuple(output.digest for output in built.htlcs))


def exit_tx(group: Group, channel: Channel, commitment: OurCommitment, secret: bytes) -> Tx:
    """Return our commitment, signed with the secret of its exit lock. Raise ValueError for another secret."""
    session = our_session(channel, commitment)
    if session.key.ours != _our_key(group, channel):
        raise ValueError("the channel is not of this wallet")
    signature = session.signature(session.complete(commitment.presignature, secret), commitment.peer_psig)
    return our_commitment(channel, commitment).tx.witnessed((signature,))


@lru_cache(maxsize=128)
def _funding_key(ours: bytes, theirs: bytes) -> FundingKey:
    return FundingKey(Point.from_bytes(ours), Point.from_bytes(theirs))


def _our_key(group: Group, channel: Channel) -> Point:
    return base_path(group, Role.FUNDING, channel.proposal.index).point(group)
