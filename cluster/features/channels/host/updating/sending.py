"""Sends the peer what it lacks of a channel's updates (BOLT 2).

That follows from the certified state and the numbers that the connection has told. So a message is sent for the
first time and after a reconnection by the same code.
"""

from __future__ import annotations

from functools import partial

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action, Job, in_order
from cluster.features.channels.host.log.rounds import ROUND_MS
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.troubles import MUST_CLOSE_ADVICE, MUST_CLOSE_REASON, Trouble, Violation
from cluster.features.channels.host.updating import signing
from lightning.bolt3 import shachain
from lightning.log import queries
from lightning.log.sessions import terms_of
from lightning.log.state import Add, Channel, Fail, SetFee, Settle, Stage
from lightning.log.updates import live_balances
from lightning.log.validator import known_channel
from lightning.terms import Htlc
from lightning.values import Refusal
from lightning.wire import messages as wire
from lightning.wire.fields import Message


def owed(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that sends the next messages which the peer lacks, if there are any."""
    channel = hosted.channel
    if not talk.has_greeted:
        return partial(_greet, hosted, talk)
    # lnd answers `channel_reestablish` only once the channel is ready, so this does not wait for it.
    is_new = channel.stage is Stage.FUNDED and channel.ours[-1].number == 0
    if is_new and not talk.has_sent_ready and hosted.has_book:
        return partial(_send_ready, hosted, talk)
    lacks_commitment = talk.next_commitment <= channel.theirs[-1].number
    lacks_revocation = talk.next_revocation < channel.ours[-1].number
    if not talk.is_live or not (lacks_commitment or lacks_revocation):
        return None
    return partial(_send_lacking, hosted, talk, lacks_commitment, lacks_revocation)


def _send_lacking(hosted: Hosted, talk: Talk, lacks_commitment: bool, lacks_revocation: bool) -> Job[None]:
    """Ask the members for both at once, and send each as soon as it and the one before it are ready."""
    channel = hosted.channel
    commitment = [_commitment(hosted, talk)] if lacks_commitment else []
    revocation = [_revocation(hosted, talk)] if lacks_revocation else []

    def send(messages: list[Message]) -> None:
        for message in messages:
            talk.send(message)
        if isinstance(messages[-1], wire.RevokeAndAck):
            talk.next_revocation = channel.ours[-1].number
        else:
            talk.next_commitment = channel.theirs[-1].number + 1

    return in_order(commitment + revocation if channel.took_last else revocation + commitment, send)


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


def _revocation(hosted: Hosted, talk: Talk) -> Job[list[Message]]:
    channel = known_channel(hosted.wallet.log.begun(), hosted.id)
    number, lock = channel.ours[-1].number, channel.revoked_lock
    if lock is None or lock.number != number - 1:
        raise Violation(MUST_CLOSE_REASON, Trouble.MUST_CLOSE, MUST_CLOSE_ADVICE)
    point, secrets = hosted.book().point(number + 1), list[bytes | None]()
    yield from in_order(
        [_renew_nonce(hosted, talk), signing.release_secret(hosted, channel, lock)], secrets.append
    )
    assert secrets[1] is not None
    return [wire.RevokeAndAck(talk.channel_id, secrets[1], point, _nonces(hosted, talk))]


def _commitment(hosted: Hosted, talk: Talk) -> Job[list[Message]]:
    channel = hosted.channel
    signed, htlc_signatures = yield from signing.sign_theirs(hosted, talk.their_nonce)
    updates = yield from _updates(hosted, channel, talk.channel_id)
    return [
        *updates,
        wire.CommitmentSigned(talk.channel_id, htlc_signatures=htlc_signatures, psig_with_nonce=signed),
    ]


def _updates(hosted: Hosted, channel: Channel, wire_id: bytes) -> Job[list[Message]]:
    """Return the messages for the updates of our newest `sign`, once the preimages that they need are open."""
    onions, messages = hosted.wallet.onions, list[Message]()
    theirs = {htlc.id: htlc for each in live_balances(channel) for htlc in each.htlcs if not htlc.is_ours}
    for update in channel.signed:
        match update:
            case Add(htlc=htlc):
                head = wire_id, htlc.id, htlc.msat, htlc.payment_hash, htlc.expiry
                messages.append(wire.UpdateAddHtlc(*head, onions.onion(hosted.id, htlc.id)))
            case SetFee(feerate=feerate):
                messages.append(wire.UpdateFee(wire_id, feerate))
            case Settle(id=htlc_id):
                preimage = yield from _preimage(hosted, theirs[htlc_id])
                messages.append(wire.UpdateFulfillHtlc(wire_id, htlc_id, preimage))
            case Fail(id=htlc_id, code=0):
                messages.append(wire.UpdateFailHtlc(wire_id, htlc_id, onions.reason(hosted.id, htlc_id)))
            case Fail(id=htlc_id, code=code):
                messages.append(
                    wire.UpdateFailMalformedHtlc(wire_id, htlc_id, theirs[htlc_id].onion_hash, code)
                )
    return messages


def _preimage(hosted: Hosted, htlc: Htlc) -> Job[bytes]:
    wallet = hosted.wallet
    yield from wallet.context.wait(lambda: wallet.preimages.to_settle(htlc.payment_hash), ROUND_MS)
    if (preimage := wallet.preimages.to_settle(htlc.payment_hash)) is None:
        silence = Refusal(Trouble.MEMBERS_ASLEEP, "members have not opened the preimage of a paid invoice")
        raise wallet.opener.trouble or silence
    return preimage
