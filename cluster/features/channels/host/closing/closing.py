"""Closes a channel together with the peer, by `option_simple_close`. Either side may offer, and pays the fee."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from cluster.features.channels.host.closing import rival_closes
from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action, Job
from cluster.features.channels.host.log.rounds import ROUND_MS
from cluster.features.channels.host.peers import SignerNonces, Talk
from cluster.features.channels.host.records import Closing
from cluster.features.channels.host.troubles import Trouble, Violation
from cluster.features.channels.host.updating import signing
from cluster.features.channels.protocol.clients.closes import is_left_to_peer
from cluster.features.channels.protocol.members.orders import AskClose, Done
from cluster.features.channels.protocol.members.signing_orders import Place, SignClose
from cluster.protocol.messages.types import SignedMessage
from lightning.bolt3.tx import Tx
from lightning.keys import closing_script
from lightning.log import mutual
from lightning.log.closing_duty import CLOSE_WEIGHT, max_close_fee_sats
from lightning.log.mutual import CloseSession, Offer
from lightning.log.sessions import closee_nonce, terms_of
from lightning.log.state import Add, Stage
from lightning.log.steps import Sign
from lightning.log.tags import Tag
from lightning.log.updates import MIN_FEERATE
from lightning.values import Refusal
from lightning.wire import messages as wire

_FIRST_RETRY_MS, _MAX_DOUBLINGS = 2_000, 8

_LAG_BLOCKS = 2
"""How far the members' tip may be behind the peer's."""

ANSWER_MS, _MAX_ANSWER_DOUBLINGS = 30_000, 6
"""How long the peer has to answer our first `shutdown` or offer. Each further connection gets twice as long."""

_FREE_OFFERS = 3
"""After this many stored offers of the peer, the next must raise the fee by a quarter."""

_LND_DUST_SATS = 354
_OP_RETURN = b"\x6a"


def approval_due(hosted: Hosted) -> Action | None:
    """Return the action that shows members a client's request, before `shutdown` ends the channel's use."""
    closing = hosted.note.closing
    return None if closing is None or closing.is_approved else partial(_approve, hosted, closing)


def rivals_due(hosted: Hosted) -> Action | None:
    """Return the action that shows members the requests that would replace another client's."""
    rivals = [each for each in hosted.note.rivals if not each.is_forced]
    is_due = rivals and hosted.wallet.log.is_working and hosted.needs_peer
    return partial(rival_closes.try_each, hosted, rivals, _approve) if is_due else None


def note_added(hosted: Hosted, talk: Talk) -> None:
    """Remember an HTLC that the peer adds to a channel which is ending."""
    if hosted.is_ending:
        talk.close.added_at_ms = hosted.wallet.context.now_ms


def early_shutdown_due(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that sends `shutdown` to a peer that still adds HTLCs, since only that makes it stop."""
    close, channel = talk.close, hosted.channel
    if close.added_at_ms is None or close.has_sent_shutdown or not _is_wanted(hosted):
        return None
    # BOLT 2 forbids it while we have updates to sign.
    if channel.stage is not Stage.FUNDED or channel.taken or talk.updates or mutual.is_quiet(channel):
        return None
    return partial(_send_shutdown, hosted, talk, signing.unusable_nonce(hosted))


def _is_wanted(hosted: Hosted) -> bool:
    """Return True if we should send `shutdown`. BOLT 2 allows no HTLC after it, so one that is proposed goes first."""
    note, pending = hosted.note, hosted.wallet.records.pending
    signs = (
        it for it in (pending.steps if pending else ()) if isinstance(it, Sign) and it.channel == hosted.id
    )
    return (
        (note.closing is not None and note.closing.is_approved)
        or note.is_shut_down
        or closes_by_itself(hosted)
    ) and not any(isinstance(update, Add) for sign in signs for update in sign.updates)


def close_due(hosted: Hosted, talk: Talk) -> Action | None:
    """Return the action that sends our `shutdown` or our offer, if one is due."""
    note, channel, close = hosted.note, hosted.channel, talk.close
    closing = note.closing if note.closing is not None and note.closing.is_approved else None
    # Members wipe their closee nonces with each new commitment, so `shutdown` waits for the last one.
    if not talk.is_live or channel.stage is not Stage.FUNDED or talk.updates or not mutual.is_quiet(channel):
        return None
    if not close.has_sent_shutdown:
        return partial(_shut_down, hosted, talk) if _is_wanted(hosted) else None
    now_ms, attempts = hosted.wallet.context.now_ms, hosted.close
    if close.their_script is None or close.offer:
        wait_ms = ANSWER_MS << min(attempts.unanswered, _MAX_ANSWER_DOUBLINGS)
        is_late = now_ms >= close.asked_at_ms + wait_ms and (
            closing is not None or not note.mutual_tx or close.lacks_nonce
        )
        return partial(_start_over, hosted, talk) if is_late else None
    if closing is not None:
        return partial(_offer, hosted, talk, close.their_script, closing.fee_sats, closing.request)
    if closes_by_itself(hosted) and not note.paid_sats and (fee_sats := _own_fee_sats(hosted)):
        return partial(_offer_unasked, hosted, talk, close.their_script, fee_sats)
    if close.lacks_nonce:
        return talk.connection.hang_up
    # Members cannot verify a `shutdown`, so an offer without a request would let any host make us pay for a close.
    if attempts.idle_since_ms is None:
        attempts.idle_since_ms = now_ms
    return None


def _start_over(hosted: Hosted, talk: Talk) -> None:
    """Reconnect. An offer uses up the peer's closee nonce, and only its signature or `shutdown` brings another."""
    hosted.close.unanswered += 1
    hosted.close.warning = talk.warning
    talk.connection.hang_up()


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
    """Sign the peer's offer. Without a closee nonce, we reconnect after our own offer: a new `shutdown` brings one."""
    close = talk.close
    if not close.has_sent_shutdown or close.their_script is None:
        raise Violation("the peer offered a close before both sides sent shutdown")
    _check_script(hosted, message.closer_script)
    yield from hosted.wallet.context.wait(lambda: mutual.is_quiet(hosted.channel), ROUND_MS)
    if message.fee_sats > (their_sats := _their_sats(hosted)):
        # Eclair makes such offers. Nothing is signed, and an offer of ours can still close the channel.
        text = f"the fee of {message.fee_sats} sat is above your balance of {their_sats} sat"
        return talk.send(wire.Warn(talk.channel_id, text.encode()))
    if (nonces := close.our_nonces) is None:
        close.lacks_nonce = True
        return None
    label, offer, session = _read_offer(hosted, message, nonces)
    try:
        psig = yield from _sign(hosted, offer, session, nonces, None)
    except Refusal:
        talk.connection.hang_up()
        raise
    if _is_worth_keeping(hosted, session.tx):
        hosted.close.kept_offers += 1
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
    if not talk.close.offer:
        raise Violation("the peer signed a close that we did not offer")
    sent = message.closer_and_closee, message.closer_only, message.closee_only
    signed = (
        session.signed(psig, theirs)
        for session, psig in talk.close.offer
        for theirs in sent
        if theirs and session.funding.verify_peer(theirs)
    )
    if (tx := next(signed, None)) is None:
        raise Violation("the peer's signature does not fit our offer to close", Tag.MUTUAL_VALUE)
    closing, fee_sats = hosted.note.closing, talk.close.fee_sats
    is_answered = closing is None or closing.fee_sats <= fee_sats
    hosted.amend(mutual_tx=tx.to_bytes(), paid_sats=fee_sats, closing=None if is_answered else closing)
    talk.close.offer, talk.close.their_nonce = (), message.next_closee_nonce or b""
    hosted.close.unsigned_offers -= 1
    hosted.close.unanswered, hosted.close.warning = 0, None


def signed_fee_sats(hosted: Hosted) -> int:
    """Return the fee of the stored mutual close."""
    return hosted.note.sats - sum(output.sats for output in Tx.parse(hosted.note.mutual_tx).outputs)


def _is_worth_keeping(hosted: Hosted, tx: Tx) -> bool:
    """Return True if the members should broadcast this offer of the peer.

    One that cannot be mined now must displace no close, and one for each further satoshi would fill the disk.
    """
    if tx.locktime > hosted.wallet.members.tip() + _LAG_BLOCKS:
        return False
    if not hosted.note.mutual_tx:
        return True
    has_dust = any(output.sats < _dust_sats(output.script) for output in tx.outputs)
    # Even a small raise replaces the stored close in mempools, and members would report that one as refused.
    quarters = 4 if hosted.close.kept_offers < _FREE_OFFERS else 5
    return not has_dust and 4 * tx.fee_sats() > quarters * signed_fee_sats(hosted)


def _dust_sats(script: bytes) -> int:
    """Return the least amount that nodes relay to a closing script (BOLT 3, "Dust Limits")."""
    return 0 if script.startswith(_OP_RETURN) else 3 * (len(script) + 76)


def _their_sats(hosted: Hosted) -> int:
    return hosted.channel.ours[-1].balances.theirs_msat // 1000


def _approve(hosted: Hosted, closing: Closing) -> Job[None]:
    rounds, group = hosted.wallet.rounds, hosted.wallet.group
    answers = yield from rounds.ask(AskClose(hosted.id, closing.request), Done, need=group.t)
    if closing not in (note := hosted.note).closes:
        return
    if len(answers.good) >= group.t:
        is_needless = closing in note.rivals and note.mutual_tx and closing.fee_sats <= note.paid_sats
        hosted.close.unanswered = 0
        hosted.amend(
            closing=note.closing if is_needless else replace(closing, is_approved=True),
            rivals=tuple(each for each in note.rivals if each != closing),
        )
    elif rounds.is_refused(answers, group.t):
        rival_closes.drop(hosted, closing, rounds.failure(answers, group.t))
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
    _send_shutdown(hosted, talk, (yield from _new_closee_nonce(hosted, talk)))


def _send_shutdown(hosted: Hosted, talk: Talk, nonce: bytes) -> None:
    hosted.amend(is_shut_down=True)
    talk.send(wire.Shutdown(talk.channel_id, _our_script(hosted), nonce))
    talk.close.has_sent_shutdown, talk.close.asked_at_ms = True, hosted.wallet.context.now_ms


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
    wallet, channel, close = hosted.wallet, hosted.channel, talk.close
    if is_left_to_peer(channel, fee_sats):
        return hosted.amend(closing=None)
    if not close.their_nonce:
        return talk.connection.hang_up()
    if close.their_nonce in hosted.close.used_nonces:
        raise Violation(
            "the peer sent a closing nonce again, and a second signature with it would reveal its key"
        )
    message = wire.ClosingComplete(talk.channel_id, _our_script(hosted), their_script, fee_sats, 0)
    versions = []
    for label, has_their_output in _versions(hosted, their_script).items():
        # Each version has new nonces of ours. The peer signs only one version, so it too uses its nonce once.
        nonces = yield from signing.fresh_nonces(hosted, Place.CLOSER)
        offer = Offer(fee_sats, 0, their_script, has_their_output, close.their_nonce)
        session = mutual.close_session(wallet.group, channel, offer, nonces.ids, nonces.sums)
        try:
            psig = yield from _sign(hosted, offer, session, nonces, request)
        except Refusal:
            if close.lacks_nonce:  # members may still sign the peer's offer, as in a freeze
                talk.connection.hang_up()
            raise
        message = replace(message, **{label: (psig, session.funding.our_nonce)})
        versions.append((session, psig))
    talk.send(message)
    hosted.close.used_nonces.append(close.their_nonce)
    hosted.close.unsigned_offers += 1
    close.offer, close.fee_sats, close.asked_at_ms = tuple(versions), fee_sats, wallet.context.now_ms
    talk.warning = None


def _versions(hosted: Hosted, their_script: bytes) -> dict[str, bool]:
    """Return the names of the signatures that BOLT 2 demands, and whether each transaction pays the peer."""
    their_sats, limit_sats = _their_sats(hosted), terms_of(hosted.channel).theirs.limits.dust_sats
    if their_sats < _dust_sats(their_script):
        return {"closer_only": False}
    # lnd names the signature by its script's dust limit, yet drops its output below its channel's. Other peers may
    # have the same limit, so an offer that is not signed is followed by one of the other shape.
    is_like_lnd = (limit_sats == _LND_DUST_SATS) == (hosted.close.unsigned_offers % 2 == 0)
    return {"closer_and_closee": their_sats >= limit_sats or not is_like_lnd, "closer_only": False}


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
