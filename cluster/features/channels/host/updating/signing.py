"""The rounds in which members sign for a channel, or open one of its secrets. Every contribution is verified."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.log.rounds import Answers
from cluster.features.channels.host.peers import SignerNonces
from cluster.features.channels.host.troubles import Trouble, Violation, blaming_peer
from cluster.features.channels.protocol.members.orders import AskSecret, Opening, Order
from cluster.features.channels.protocol.members.signing_orders import (
    AskExitNonce,
    AskNonces,
    Draft,
    Nonces,
    Parts,
    Place,
    SignCommitment,
)
from frost.errors import InvalidContributionError
from frost.locks import unlock
from frost.nested import NestedSession
from lightning.bolt3.commitment import untrimmed
from lightning.book import Lock, Purpose
from lightning.log import sessions
from lightning.log.queries import next_number
from lightning.log.state import Channel, Stage, Update
from lightning.log.steps import Offered, Step, Take
from lightning.log.validator import apply_steps, check_offered
from lightning.signing import KeyTask, check_nonces, combine_funding
from lightning.values import Refusal

PsigWithNonce = tuple[bytes, bytes]


def ask_nonces(hosted: Hosted, order: Order, signers: tuple[int, ...], count: int) -> Job[SignerNonces]:
    """Return `count` valid nonces of each signer."""

    def is_valid(member: int, reply: Nonces) -> bool:
        try:
            check_nonces((member,), (reply.nonces,), count)
        except InvalidContributionError:
            return False
        return True

    replies = yield from hosted.wallet.rounds.ask_signers(
        order, Nonces, signers, is_valid, may_replace=_can_change_signers(hosted)
    )
    nonces = tuple(reply.nonces for reply in replies)
    try:
        return SignerNonces(signers, nonces, sessions.nonce_sums([sent[0] for sent in nonces]))
    except Refusal:
        hosted.wallet.members.blame(signers)
        raise


def _can_change_signers(hosted: Hosted) -> bool:
    """Return False during an opening, which would fail with its signers."""
    channel = hosted.logged
    return channel is not None and channel.stage is Stage.FUNDED


def fresh_nonces(hosted: Hosted, place: Place, htlcs: int = 0) -> Job[SignerNonces]:
    """Choose signers, and return their new nonces for one place of the channel."""
    signers = hosted.wallet.members.choose_signers()
    return ask_nonces(hosted, AskNonces(hosted.id, place, signers, htlcs), signers, 1 + htlcs)


def ask_nonces_ahead(hosted: Hosted, signed: Channel) -> None:
    """Ask for the nonces of the peer's new commitment in the message that proposes it, which saves a round."""
    hosted.nonces_ahead = None
    with suppress(Refusal):
        job = fresh_nonces(hosted, Place.THEIR_COMMITMENT, _htlc_outputs(signed))
        next(job)
        hosted.nonces_ahead = signed.theirs[-1].number, job


def _htlc_outputs(channel: Channel) -> int:
    return len(untrimmed(channel.theirs[-1].balances, sessions.terms_of(channel).theirs.limits.dust_sats))


def exit_nonces(hosted: Hosted) -> Job[SignerNonces | None]:
    """Return the named signers' nonces for our next commitment, or None if one of them gives none."""
    named, note = hosted.channel.next_signers, hosted.note
    lock = named.exit_lock.number
    if note.exit_nonces and note.exit_lock == lock:
        nonces = tuple((nonce,) for nonce in note.exit_nonces)
        return SignerNonces(named.ids, nonces, sessions.nonce_sums(note.exit_nonces))
    try:
        given = yield from ask_nonces(hosted, AskExitNonce(hosted.id, lock), named.ids, 1)
    except Refusal:
        return None
    hosted.amend(exit_lock=lock, exit_nonces=tuple(sent[0] for sent in given.nonces))
    return given


def offered_nonce(hosted: Hosted) -> Job[bytes]:
    """Return the nonce under which the peer should sign our next commitment.

    If the signers have none, it is a nonce that nobody will sign with. New signers cost an exit lock, so they are
    named only when the peer does sign.
    """
    nonces = yield from exit_nonces(hosted)
    if nonces is None:
        return unusable_nonce(hosted)
    return sessions.verification_nonce(hosted.wallet.group, hosted.channel, nonces.sums)


def unusable_nonce(hosted: Hosted) -> bytes:
    """Return a well-formed nonce for a message that must have one."""
    return hosted.wallet.group.key * 2


def sign_funding(
    hosted: Hosted, order: Order, session: NestedSession, nonces: SignerNonces, tasks: Sequence[KeyTask] = ()
) -> Job[tuple[bytes, tuple[bytes, ...]]]:
    """Return our partial signature or pre-signature of `session`, and the signatures of `tasks`."""
    wallet = hosted.wallet
    tweaks = sessions.funding_tweaks(wallet.group, hosted.channel)
    replies = yield from wallet.rounds.ask_signers(
        order, Parts, nonces.ids, lambda member, reply: True, may_replace=_can_change_signers(hosted)
    )
    try:
        parts = [reply.psigs for reply in replies]
        return combine_funding(wallet.key, session, tweaks, nonces.nonces, parts, tasks)
    except (InvalidContributionError, ValueError) as fault:
        culprits = getattr(fault, "culprits", ()) or nonces.ids
        wallet.members.blame(culprits)
        names = ", ".join(map(wallet.members.name, culprits))
        raise Refusal(Trouble.MEMBER_FAULT, f"a partial signature of {names} is not valid") from None


def sign_theirs(hosted: Hosted, peer_nonce: bytes) -> Job[tuple[PsigWithNonce, tuple[bytes, ...]]]:
    """Return our signatures of the peer's newest commitment and of its HTLC transactions."""
    channel = hosted.channel
    number = channel.theirs[-1].number
    ahead, hosted.nonces_ahead = hosted.nonces_ahead, None
    nonces = None
    if ahead is not None and ahead[0] == number:
        with suppress(Refusal):  # they were chosen before the entry showed who answers
            nonces = yield from ahead[1]
    if nonces is None:
        nonces = yield from fresh_nonces(hosted, Place.THEIR_COMMITMENT, _htlc_outputs(channel))
    built = sessions.their_session(hosted.wallet.group, channel, number, nonces.ids, nonces.sums, peer_nonce)
    tasks = [(built.htlc_path, digest) for digest in built.htlc_digests]
    order = SignCommitment(hosted.id, number, nonces.nonces, peer_nonce)
    psig, signatures = yield from sign_funding(hosted, order, built.funding, nonces, tasks)
    return (psig, built.funding.our_nonce), signatures


def offer_of(
    hosted: Hosted,
    nonces: SignerNonces,
    signed: PsigWithNonce | None,
    updates: Sequence[Update] = (),
    htlc_signatures: tuple[bytes, ...] = (),
) -> Offered:
    """Return the peer's signatures of our next commitment as members read them."""
    if signed is None:
        raise Violation("the peer's message lacks its partial signature")
    lock = hosted.book().proven(Purpose.SECRET, next_number(hosted.channel))
    return Offered(hosted.id, tuple(updates), lock, *signed, nonces.sums, htlc_signatures)


def presign(hosted: Hosted, offered: Offered, nonces: SignerNonces, *before: Step) -> Job[Take]:
    """Return the `take` of a commitment. Raise Violation, before a nonce is used, if the peer's part is wrong."""
    wallet = hosted.wallet
    with blaming_peer():
        session = check_offered(wallet.group, apply_steps(wallet.group, wallet.log.begun(), before), offered)
    presignature, _ = yield from sign_funding(hosted, Draft(before, offered, nonces.nonces), session, nonces)
    return Take(offered, presignature, hosted.next_signers())


def release_secret(hosted: Hosted, channel: Channel, lock: Lock) -> Job[bytes]:
    """Return the secret of one of our commitments whose revocation w members have vouched for."""
    group, rounds = hosted.wallet.group, hosted.wallet.rounds
    label = sessions.label_of(group, channel, Purpose.SECRET, lock)
    found: dict[int, bytes | None] = {}

    def secret_in(answers: Answers[Opening]) -> bytes | None:
        if len(answers.good) not in found:
            openings = {member: reply.point for member, reply in answers.good.items()}
            found[len(openings)] = unlock(group.t, openings, lock.data, label)
        return found[len(answers.good)]

    answers = yield from rounds.ask(
        AskSecret(hosted.id, lock.number),
        Opening,
        need=group.t,
        is_enough=lambda answers: secret_in(answers) is not None,
    )
    if len(answers.good) < group.t:
        raise rounds.failure(answers, group.t)
    if (secret := secret_in(answers)) is None:
        raise Refusal(Trouble.MEMBER_FAULT, "a member's opening is wrong, and too few others answer")
    return secret
