"""Closes a channel together with the peer, by `option_simple_close`. Either side may offer, and pays the fee."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from cluster.features.channels.host import signing
from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action, Job
from cluster.features.channels.host.peers import SignerNonces, Talk
from cluster.features.channels.host.records import Closing
from cluster.features.channels.host.rounds import ROUND_MS
from cluster.features.channels.host.troubles import Trouble, Violation, shown
from cluster.features.channels.protocol.orders import AskClose, Done, Place, SignClose
from cluster.protocol.messages.types import SignedMessage
from lightning.keys import closing_script
from lightning.log import mutual
from lightning.log.closing_duty import CLOSE_WEIGHT, max_close_fee_sats
from lightning.log.mutual import CloseSession, Offer
from lightning.log.sessions import closee_nonce, terms_of
from lightning.log.state import Stage
from lightning.log.tags import Tag
from lightning.log.updates import MIN_FEERATE
from lightning.values import Refusal
from lightning.wire import messages as wire

_FIRST_RETRY_MS, _MAX_DOUBLINGS = 2_000, 8

_LAG_BLOCKS = 2
"""How far the members' tip may be behind the peer's."""

_KEY_HASH_SCRIPT_BYTES = 22
_KEY_HASH_DUST_SATS, _WITNESS_DUST_SATS = 294, 330


def approval_due(hosted: Hosted) -> Action | None:
    """Return the action that shows members a client's request, before `shutdown` ends the channel's use."""
    closing = hosted.note.closing
    return None if closing is None or closing.is_approved else partial(_approve, hosted, closing)


def close_due(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that sends our `shutdown` or our offer, if one is due."""
    note, channel, close = hosted.note, hosted.channel, talk.close
    closing = note.closing if note.closing is not None and note.closing.is_approved else None
    # Members wipe their closee nonces with each new commitment, so `shutdown` waits for the last one.
    if not talk.is_live or channel.stage is not Stage.FUNDED or talk.updates or not mutual.is_quiet(channel):
        return None
    if not close.has_sent_shutdown:
        is_wanted = closing or note.is_shut_down or closes_by_itself(hosted)
        return partial(_shut_down, hosted, talk) if is_wanted else None
    if close.their_script is None or close.offer is not None:
        return None
    if closing is not None:
        return partial(_offer, hosted, talk, close.their_script, closing.fee_sats, closing.request)
    if closes_by_itself(hosted) and not note.paid_sats and (fee_sats := _own_fee_sats(hosted)):
        return partial(_offer_unasked, hosted, talk, close.their_script, fee_sats)
    return None


def closes_by_itself(hosted: Hosted) -> bool:
    """Return True if the channel must close, so that the members sign without a request."""
    return hosted.reason_to_close is not None


def is_retried(hosted: Hosted, talk: Talk) -> bool:
    """Return True if the peer's error holds up a close that a client waits for."""
    is_error = talk.trouble is not None and talk.trouble.tag == Trouble.PEER_ERROR
    is_unsigned = hosted.note.is_shut_down and not hosted.note.mutual_tx
    return is_error and (hosted.note.closing is not None or is_unsigned)


def retry_due(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that reconnects after the peer's error, and so sends `shutdown` again.

    lnd answers `shutdown` with an error for a moment after `channel_ready`.
    """
    if not is_retried(hosted, talk):
        return None
    now_ms = hosted.wallet.context.now_ms
    if talk.close.retry_at_ms is None:
        talk.close.retry_at_ms = now_ms + (_FIRST_RETRY_MS << min(hosted.close_errors, _MAX_DOUBLINGS))
        hosted.close_errors += 1
    return talk.connection.hang_up if now_ms >= talk.close.retry_at_ms else None


def take_shutdown(hosted: Hosted, talk: Talk, message: wire.Shutdown) -> None:
    """Keep the peer's script and nonce."""
    if message.closee_nonce is None:
        raise Violation("the peer's shutdown lacks a nonce")
    _check_script(hosted, message.script)
    talk.close.their_script, talk.close.their_nonce = message.script, message.closee_nonce
    hosted.amend(is_shut_down=True)


def take_offer(hosted: Hosted, talk: Talk, message: wire.ClosingComplete) -> Job[None]:
    """Sign the peer's offer. If our closee nonce is lost, reconnect: a new `shutdown` brings another."""
    close = talk.close
    if not close.has_sent_shutdown or close.their_script is None:
        raise Violation("the peer offered a close before both sides sent shutdown")
    _check_script(hosted, message.closer_script)
    yield from hosted.wallet.context.wait(lambda: mutual.is_quiet(hosted.channel), ROUND_MS)
    if (nonces := close.our_nonces) is None:
        return talk.connection.hang_up()
    label, offer, session = _read_offer(hosted, message, nonces)
    try:
        psig = yield from _sign(hosted, offer, session, nonces, None)
    except Refusal:
        talk.connection.hang_up()
        raise
    # The peer broadcasts its own offers. Further ones would fill the disk, and late ones displace a close of ours.
    if not hosted.note.mutual_tx and offer.locktime <= hosted.wallet.members.tip() + _LAG_BLOCKS:
        hosted.amend(mutual_tx=session.signed(psig, offer.peer_psig or b"").to_bytes())
    close.their_script = message.closer_script
    try:
        nonce = yield from _new_closee_nonce(hosted, talk)
    except Refusal:
        close.our_nonces, nonce = None, signing.unusable_nonce(hosted)
    echo = talk.channel_id, message.closer_script, message.closee_script, message.fee_sats, message.locktime
    talk.send(replace(wire.ClosingSig(*echo, next_closee_nonce=nonce), **{label: psig}))


def take_signature(hosted: Hosted, talk: Talk, message: wire.ClosingSig) -> None:
    """Complete our offer with the peer's signature, and store it for publishing."""
    if talk.close.offer is None:
        raise Violation("the peer signed a close that we did not offer")
    session, psig = talk.close.offer
    sent = message.closer_and_closee, message.closer_only, message.closee_only
    theirs = next((each for each in sent if each and session.funding.verify_peer(each)), None)
    if theirs is None:
        raise Violation("the peer's signature does not fit our offer to close", Tag.MUTUAL_VALUE)
    tx, closing = session.signed(psig, theirs), hosted.note.closing
    fee_sats = talk.close.fee_sats
    is_answered = closing is None or closing.fee_sats <= fee_sats
    hosted.amend(mutual_tx=tx.to_bytes(), paid_sats=fee_sats, closing=None if is_answered else closing)
    talk.close.offer, talk.close.their_nonce = None, message.next_closee_nonce or b""


def can_offer(hosted: Hosted) -> bool:
    """Return True if we own enough to pay any fee. Otherwise only the peer can make an offer."""
    channel = hosted.channel
    return channel.ours[-1].balances.ours_msat // 1000 >= terms_of(channel).ours.limits.dust_sats


def _approve(hosted: Hosted, closing: Closing) -> Job[None]:
    rounds, group = hosted.wallet.rounds, hosted.wallet.group
    answers = yield from rounds.ask(AskClose(hosted.id, closing.request), Done, need=group.t)
    if hosted.note.closing != closing:
        return
    if len(answers.good) >= group.t:
        hosted.amend(closing=replace(closing, is_approved=True))
    elif rounds.is_refused(answers, group.t):
        hosted.amend(closing=None, trouble=shown(rounds.failure(answers, group.t)))
    else:
        raise rounds.failure(answers, group.t)


def _our_script(hosted: Hosted) -> bytes:
    return closing_script(hosted.wallet.group, hosted.channel.proposal.closing_index)


def _check_script(hosted: Hosted, script: bytes) -> None:
    if not mutual.is_closing_script(script) or script == _our_script(hosted):
        raise Violation(
            "the peer's closing script is ours, or is not allowed by BOLT 2", Tag.MUTUAL_DESTINATION
        )
    if hosted.note.their_script not in {b"", script}:
        raise Violation(
            "the peer's closing script is not the one that it named first", Tag.MUTUAL_DESTINATION
        )


def _new_closee_nonce(hosted: Hosted, talk: Talk) -> Job[bytes]:
    nonces = talk.close.our_nonces = yield from signing.fresh_nonces(hosted, Place.CLOSEE)
    return closee_nonce(hosted.wallet.group, hosted.channel, nonces.ids, nonces.sums)


def _shut_down(hosted: Hosted, talk: Talk) -> Job[None]:
    nonce = yield from _new_closee_nonce(hosted, talk)
    hosted.amend(is_shut_down=True)
    talk.send(wire.Shutdown(talk.channel_id, _our_script(hosted), nonce))
    talk.close.has_sent_shutdown = True


def _own_fee_sats(hosted: Hosted) -> int:
    """Return the fee of a close that no client asked for, or 0 if we cannot pay one that nodes would relay."""
    most_sats, least_sats = max_close_fee_sats(hosted.channel), -(-MIN_FEERATE * CLOSE_WEIGHT // 1000)
    wanted_sats = min(hosted.wallet.members.feerate() * CLOSE_WEIGHT // 1000, most_sats)
    return max(wanted_sats >> hosted.fee_refusals, least_sats) if most_sats >= least_sats else 0


def _offer_unasked(hosted: Hosted, talk: Talk, their_script: bytes, fee_sats: int) -> Job[None]:
    try:
        yield from _offer(hosted, talk, their_script, fee_sats, None)
    except Refusal as refusal:
        # The host does not know the members' `close_fee`.
        hosted.fee_refusals += refusal.tag == Tag.MUTUAL_FEE
        raise


def _offer(
    hosted: Hosted, talk: Talk, their_script: bytes, fee_sats: int, request: SignedMessage | None
) -> Job[None]:
    wallet, channel = hosted.wallet, hosted.channel
    if not can_offer(hosted):
        return hosted.amend(closing=None)
    if not talk.close.their_nonce:
        return talk.connection.hang_up()
    their_sats = channel.ours[-1].balances.theirs_msat // 1000
    has_their_output = their_sats >= terms_of(channel).theirs.limits.dust_sats
    offer = Offer(fee_sats, 0, their_script, has_their_output, talk.close.their_nonce)
    nonces = yield from signing.fresh_nonces(hosted, Place.CLOSER)
    session = mutual.close_session(wallet.group, channel, offer, nonces.ids, nonces.sums)
    psig = yield from _sign(hosted, offer, session, nonces, request)
    # lnd drops its output below its dust limit, yet names the signature by the dust limit of its script.
    is_key_hash = len(their_script) == _KEY_HASH_SCRIPT_BYTES
    is_dust = their_sats < (_KEY_HASH_DUST_SATS if is_key_hash else _WITNESS_DUST_SATS)
    message = wire.ClosingComplete(talk.channel_id, _our_script(hosted), their_script, offer.fee_sats, 0)
    signed = psig, session.funding.our_nonce
    talk.send(replace(message, closer_only=signed) if is_dust else replace(message, closer_and_closee=signed))
    talk.close.offer, talk.close.fee_sats = (session, psig), offer.fee_sats


def _read_offer(
    hosted: Hosted, message: wire.ClosingComplete, nonces: SignerNonces
) -> tuple[str, Offer, CloseSession]:
    """Return the first signature that fits a transaction which pays us, under the name that the peer gave it."""
    reason, tag = "the peer's offer to close has no signature", str(Trouble.PEER_VIOLATION)
    for label in ("closer_and_closee", "closee_only", "closer_only"):
        if (signed := getattr(message, label)) is None:
            continue
        for has_their_output in (True, False):
            psig, nonce = signed
            offer = Offer(
                message.fee_sats, message.locktime, message.closer_script, has_their_output, nonce, psig
            )
            try:
                group, channel = hosted.wallet.group, hosted.channel
                return label, offer, mutual.close_session(group, channel, offer, nonces.ids, nonces.sums)
            except Refusal as refusal:
                reason, tag = refusal.reason, refusal.tag
    raise Violation(reason, tag)


def _sign(
    hosted: Hosted, offer: Offer, session: CloseSession, nonces: SignerNonces, request: SignedMessage | None
) -> Job[bytes]:
    order = SignClose(
        hosted.id,
        offer.fee_sats,
        offer.locktime,
        offer.their_script,
        offer.has_their_output,
        nonces.nonces,
        offer.peer_nonce,
        offer.peer_psig,
        request,
    )
    return (yield from signing.sign_funding(hosted, order, session.funding, nonces))[0]
