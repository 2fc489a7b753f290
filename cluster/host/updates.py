"""Reestablishes a channel, and exchanges its commitments (BOLT 2).

What the peer lacks follows from the certified state and the numbers that the connection has told. So a message is
sent for the first time and after a reconnection by the same code.
"""

from __future__ import annotations

from functools import partial
from hashlib import sha256

from cluster.host import signing
from cluster.host.hosted import Hosted
from cluster.host.jobs import Action, Job
from cluster.host.peers import Talk
from cluster.host.troubles import MUST_CLOSE_REASON, Trouble, Violation, blaming_peer
from lightning.bolt3 import shachain
from lightning.log import queries
from lightning.log.sessions import terms_of, verification_nonce
from lightning.log.state import Add, Channel, Fail, SetFee, Stage, Update
from lightning.log.steps import Rename, Revoked, Sign, Step
from lightning.log.updates import live_balances, without_replaced_fees
from lightning.log.validator import known_channel
from lightning.terms import Htlc
from lightning.values import MAX_HTLCS, Refusal
from lightning.wire import messages as wire


def owed(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that sends the next message which the peer lacks, if there is one."""
    channel = hosted.channel
    if not talk.has_greeted:
        return partial(_greet, hosted, talk)
    # lnd answers `channel_reestablish` only once the channel is ready, so this does not wait for it.
    is_new = channel.stage is Stage.FUNDED and channel.ours[-1].number == 0
    if is_new and not talk.has_sent_ready and hosted.has_book:
        return partial(_send_ready, hosted, talk)
    if not talk.is_live:
        return None
    lacks_commitment = talk.next_commitment <= channel.theirs[-1].number
    if talk.next_revocation < channel.ours[-1].number and not (lacks_commitment and channel.took_last):
        return partial(_send_revocation, hosted, talk)
    return partial(_send_commitment, hosted, talk) if lacks_commitment else None


def sign_due(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that adds the peer's next commitment, with a failure for each of its HTLCs."""
    steps = _sign_steps(hosted, hosted.channel) if talk.is_live else ()
    return partial(_commit, hosted, *steps) if steps else None


def _sign_steps(hosted: Hosted, channel: Channel) -> tuple[Sign, ...]:
    point = hosted.note.second_point if channel.theirs[-1].number == 0 else None
    is_due = queries.is_sign_due(channel) and (point or channel.their_next_point)
    return (Sign(hosted.id, queries.fails_due(channel), point),) if is_due else ()


def take_reestablish(hosted: Hosted, talk: Talk, message: wire.ChannelReestablish) -> None:
    """Learn what the peer has missed."""
    if talk.was_greeted:
        raise Violation("the peer reestablished the channel twice on one connection")
    channel = hosted.channel
    try:
        queries.to_resend(channel, message.next_commitment, message.next_revocation)
    except Refusal as refusal:
        advice = "if the peer does not recover, close the channel with --force"
        raise Violation(f"{refusal.reason}; {advice}", Trouble.PEER_STATE) from None
    talk.their_nonce = _nonce_in(hosted, message)
    talk.next_commitment, talk.next_revocation = message.next_commitment, message.next_revocation
    talk.was_greeted = talk.is_live = True


def take_ready(hosted: Hosted, talk: Talk, message: wire.ChannelReady) -> None:
    """Keep the point and the nonce of the peer's commitment 1. A repeat changes nothing."""
    channel = hosted.channel
    if channel.theirs[-1].number > 0:
        return
    if message.nonce is None:
        raise Violation("the peer's channel_ready lacks a nonce")
    hosted.amend(second_point=hosted.note.second_point or message.next_point)
    if not talk.is_live and channel.ours[-1].number == 0:
        talk.their_nonce, talk.is_live = message.nonce, True


def take_update(talk: Talk, message: wire.UpdateAddHtlc | wire.UpdateFee) -> None:
    """Keep an update until the peer signs it. The validator judges it then."""
    update: Update
    if isinstance(message, wire.UpdateFee):
        update = SetFee(message.feerate)
    else:
        onion_hash = sha256(message.onion).digest()
        update = Add(Htlc(False, message.id, message.msat, message.payment_hash, message.expiry, onion_hash))
    talk.updates = list(without_replaced_fees((*talk.updates, update)))
    if sum(isinstance(update, Add) for update in talk.updates) > MAX_HTLCS:
        raise Violation(f"the peer added more than {MAX_HTLCS} HTLCs at once")


def take_commitment(hosted: Hosted, talk: Talk, message: wire.CommitmentSigned) -> Job[None]:
    """Get our next commitment pre-signed and certified. If its signers fail, reconnect with another nonce."""
    wallet = hosted.wallet
    hosted.book()
    nonces = yield from signing.exit_nonces(hosted)
    if nonces is None:
        return (yield from _replace_signers(hosted, talk))
    if verification_nonce(wallet.group, hosted.channel, nonces.sums) != talk.our_nonce:
        return talk.connection.hang_up()
    offered = signing.offer_of(hosted, nonces, message.psig_with_nonce, talk.updates, message.htlc_signatures)
    try:
        take = yield from signing.presign(hosted, offered, nonces)
    except Violation:
        raise
    except Refusal:
        return (yield from _replace_signers(hosted, talk))
    # In one entry, the point of the peer's commitment 1 is in the log before the peer stops repeating it.
    with blaming_peer():
        taken = known_channel(wallet.log.try_out(take), hosted.id)
    yield from _commit(hosted, take, *_sign_steps(hosted, taken))
    talk.updates, talk.our_nonce, hosted.renames = [], b"", 0


def take_revocation(hosted: Hosted, talk: Talk, message: wire.RevokeAndAck) -> Job[None]:
    """Put the peer's secret into the log."""
    nonce = _nonce_in(hosted, message)
    yield from _commit(hosted, Revoked(hosted.id, message.secret, message.next_point))
    talk.their_nonce = nonce


def _commit(hosted: Hosted, *steps: Step) -> Job[None]:
    """Certify steps that follow from the peer's messages, so that only the peer can have made them invalid."""
    with blaming_peer():
        yield from hosted.wallet.log.commit(*steps)


def _replace_signers(hosted: Hosted, talk: Talk) -> Job[None]:
    """Name new signers, and reconnect: only `channel_reestablish` can replace a nonce that the peer has."""
    signers = hosted.next_signers()
    hosted.renames += 1
    if hosted.renames > hosted.wallet.group.n:
        hosted.renames = 0
        raise Violation(
            "no set of members could sign the peer's update; check their logs", Trouble.MEMBER_FAULT
        )
    yield from hosted.wallet.log.commit(Rename(hosted.id, signers))
    talk.connection.hang_up()


def _nonce_in(hosted: Hosted, message: wire.RevokeAndAck | wire.ChannelReestablish) -> bytes:
    nonce = wire.nonce_for(message, terms_of(hosted.channel).txid)
    if nonce is None:
        raise Violation(f"the peer's {type(message).__name__} lacks a nonce for the channel")
    return nonce


def _nonces(hosted: Hosted, talk: Talk) -> tuple[tuple[bytes, bytes], ...]:
    return ((terms_of(hosted.channel).txid, talk.our_nonce),)


def _renew_nonce(hosted: Hosted, talk: Talk) -> Job[None]:
    """Choose the nonce to offer. A message that is sent again repeats that of `channel_reestablish`."""
    if not talk.our_nonce:
        talk.our_nonce = yield from signing.offered_nonce(hosted)


def _greet(hosted: Hosted, talk: Talk) -> Job[None]:
    yield from _renew_nonce(hosted, talk)
    channel = hosted.channel
    revealed = channel.theirs[0].number
    secret = shachain.secret(channel.their_secrets, revealed - 1) if revealed else None
    point, number = channel.ours[-1].secret_lock[:33], queries.next_number(channel)
    talk.send(
        wire.ChannelReestablish(
            talk.channel_id, number, revealed, secret or bytes(32), point, _nonces(hosted, talk)
        )
    )
    talk.has_greeted = True


def _send_ready(hosted: Hosted, talk: Talk) -> Job[None]:
    point = hosted.book().point(1)
    yield from _renew_nonce(hosted, talk)
    talk.send(wire.ChannelReady(talk.channel_id, point, talk.our_nonce))
    talk.has_sent_ready = True


def _send_revocation(hosted: Hosted, talk: Talk) -> Job[None]:
    channel = known_channel(hosted.wallet.log.begun(), hosted.id)
    number, lock = channel.ours[-1].number, channel.revoked_lock
    if lock is None or lock.number != number - 1:
        raise Violation(MUST_CLOSE_REASON, Trouble.MUST_CLOSE)
    point = hosted.book().point(number + 1)
    yield from _renew_nonce(hosted, talk)
    secret = yield from signing.release_secret(hosted, channel, lock)
    talk.send(wire.RevokeAndAck(talk.channel_id, secret, point, _nonces(hosted, talk)))
    talk.next_revocation = number


def _send_commitment(hosted: Hosted, talk: Talk) -> Job[None]:
    signed, htlc_signatures = yield from signing.sign_theirs(hosted, talk.their_nonce)
    channel = hosted.channel
    htlcs = {htlc.id: htlc for each in live_balances(channel) for htlc in each.htlcs if not htlc.is_ours}
    for update in channel.signed:
        assert isinstance(update, Fail)  # the validator allows us no other update
        onion_hash = htlcs[update.id].onion_hash
        talk.send(wire.UpdateFailMalformedHtlc(talk.channel_id, update.id, onion_hash, update.code))
    talk.send(wire.CommitmentSigned(talk.channel_id, htlc_signatures=htlc_signatures, psig_with_nonce=signed))
    talk.next_commitment = channel.theirs[-1].number + 1
