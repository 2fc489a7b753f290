"""The typed results that describe a channel wallet and its channels.

Amounts, the peer, the funding coin and the exit come from the state that the members certified. The rest is the
host's unverified account, and its text is escaped.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from assent._client.channels.dealing.sizes import payments_in
from assent._client.channels.offers import Offers, offers_of
from assent._client.channels.totals import totals_of, warnings_of
from cluster.errors import Misbehaviour, UsageError, one_line
from cluster.features.channels.protocol.clients.abilities import ENDING, NO_COINS_TAG, abilities_of
from cluster.features.channels.protocol.clients.ability import Ability, Limit
from cluster.features.channels.protocol.clients.requests import HostedChannel, Status
from cluster.features.channels.protocol.group import group_of
from cluster.protocol.requests.service.channel_results import (
    Channel,
    ChannelCondition,
    ChannelEnding,
    ChannelForward,
    ChannelHtlc,
    ChannelMember,
    ChannelPhase,
    ChannelWallet,
)
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import TRUSTED
from cluster.protocol.wallets.wallet import Wallet
from lightning.book import BookHeader
from lightning.gossip.loading import Loading
from lightning.htlc_deadlines import htlcs_in_flight
from lightning.log.certificates import check_certified
from lightning.log.closing_duty import locks_left
from lightning.log.state import Channel as CertifiedChannel
from lightning.log.state import Forwarding, Stage
from lightning.values import Refusal, decode
from lightning.views import ChannelView
from policy.profile.wording import utc_date

__all__ = [
    "BookInfo",
    "ChannelList",
    "book_info",
    "channel_list",
    "dealing_key",
    "find_channel",
    "invalid_account",
    "verified",
]

_PHASES = {
    Stage.PROPOSED: ChannelPhase.NEGOTIATING,
    Stage.FUNDING: ChannelPhase.PENDING,
    Stage.FUNDED: ChannelPhase.OPEN,
    Stage.CLOSED: ChannelPhase.CLOSED,
    Stage.ABANDONED: ChannelPhase.FAILED,
}
_MIN_PREFIX = 4


class _Identified(Protocol):
    @property
    def id(self) -> str: ...


class BookInfo(Struct, frozen=True):
    """An unused book, with 2**bits locks of each kind. `dealer` is a name in the roster, or else a key."""

    id: str
    bits: int
    dealer: str


class ChannelList(ChannelWallet, frozen=True, kw_only=True):
    """A channel wallet with the details that only commands show.

    `log_height` is the length of the certified log.
    `graph_loading` is set while the host downloads the public channels.
    """

    dealing_key: str
    may_be_hostile: int
    log_height: int
    books: tuple[BookInfo, ...]
    graph_loading: Loading | None = None
    offers: Offers = Offers()
    last_refused_forward: str = ""


def verified(wallet: Wallet, status: Status) -> Status:
    """Return a host's status. Raise Misbehaviour unless its state is certified."""
    try:
        check_certified(group_of(wallet).of_epoch(status.state.epoch), status.state, status.certificate)
    except (ValueError, Refusal) as fault:
        raise invalid_account(fault) from None
    return status


def invalid_account(fault: Exception) -> Misbehaviour:
    """Return the error for a host's reply that is malformed or false."""
    return Misbehaviour(
        f"the host's account of the channels is invalid ({one_line(str(fault))}); check that machine",
        code="channel-host-invalid",
    )


def knows_members(wallet: Wallet, payload: bytes) -> bool:
    """Return False if a host's reply is well formed, and names a share epoch that `wallet` has not reached."""
    try:
        group_of(wallet).of_epoch(decode(payload, Status).state.epoch)
    except (ValueError, Refusal) as fault:
        return not isinstance(fault, Refusal)
    return True


def dealing_key(wallet: Wallet) -> str:
    """Return the public text from which a dealer that does not know the wallet can deal a book."""
    return f"{wallet.charter.network}:{group_of(wallet).key.hex()}"


def channel_list(wallet: Wallet, roster: Roster, status: Status) -> ChannelList:
    """Describe a status from `verified`. A certified channel is listed even if the host leaves it out."""
    group, troubles = group_of(wallet).of_epoch(status.state.epoch), dict(status.troubles)
    hosted = {channel.channel: channel for channel in status.channels}
    hidden = [_unhosted(channel) for channel in status.state.channels if channel.id not in hosted]
    totals, abilities = totals_of(status, group.w), abilities_of(status, group.w)
    return ChannelList(
        wallet=wallet.charter.name,
        node_id=status.node_id.hex(),
        listens=one_line(status.listens),
        dealing_key=dealing_key(wallet),
        threshold=group.t,
        must_stay_on=group.w,
        may_be_hostile=group.f,
        height=status.tip,
        log_height=status.state.height,
        graph_loading=status.graph_loading,
        members=tuple(
            ChannelMember(
                roster.name_of(identity),
                index in status.awake,
                one_line(troubles.get(index, "")),
                index in status.lost_records,
            )
            for index, identity in enumerate(group.members)
        ),
        books=tuple(book_info(header, roster) for header in status.books),
        channels=tuple(
            _with_ability(_channel_info(channel, status), abilities.get(channel.channel), status.missing_sats)
            for channel in (*hosted.values(), *hidden)
        ),
        trusted=TRUSTED,
        sendable_msat=totals.sendable_msat,
        receivable_msat=totals.receivable_msat,
        warnings=totals.warnings,
        offers=offers_of(status),
        last_refused_forward=_last_refusal(status),
    )


def _last_refusal(status: Status) -> str:
    if (refused := status.refused_forwards) is None:
        return ""
    return f"{utc_date(1_000 * refused.at_s)}  {one_line(refused.last.reason)} ({refused.last.tag})"


def book_info(header: BookHeader, roster: Roster | None) -> BookInfo:
    """Describe a book."""
    is_known = roster is not None and roster.standing(header.dealer).may_act
    dealer = roster.name_of(header.dealer) if roster is not None and is_known else header.dealer.hex()
    return BookInfo(header.id.hex(), header.bits, dealer)


def find_channel[Found: _Identified](
    channels: Sequence[Found], prefix: str, lister: str = "assent channel list"
) -> Found:
    """Return the channel whose id starts with `prefix`. Raise UsageError unless there is exactly one."""
    matches = [channel for channel in channels if channel.id.startswith(prefix.lower())]
    if len(prefix) < _MIN_PREFIX or len(matches) > 1:
        raise UsageError(
            f"give more digits of the channel's id, at least {_MIN_PREFIX}; see `{lister}`",
            code="ambiguous-id",
        )
    if not matches:
        raise UsageError(
            f"no channel's id starts with {one_line(prefix[:64])}; see `{lister}`",
            code="unknown-channel",
        )
    return matches[0]


def _unhosted(channel: CertifiedChannel) -> HostedChannel:
    proposal = channel.proposal
    return HostedChannel(channel.id, proposal.peer, proposal.sats, proposal.we_fund, _PHASES[channel.stage])


def _channel_info(hosted: HostedChannel, status: Status) -> Channel:
    view, certified = hosted.view or ChannelView(hosted.channel), status.state.channel(hosted.channel)
    # A lack of coins is among the wallet's warnings. A channel that only pays is in no trouble for it.
    trouble = None if hosted.trouble and hosted.trouble.tag == NO_COINS_TAG else hosted.trouble
    info = Channel(
        id=hosted.channel.hex(),
        peer=hosted.peer.hex(),
        address=one_line(hosted.address),
        sats=hosted.sats,
        we_fund=hosted.we_fund,
        phase=hosted.phase,
        is_connected=hosted.is_connected,
        is_certified=certified is not None,
        ours_sats=None,
        theirs_sats=None,
        has_exit=False,
        exit_delay_blocks=None,
        funding_txid=hosted.funding and hosted.funding[0][::-1].hex(),
        funding_vout=hosted.funding and hosted.funding[1],
        confirmations=_depth(view.funding_height, status.tip),
        ending=None if view.ending is None else ChannelEnding(view.ending),
        closing_txid=None if view.closing_txid is None else view.closing_txid[::-1].hex(),
        closing_confirmations=_depth(view.closing_height, status.tip),
        waiting_sats=view.waiting_sats,
        sweep_height=view.sweep_height or None,
        returned_sats=view.returned_sats,
        trouble="" if trouble is None else one_line(trouble.reason),
        trouble_code="" if trouble is None else trouble.tag,
        forwards=tuple(_forward(it) for it in status.state.forwards if hosted.channel in it.forward.channels),
        uses_hint=hosted.facts is not None and hosted.facts.uses_hint,
    )
    if certified is None:
        return info
    info = _as_certified(info, hosted.phase, certified)
    is_listed = any(key == hosted.channel for key, _ in status.forward_list or ())
    return replace(info, is_forward_listed=is_listed and info.phase is ChannelPhase.OPEN)


def _forward(held: Forwarding) -> ChannelForward:
    forward = held.forward
    ids = forward.id.hex(), forward.payment_hash.hex(), forward.incoming.channel.hex(), forward.channel.hex()
    return ChannelForward(*ids, forward.msat, forward.fee_msat, held.stage.value)


def _with_ability(info: Channel, ability: Ability | None, missing_sats: int) -> Channel:
    if ability is None or info.phase is ChannelPhase.FAILED:
        has_ended = info.phase in {ChannelPhase.CLOSED, ChannelPhase.FAILED}
        ability = Ability(ChannelCondition.ENDED if has_ended else ChannelCondition.OPENING)
    is_stopped = ability.condition is not ChannelCondition.READY
    if not info.trouble and (
        told := [
            it for it in ability.hindrances if is_stopped or it.code in (Limit.REORGANISED, Limit.DISK_LOW)
        ]
    ):
        info = replace(info, trouble=told[0].line, trouble_code=told[0].tag or told[0].code.value)
    return replace(
        info,
        condition=ability.condition,
        sendable_msat=ability.sendable_msat,
        receivable_msat=ability.receivable_msat,
        min_send_msat=ability.min_send_msat,
        min_receive_msat=ability.min_receive_msat,
        warnings=warnings_of(ability, missing_sats),
    )


def _as_certified(info: Channel, claimed: ChannelPhase, channel: CertifiedChannel) -> Channel:
    proposal, terms = channel.proposal, channel.terms
    info = replace(
        info,
        peer=proposal.peer.hex(),
        sats=proposal.sats,
        we_fund=proposal.we_fund,
        book_bits=proposal.book.bits,
    )
    # The host alone must make a channel look neither funded nor unfunded.
    is_denied = channel.stage is Stage.FUNDED and claimed not in ENDING
    if claimed is ChannelPhase.OPEN or is_denied:
        info = replace(info, phase=_PHASES[channel.stage])
    if info.phase is ChannelPhase.OPEN:
        info = replace(info, payments_left=payments_in(locks_left(channel)))
    if terms is not None:
        txid, delay = terms.txid[::-1].hex(), terms.theirs.limits.delay
        info = replace(info, funding_txid=txid, funding_vout=terms.vout, exit_delay_blocks=delay)
    if not channel.ours:
        return info
    if channel.stage is Stage.FUNDED:
        live = sorted(htlcs_in_flight(channel), key=lambda htlc: (htlc.expiry, htlc.is_ours, htlc.id))
        htlcs = (ChannelHtlc(htlc.is_ours, htlc.msat, htlc.payment_hash.hex(), htlc.expiry) for htlc in live)
        info = replace(info, htlcs=tuple(htlcs))
    balances = channel.ours[-1].balances
    return replace(
        info, has_exit=True, ours_sats=balances.ours_msat // 1000, theirs_sats=balances.theirs_msat // 1000
    )


def _depth(height: int, tip: int) -> int:
    return max(1, tip - height + 1) if height else 0
