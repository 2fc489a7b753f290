"""Says how far a close has come, why it stalls and what helps. Nothing here makes a channel close."""

from __future__ import annotations

from cluster.features.channels.host.closing.closing import ANSWER_MS, signed_fee_sats
from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.troubles import WITH_FORCE, Trouble, quoted
from cluster.features.channels.protocol.clients.closes import (
    CLOSE_VSIZE,
    CloseProgress,
    is_left_to_peer,
    payable_sats,
)
from cluster.features.channels.protocol.reports import Relay
from lightning.bolt3.tx import Tx
from lightning.htlc_deadlines import htlcs_in_flight
from lightning.log.sessions import terms_of
from lightning.terms import Htlc
from lightning.values import Refusal
from lightning.views import Ending
from lightning.wire import messages as wire

NO_OFFER_MS = 600_000
"""How long a peer has to offer a close after both sides have sent `shutdown`."""

STILL_ADDING_MS = 60_000
"""How long after our `shutdown` we may read an HTLC that the peer had sent before it."""

UNCONFIRMED_BLOCKS = 36

_REASON_CHARS = 140
"""Leaves space in the line for the longest remedy."""

_ONE_OUTPUT_VSIZE = 99
"""The smallest close, which pays only the peer."""


def note_signed(hosted: Hosted) -> None:
    """Remember the tip at which the newest close was signed."""
    if (tx := _signed(hosted)) != hosted.close.signed[0] and (tip := hosted.wallet.members.tip()):
        hosted.close.signed = tx, tip


def progress_of(hosted: Hosted) -> CloseProgress | None:
    """Return how far a close has come, or None if none is requested or unconfirmed."""
    note, f = hosted.note, hosted.wallet.group.f
    is_requested = note.closing is not None or any(not each.is_forced for each in note.rivals)
    if not _signed(hosted):
        return CloseProgress(is_requested=True) if is_requested else None
    relays, reports = _relays(hosted), hosted.wallet.members.reports().values()
    relayed_sats, is_refused = _relayed_sats(relays, f), bool(_refusal(relays, f))
    expected = sum(report.relays is not None for report in reports)
    are_more_due = expected > max(f, len(relays)) or len(reports) <= f
    is_unchecked = relayed_sats is None and not is_refused and are_more_due
    return CloseProgress(is_requested, note.paid_sats, is_unchecked, relayed_sats, is_refused)


def chain_trouble(hosted: Hosted) -> Refusal | None:
    """Return why the signed close, mutual or forced, does not get into a block."""
    if not (tx := _signed(hosted)):
        return None
    relays, f, is_forced = _relays(hosted), hosted.wallet.group.f, bool(hosted.note.exit_tx)
    what = "the forced close" if is_forced else f"the close with a fee of {_best_fee_sats(hosted):,} sat"
    if reason := _refusal(relays, f):
        return Refusal(
            Trouble.CLOSE_NOT_RELAYED, f"Bitcoin nodes refuse {what}: {reason}", f"{_remedy(hosted)}"
        )
    blocks = hosted.wallet.members.tip() - hosted.close.signed[1]
    if tx == hosted.close.signed[0] and blocks >= UNCONFIRMED_BLOCKS:
        text = f"{what} is unconfirmed after {blocks:,} blocks"
        return Refusal(Trouble.CLOSE_UNCONFIRMED, text, _remedy(hosted))
    return None


def peer_trouble(hosted: Hosted, talk: Talk) -> Refusal | None:
    """Return why a mutual close is not signed, although the peer is connected."""
    note, close, attempts, now_ms = hosted.note, talk.close, hosted.close, hosted.wallet.context.now_ms
    if note.closing is None and not note.is_shut_down:
        return None
    if not talk.is_live:
        is_late = talk.stall is not None and now_ms - talk.stall[1] >= ANSWER_MS // 2
        text = "the peer is connected, but has not resumed the channel and may have forgotten it"
        advice = f"if that lasts, run {_command(hosted)} {WITH_FORCE}"
        return Refusal(Trouble.CLOSE_UNANSWERED, f"{text}", f"{advice}") if is_late else None
    if refusal := _payments_trouble(hosted, talk):
        return refusal
    if close.has_sent_shutdown and (close.offer or close.their_script is None):
        warning = talk.warning or attempts.warning
        if not (talk.warning or attempts.unanswered or now_ms - close.asked_at_ms >= ANSWER_MS // 2):
            return None
        why = f" ({warning.reason})" if warning else ""
        what = f"signed our close with a fee of {close.fee_sats:,} sat" if close.offer else "agreed to close"
        return Refusal(
            Trouble.CLOSE_UNANSWERED,
            f"the peer has not {what}{why}, so the host reconnects and asks again",
            f"if that lasts, run {_command(hosted)} {WITH_FORCE}",
        )
    if note.closing is not None or attempts.idle_since_ms is None:
        return None
    is_asked = is_left_to_peer(hosted.channel) and note.close_requests
    predates_start = hosted.first_note.is_shut_down
    if now_ms - attempts.idle_since_ms < (ANSWER_MS // 2 if is_asked or predates_start else NO_OFFER_MS):
        return None
    text = "the channel is shut down, but the peer offers no closing transaction"
    return Refusal(Trouble.CLOSE_NO_OFFER, text, _remedy(hosted))


def _payments_trouble(hosted: Hosted, talk: Talk) -> Refusal | None:
    close = talk.close
    if close.has_sent_shutdown and (close.added_at_ms or 0) - close.asked_at_ms >= STILL_ADDING_MS:
        text = "the peer keeps sending payments, although it was asked to close"
        return Refusal(
            Trouble.CLOSE_UNANSWERED, f"{text}", f"if that lasts, run {_command(hosted)} {WITH_FORCE}"
        )
    if htlcs := htlcs_in_flight(hosted.channel):
        return _waiting_for(hosted, htlcs)
    if any(isinstance(message, wire.CommitmentSigned) for message in talk.inbox):
        return Refusal(Trouble.CLOSE_WAITS, "the close waits for an update of the peer", "wait a minute")
    return None


def _waiting_for(hosted: Hosted, htlcs: set[Htlc]) -> Refusal:
    last = max(htlcs, key=lambda htlc: (htlc.expiry, htlc.is_ours, htlc.id))
    payments = (paying.payment for paying in hosted.wallet.records.state.payments if last.is_ours)
    ours = (f"our payment {it.id.hex()[:12]}" for it in payments if it.payment_hash == last.payment_hash)
    name = next(ours, f"the payment with hash {last.payment_hash.hex()[:12]}")
    others = f", and for {len(htlcs) - 1} more" if len(htlcs) > 1 else ""
    if hosted.wallet.members.tip() > last.expiry:
        text = f"the peer has not ended {name}, which expired at block {last.expiry:,}"
        return Refusal(Trouble.CLOSE_UNANSWERED, f"{text}", f"run {_command(hosted)} {WITH_FORCE}")
    return Refusal(
        Trouble.CLOSE_WAITS,
        f"the close waits for {name} of {last.msat // 1000:,} sat, which can stay open until block "
        f"{last.expiry:,}{others}",
        "wait, since a forced close would not end it sooner",
    )


def _remedy(hosted: Hosted) -> str:
    note, channel = hosted.note, hosted.channel
    if note.exit_tx:
        return (
            "the peer's commitment may be in the mempool instead, and either closes the channel, so leave the "
            "members on and keep a confirmed coin in the channel wallet; only if ours is below the mempool's "
            "minimum fee, give a member Bitcoin Core 28 or later"
        )
    # A replacement pays for its own size on top of the fee that it replaces (BIP 125).
    least_rate = -(-_best_fee_sats(hosted) // CLOSE_VSIZE) + 1 if note.mutual_tx else 1
    most_rate = payable_sats(channel) // CLOSE_VSIZE
    rate = max(least_rate, -(-hosted.wallet.members.feerate() // 250))
    if most_rate < least_rate:
        terms = terms_of(channel)
        rate = max(rate, -(-least_rate * CLOSE_VSIZE // _ONE_OUTPUT_VSIZE))
        lncli = (
            f"lncli closechannel --chan_point {terms.txid[::-1].hex()}:{terms.vout} --sat_per_vbyte {rate}"
        )
        return (
            f"our {channel.ours[-1].balances.ours_msat // 1000:,} sat cannot pay the fee, so ask the peer to pay "
            f"(`{lncli}`), or run {_command(hosted)} {WITH_FORCE}"
        )
    if not note.mutual_tx:
        return f"run {_command(hosted)}, which pays the fee from our balance"
    return f"run {_command(hosted)} with --fee {min(rate, most_rate)}sat/vB or more"


def _command(hosted: Hosted) -> str:
    return f"`assent channel close {hosted.id.hex()[:12]}`"


def _signed(hosted: Hosted) -> bytes:
    """Return the newest signed close, unless a block has spent the funding coin."""
    note = hosted.note
    if hosted.logged is None or (note.view is not None and note.view.closing_height):
        return b""
    is_forced = note.view is not None and note.view.ending not in (None, Ending.MUTUAL)
    return note.exit_tx or (b"" if is_forced else note.mutual_tx)


def _best_fee_sats(hosted: Hosted) -> int:
    """Return the fee of the stored mutual close, or the higher one of an earlier version that nodes have."""
    relays = _relays(hosted) if _signed(hosted) else []
    return max(signed_fee_sats(hosted), _relayed_sats(relays, hosted.wallet.group.f) or 0)


def _relayed_sats(relays: list[Relay], f: int) -> int | None:
    """Return the highest fee that more than f members' backends have taken, or None."""
    fees = sorted((relay.fee_sats for relay in relays if not relay.refusal), reverse=True)
    return fees[f] if len(fees) > f else None


def _refusal(relays: list[Relay], f: int) -> str:
    """Return the commonest reason if more than f members' backends refuse the close and no more take it, or ""."""
    reasons = [relay.refusal for relay in relays if relay.refusal]
    is_refused = len(relays) - len(reasons) <= f < len(reasons)
    return quoted(max(reasons, key=reasons.count).encode(), _REASON_CHARS) if is_refused else ""


def _relays(hosted: Hosted) -> list[Relay]:
    """Return at most one statement of each member about the newest signed close."""
    txid, reports = Tx.parse(_signed(hosted)).txid(), hosted.wallet.members.reports().values()
    stated = (next((it for it in report.relays or () if txid in it.txids), None) for report in reports)
    return list(filter(None, stated))
