"""Renders channels for the terminal."""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.channels.events import blocks_words
from assent._client.channels.listing import ChannelList
from assent._client.channels.warnings import exact_amount
from assent.cli.common.output import Output
from cluster.protocol.requests.service.channel_results import (
    Channel,
    ChannelCondition,
    ChannelEnding,
    ChannelPhase,
    ChannelWarningCode,
    short_id,
)
from policy.profile.wording import sats, utc_date

__all__ = ["channel_lines", "print_channel", "print_list"]

_CONDITIONS = {
    ChannelCondition.OPENING: "not certified",
    ChannelCondition.PEER_AWAY: "peer offline",
    ChannelCondition.NOT_RESUMED: "not resumed by the peer",
    ChannelCondition.HALTED: "HALTED",
    ChannelCondition.MEMBERS_ASLEEP: "waits for members",
    ChannelCondition.CLOSING: "about to close",
    ChannelCondition.ENDED: "spent",
}
_ENDINGS = {
    ChannelEnding.MUTUAL: "by agreement",
    ChannelEnding.OURS: "by force, by us",
    ChannelEnding.THEIRS: "by force, by the peer",
    ChannelEnding.REVOKED: "by the peer with a REVOKED state",
}
_STAGES = {
    "waiting": "the members judge it",
    "added": "the next peer has it",
    "paid": "paid out, and not yet final where it came in",
    "gone": "not paid out, and not yet final where it came in",
}


def print_channel(output: Output, channel: Channel) -> None:
    """Print one channel as a command's result."""
    output.give(channel, output.amounts("\n".join(channel_lines(channel))))


def print_list(output: Output, listing: ChannelList) -> None:
    """Print a channel wallet with its channels as a command's result."""
    rows = [row for channel in listing.channels for row in _rows(channel)] or [_no_channels(listing)]
    output.give(
        listing, output.amounts("\n".join((*_wallet_lines(listing), "", *rows, *_declined_lines(listing))))
    )


def _no_channels(listing: ChannelList) -> str:
    lost = sum(member.has_lost_records for member in listing.members)
    if lost <= len(listing.members) - listing.threshold:
        return "no channels"
    return "the host knows no channels; if all records are lost, `assent channel recover` follows those of the backup"


def _node_lines(listing: ChannelList) -> Iterator[str]:
    offers = listing.offers
    yield f"  node: {listing.node_id}" + (f"@{offers.address or listing.listens}" if listing.listens else "")
    if offers.listen_failure:
        yield f"    {offers.listen_failure}"
    elif offers.is_off:
        yield "    declines all offers; to let a peer open a channel, run `assent channel accept`"
    elif not listing.listens:
        yield "    does not listen, so a peer can open a channel only when called, as by `assent channel accept --call`"


def _declined_lines(listing: ChannelList) -> Iterator[str]:
    if listing.last_refused_forward:
        yield f"\n{listing.last_refused_forward}"
    if listing.offers.declined:
        yield "\ndeclined offers:"
    for offer in listing.offers.declined:
        yield f"  {utc_date(1_000 * offer.at_s)}  {sats(offer.sats)} from {offer.peer[:16]}: {offer.reason}"


def _wallet_lines(listing: ChannelList) -> Iterator[str]:
    awake = [member.name for member in listing.members if member.is_awake]
    asleep = [member.name for member in listing.members if not member.is_awake]
    yield f"wallet {listing.wallet}"
    yield from _node_lines(listing)
    yield f"  can send {sats(listing.sendable_msat // 1000)} and receive {sats(listing.receivable_msat // 1000)}"
    in_rows = {f"channel {short_id(each)}: {it.message}" for each in listing.channels for it in each.warnings}
    yield from (f"    {warning.message}" for warning in listing.warnings if warning.message not in in_rows)
    if listing.graph_loading is not None:
        yield f"    {listing.graph_loading.describe()}, so a payment may find no route yet"
    yield f"  dealing key: {listing.dealing_key}"
    yield f"  unused books: {len(listing.books)}" + (
        "" if listing.books else "; on a dealer, `assent channel open` and `accept` deal one"
    )
    if listing.offers.lost_book:
        yield f"    {listing.offers.lost_book}"
    others = f"; not awake: {', '.join(asleep)}" if asleep else ""
    yield (
        f"  awake: {', '.join(awake) or 'nobody'}{others} "
        f"({listing.must_stay_on} must stay on, and {listing.threshold} can close)"
    )
    yield from (f"  {member.name}: {member.trouble}" for member in listing.members if member.trouble)


def _rows(channel: Channel) -> Iterator[str]:
    yield f"{short_id(channel)}  {_state(channel)}  {sats(channel.sats)}{_ours(channel)}  with {channel.peer[:16]}"
    if channel.min_send_msat:
        yield f"  {_can_move(channel)}"
    yield from _forward_lines(channel)
    yield from _life_lines(channel)
    yield from (
        f"  {line}" for line in _reasons(channel, ChannelWarningCode.TOO_FEW_COINS, ChannelWarningCode.FROZEN)
    )


def _forward_lines(channel: Channel) -> Iterator[str]:
    for forward in channel.forwards:
        way = f"from {forward.incoming_channel[:12]} to {forward.outgoing_channel[:12]}"
        fee = exact_amount(forward.fee_msat)
        yield f"  forward: {sats(forward.msat // 1000)} {way}, fee {fee}; {_STAGES[forward.stage]}"
    if channel.is_forward_listed:
        yield "  listed under channels.forward"
    if channel.uses_hint:
        yield "  invoices have the route hint from `assent channel use-hint`"


def _life_lines(channel: Channel) -> Iterator[str]:
    if channel.payments_left is not None:
        yield f"  book: {channel.book_bits} bits, for about {channel.payments_left:,} more payments"
    if channel.renewal:
        yield f"  {channel.renewal}"


def _can_move(channel: Channel) -> str:
    return (
        f"can send {sats(channel.sendable_msat // 1000)} and receive {sats(channel.receivable_msat // 1000)}"
    )


def _reasons(channel: Channel, *left_out: ChannelWarningCode) -> list[str]:
    """Return a channel's warnings, after its trouble unless one of them repeats that."""
    lines = [warning.message for warning in channel.warnings if warning.code not in left_out]
    is_told = not channel.trouble or any(line.startswith(channel.trouble) for line in lines)
    return lines if is_told else [channel.trouble, *lines]


def _ours(channel: Channel) -> str:
    if channel.waiting_sats:
        return f", {_waiting(channel)} returns {_when_back(channel)}"
    if channel.returned_sats:
        return f", {sats(channel.returned_sats)} returned"
    has_ended = channel.phase in {ChannelPhase.CLOSED, ChannelPhase.FAILED}
    return "" if channel.ours_sats is None or has_ended else f", ours {sats(channel.ours_sats)}"


def _state(channel: Channel) -> str:
    if channel.phase is ChannelPhase.PENDING:
        return f"pending ({channel.confirmations} of 6 confirmations)"
    if channel.phase is ChannelPhase.FAILED:
        return "never funded" if channel.we_fund else "never funded (used up a book)"
    if channel.phase is ChannelPhase.OPEN and channel.condition in _CONDITIONS:
        return f"open ({_CONDITIONS[channel.condition]})"
    is_away = (
        channel.phase in {ChannelPhase.OPEN, ChannelPhase.CLOSING}
        and not channel.is_connected
        and not channel.closing_txid
    )
    return f"{channel.phase} (not connected)" if is_away else channel.phase


def channel_lines(channel: Channel) -> Iterator[str]:
    """Yield the lines that describe one channel."""
    yield f"channel {channel.id}: {_state(channel)}"
    yield f"  peer: {channel.peer}{f'@{channel.address}' if channel.address else ''}"
    yield f"  capacity: {sats(channel.sats)}, funded by {'us' if channel.we_fund else 'the peer'}"
    if channel.ours_sats is not None and channel.theirs_sats is not None:
        yield f"  ours, before fees: {sats(channel.ours_sats)}; the peer's: {sats(channel.theirs_sats)}"
    if channel.min_send_msat:
        yield f"  {_can_move(channel)} in one payment"
        out, inward = exact_amount(channel.min_send_msat), exact_amount(channel.min_receive_msat)
        yield f"  smallest payment: {out} out, {inward} in"
    if channel.funding_txid is not None and channel.phase is not ChannelPhase.FAILED:
        yield f"  funding: {channel.funding_txid}:{channel.funding_vout}"
    if channel.has_exit and channel.ending is None and channel.phase is not ChannelPhase.FAILED:
        yield f"  exit: pre-signed; after a forced close our coins wait {blocks_words(channel.exit_delay_blocks or 0)}"
    for htlc in channel.htlcs:
        yield (
            f"  HTLC: {sats(htlc.msat // 1000)} {'out' if htlc.is_outgoing else 'in'}, until block "
            f"{htlc.last_block:,}, hash {htlc.payment_hash}"
        )
    yield from _forward_lines(channel)
    yield from _life_lines(channel)
    yield from _closing_lines(channel)
    for line in _reasons(channel):
        is_trouble = channel.trouble and line.startswith(channel.trouble)
        yield f"  {line} ({channel.trouble_code})" if is_trouble else f"  {line}"
    if not channel.is_certified:
        yield "  only the host reports this channel; the members' certified state does not have it"


def _closing_lines(channel: Channel) -> Iterator[str]:
    if channel.closing_txid is not None:
        how = "" if channel.ending is None else f" {_ENDINGS[channel.ending]}"
        verb = "closed" if channel.closing_confirmations else "closing"
        yield f"  {verb}{how}: {channel.closing_txid} (confirmations: {channel.closing_confirmations})"
    if channel.waiting_sats:
        when = _when_back(channel)
        yield f"  {_waiting(channel)} returns to the wallet {when}; keep the members on until then"
    if channel.returned_sats:
        yield f"  {sats(channel.returned_sats)} is back in the wallet"


def _waiting(channel: Channel) -> str:
    fee = "" if channel.ending is ChannelEnding.MUTUAL else " less a sweep's fee"
    return f"{sats(channel.waiting_sats)}{fee}"


def _when_back(channel: Channel) -> str:
    if channel.sweep_height:
        return f"from block {channel.sweep_height:,} on"
    if channel.ending is ChannelEnding.OURS and channel.exit_delay_blocks:
        return f"{blocks_words(channel.exit_delay_blocks)} after the close has confirmed"
    return "once the close has confirmed"
