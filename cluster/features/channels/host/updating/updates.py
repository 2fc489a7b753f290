"""Takes the peer's messages that reestablish a channel and update its commitments (BOLT 2)."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from hashlib import sha256

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action, Job
from cluster.features.channels.host.log.log_leader import LAST_WAIT_MS
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.troubles import Trouble, Violation, blaming_peer
from cluster.features.channels.host.updating import signing
from lightning.log import queries
from lightning.log.sessions import terms_of, verification_nonce
from lightning.log.state import Add, Fail, SetFee, Settle, Stage, Update
from lightning.log.steps import Rename, Revoked, Step
from lightning.log.tags import Tag
from lightning.log.updates import BADONION, check_preimage, without_replaced_fees
from lightning.terms import Htlc
from lightning.values import MAX_HTLCS, Refusal
from lightning.wire import messages as wire

COMMITMENT_WAIT_MS = 500
"""How long a revocation waits for the commitment that the peer owes with it, so that one entry takes both."""

STALL_MS = 600_000
"""How long a channel may be halted, or wait for the peer's answer, before we reconnect."""

Removal = wire.UpdateFulfillHtlc | wire.UpdateFailHtlc | wire.UpdateFailMalformedHtlc


def take_reestablish(hosted: Hosted, talk: Talk, message: wire.ChannelReestablish) -> None:
    """Learn what the peer has missed."""
    if talk.was_greeted:
        raise Violation("the peer reestablished the channel twice on one connection")
    # A host that had yet to read the members' logs did not know the channel when the message arrived.
    channel, hosted.greeting = hosted.channel, message
    try:
        queries.to_resend(channel, message.next_commitment, message.next_revocation)
    except Refusal as refusal:
        raise Violation(refusal.why, Trouble.PEER_STATE, refusal.advice) from None
    talk.their_nonce = _nonce_in(hosted, message)
    talk.next_commitment, talk.next_revocation = message.next_commitment, message.next_revocation
    talk.was_greeted = talk.is_live = True
    hosted.wallet.log.wake()


def take_ready(hosted: Hosted, talk: Talk, message: wire.ChannelReady) -> None:
    """Keep the peer's alias, and the point and the nonce of its commitment 1. A repeat changes nothing."""
    channel = hosted.channel
    if message.alias and not hosted.note.alias:
        hosted.amend(alias=message.alias.to_bytes(8))
    if channel.theirs[-1].number > 0:
        return
    if message.nonce is None:
        raise Violation("the peer's channel_ready lacks a nonce")
    hosted.amend(second_point=hosted.note.second_point or message.next_point)
    if not talk.is_live and channel.ours[-1].number == 0:
        talk.their_nonce, talk.is_live = message.nonce, True
        hosted.wallet.log.wake()


def take_update(talk: Talk, message: wire.UpdateAddHtlc | wire.UpdateFee) -> None:
    """Keep an update until the peer signs it. The validator judges it then."""
    if isinstance(message, wire.UpdateFee):
        talk.updates = list(without_replaced_fees((*talk.updates, SetFee(message.feerate))))
        return
    if len(talk.adds) == MAX_HTLCS:
        raise Violation(f"the peer added more than {MAX_HTLCS} HTLCs at once")
    _append(talk, Add(htlc_of(message)))
    talk.adds.append(message)


def htlc_of(add: wire.UpdateAddHtlc) -> Htlc:
    """Return the HTLC that a message of the peer adds."""
    return Htlc(False, add.id, add.msat, add.payment_hash, add.expiry, sha256(add.onion).digest())


def is_paced(hosted: Hosted, talk: Talk) -> bool:
    """Return True if the peer's next message is a commitment that must wait, because it pays nothing."""
    is_next = talk.is_live and bool(talk.inbox) and isinstance(talk.inbox[0], wire.CommitmentSigned)
    return is_next and not hosted.wallet.admits(hosted, talk)


def take_removal(hosted: Hosted, talk: Talk, message: Removal) -> None:
    """Keep a fulfil or a failure until the peer signs it. A preimage was taken when its message arrived."""
    htlcs = hosted.channel.ours[-1].balances.htlcs
    htlc = next((htlc for htlc in htlcs if htlc.id == message.id and htlc.is_ours), None)
    if htlc is None or any(isinstance(each, Fail | Settle) and each.id == htlc.id for each in talk.updates):
        raise Violation(f"the peer removed HTLC {message.id}, which is none of ours in our commitment")
    if isinstance(message, wire.UpdateFulfillHtlc):
        with blaming_peer():
            check_preimage(htlc, message.preimage)
        return _append(talk, Settle(htlc.id, message.preimage))
    reason, code = (message.reason, 0) if isinstance(message, wire.UpdateFailHtlc) else (b"", message.code)
    if isinstance(message, wire.UpdateFailMalformedHtlc) and not code & BADONION:
        raise Violation(f"the peer's failure code {code:#06x} lacks the bit BADONION")
    hosted.wallet.on_failed(hosted.id, htlc, reason, code)
    return _append(talk, Fail(htlc.id, code))


def take_commitment(hosted: Hosted, talk: Talk, message: wire.CommitmentSigned) -> Job[None]:
    """Get our next commitment pre-signed and certified. If its signers fail, reconnect with another nonce."""
    wallet, before = hosted.wallet, () if talk.revoked is None else (talk.revoked,)
    hosted.book()
    nonces = yield from signing.exit_nonces(hosted)
    if nonces is None:
        return (yield from _replace_signers(hosted, talk))
    if verification_nonce(wallet.group, hosted.channel, nonces.sums) != talk.our_nonce:
        return talk.connection.hang_up(call_back=True)
    offered = signing.offer_of(hosted, nonces, message.psig_with_nonce, talk.updates, message.htlc_signatures)
    try:
        take = yield from signing.presign(hosted, offered, nonces, *before)
    except Violation:
        raise
    except Refusal:
        return (yield from _replace_signers(hosted, talk))
    wallet.onions.keep_taken(hosted.id, talk.adds)
    yield from _commit(hosted, *before, take)
    talk.updates, talk.adds, talk.revoked, talk.our_nonce, hosted.renames = [], [], None, b"", 0


def take_revocation(hosted: Hosted, talk: Talk, message: wire.RevokeAndAck) -> None:
    """Keep the peer's secret for the next entry. The peer sends it again if the connection ends before that."""
    nonce, context = _nonce_in(hosted, message), hosted.wallet.context
    if talk.revoked is not None or len(hosted.channel.theirs) != 2:
        raise Violation("the peer has no commitment to revoke", Tag.PREVIOUS_REVOKED)
    hosted.lingering = None
    talk.revoked, talk.their_nonce = Revoked(hosted.id, message.secret, message.next_point), nonce
    talk.enter_revoked_at_ms = context.now_ms + (COMMITMENT_WAIT_MS if hosted.channel.signed else 0)


def revocation_due(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that puts the peer's secret into the log, unless a commitment can go with it."""
    context, riders = (
        hosted.wallet.context,
        wire.CommitmentSigned | wire.UpdateAddHtlc | wire.UpdateFee | Removal,
    )
    if talk.revoked is None or (
        talk.inbox and isinstance(talk.inbox[0], riders) and not is_paced(hosted, talk)
    ):
        return None
    if not talk.inbox and context.now_ms < talk.enter_revoked_at_ms:
        context.wake_by(talk.enter_revoked_at_ms)
        return None
    is_idle = not (talk.inbox or hosted.wallet.would_pay())
    # It goes no later than the empty entry, which it then replaces.
    until_ms = min(talk.enter_revoked_at_ms, hosted.wallet.log.reached_at_ms) + LAST_WAIT_MS
    if is_idle and context.now_ms < until_ms and hosted.wallet.log.may_wait(hosted.channel):
        hosted.lingering = talk
        context.wake_by(until_ms)
        return None
    return partial(_enter_revoked, hosted, talk, talk.revoked)


def lingering_due(hosted: Hosted) -> Action | None:
    """Return the action that enters a waiting revocation whose talk has ended. The peer may never repeat it."""
    talk = hosted.lingering
    if talk is None or talk.revoked is None or (talk is hosted.talk and hosted.is_talking):
        return None
    return partial(_enter_lingering, hosted, talk, talk.revoked)


def _enter_lingering(hosted: Hosted, talk: Talk, revoked: Revoked) -> Job[None]:
    hosted.lingering = None
    with suppress(Refusal):
        yield from _enter_revoked(hosted, talk, revoked)


def reconnect_due(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that reconnects if the channel has long been stuck.

    Only a new connection resumes it after an error, and lnd keeps the old one. Open HTLCs would then force a close.
    """
    channel, now_ms = hosted.channel, hosted.wallet.context.now_ms
    owes_secret = len(channel.theirs) == 2 and not (talk is hosted.lingering and talk.revoked)
    is_stuck = talk.trouble is not None or not talk.is_live or owes_secret or channel.acked
    numbers = channel.ours[-1].number, channel.theirs[0].number
    if not is_stuck or channel.stage is not Stage.FUNDED or channel.must_close:
        talk.stall = None
    elif talk.stall is None or talk.stall[0] != numbers:
        talk.stall = numbers, now_ms
    elif now_ms - talk.stall[1] >= STALL_MS:
        return talk.connection.hang_up
    return None


def _enter_revoked(hosted: Hosted, talk: Talk, revoked: Revoked) -> Job[None]:
    yield from _commit(hosted, revoked)
    talk.revoked = None


def _append(talk: Talk, update: Update) -> None:
    """Add an update before the fee rate, which stays last."""
    has_fee = bool(talk.updates) and isinstance(talk.updates[-1], SetFee)
    talk.updates.insert(len(talk.updates) - has_fee, update)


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
            "no set of members could sign the peer's update", Trouble.MEMBER_FAULT, "check their logs"
        )
    yield from hosted.wallet.log.commit(Rename(hosted.id, signers))
    talk.connection.hang_up(call_back=True)


def _nonce_in(hosted: Hosted, message: wire.RevokeAndAck | wire.ChannelReestablish) -> bytes:
    nonce = wire.nonce_for(message, terms_of(hosted.channel).txid)
    if nonce is None:
        raise Violation(f"the peer's {type(message).__name__} lacks a nonce for the channel")
    return nonce
