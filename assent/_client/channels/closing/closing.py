"""Closes a channel from a client: together with the peer, by force, or by cancelling one that is not funded."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from msgspec import structs

from assent._client.channels.accounting.accounts import store_accounts
from assent._client.channels.closing.close_outcome import NOT_CLOSED, CloseWatch, close_progress, is_ending
from assent._client.channels.events import CancellingPlanned, ClosingPlanned, ClosingUncertified
from assent._client.channels.following import Follower, step_s
from assent._client.channels.host_link import HOST_AWAY, HostLink, host_link
from assent._client.channels.host_search import known_host
from assent._client.channels.kept import keep_ledger
from assent._client.channels.listing import find_channel
from assent._client.channels.opening.cancelling import UNFUNDED, cancel_stopped, close_stopped_requests
from assent._client.channels.opening.funding import channel_of, funding_of, withdraw
from assent._client.payments.driving.attending import collect_signatures
from assent._client.payments.fees import Fee, choose_rate
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError, Misbehaviour, PeerError, UsageError, Waiting, one_line
from cluster.features.channels.protocol.clients.closes import CLOSE_VSIZE, is_left_to_peer
from cluster.features.channels.protocol.clients.requests import (
    AGAINST_FORCE,
    UNLESS_RESTORED,
    CancelChannel,
    CloseChannel,
    Request,
    Status,
)
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id
from cluster.protocol.roster.roster import CoordinatorEntry
from lightning.log.mutual import is_quiet
from lightning.log.queries import is_at_rest
from lightning.log.state import Stage

__all__ = ["Closing", "close_channel"]

FIRST_ANSWER_S = 30.0
"""How long the members and the peer get to sign a close, unless `step_s` gives them less."""

_OTHERS_ANSWER_S = 5.0
_REQUEST_LIFE_MS = 24 * 3_600_000


@dataclass(frozen=True, slots=True)
class Closing:
    """A close as the user asks for it. `confirm` raises unless the user agrees with the reported summary."""

    prefix: str
    force: bool
    fee: Fee
    wait_s: float
    confirm: Callable[[], None] | None = None


def close_channel(client: ClientSession, wallet: SyncedWallet, closing: Closing) -> Channel:
    """Close a channel, or follow its close. Return it once the transaction confirms, or is published when time is up.

    Raises:
        Waiting: nothing is published yet. The host keeps trying.
        Refused: the members refuse the close.
        ChainError: nodes do not relay the signed close.
    """
    collect_signatures(client, wallet)  # a funding that was approved meanwhile can no longer be cancelled
    try:
        with host_link(client, wallet.known.wallet) as link:
            info = _close_anywhere(link, wallet, closing)
    except ClusterError as error:
        if error.code in HOST_AWAY | {"unknown-channel"} and (
            freed := _withdraw_held(wallet, closing.prefix)
        ):
            keep_ledger(wallet.ledger, fresh=True)
            raise type(error)(
                f"the coins of channel {freed} are free again, but {error}", code=error.code
            ) from None
        if error.code not in HOST_AWAY:
            raise
        raise PeerError(
            f"{error}; without the host, add another coordinator (`assent member add`) and close with --force, "
            f"{UNLESS_RESTORED}",
            code=error.code,
        ) from None
    finally:
        close_stopped_requests(client, wallet)
    if info.phase is ChannelPhase.FAILED and info.we_fund and not info.confirmations:
        keep_ledger(wallet.ledger, fresh=True)  # the result says that the funding is withdrawn
    return info


def _close_anywhere(link: HostLink, wallet: SyncedWallet, closing: Closing) -> Channel:
    """Ask the host or, for a forced close while the host fails, the first other coordinator that answers."""
    try:
        status = link.ask()
        if closing.force:
            find_channel(link.listing(status).channels, closing.prefix)
    except (PeerError, Misbehaviour, UsageError):
        for entry in _other_coordinators(link) if closing.force else ():
            with suppress(PeerError, Misbehaviour, UsageError):
                other = replace(link, stand_in=entry)
                return _close(other, other.ask(), wallet, closing)
        raise
    return _close(link, cancel_stopped(link, wallet, status), wallet, closing)


def _other_coordinators(link: HostLink) -> list[CoordinatorEntry]:
    """Return the coordinators except the host and the one that `link` asks."""
    asked = link.stand_in, known_host(link.connection, link.wallet)
    return [entry for entry in link.roster.coordinators if entry not in asked]


def _close(link: HostLink, status: Status, wallet: SyncedWallet, closing: Closing) -> Channel:
    info = find_channel(link.listing(status).channels, closing.prefix)
    channel_id = bytes.fromhex(info.id)
    if info.phase is ChannelPhase.CLOSED or (
        info.phase is ChannelPhase.FAILED and not (closing.force and info.confirmations)
    ):
        is_withdrawn = _free_coins(wallet, channel_id) and funding_of(wallet, channel_id) is not None
        if closing.force and not is_withdrawn and not _is_certified_over(status, info):
            _force(link, wallet, info, closing)
        return info
    if _is_unfunded(wallet, info) and not (
        closing.force and info.has_exit and funding_of(wallet, channel_id) is None
    ):
        return _cancel(link, wallet, info, closing)
    if info.phase in UNFUNDED and not closing.force:
        raise _is_pending(info)
    raised_sats = 0
    if closing.force and not _is_certified_over(status, info):
        status = _force(link, wallet, _with_risk(info, status), closing)
    elif not closing.force and not is_ending(info):
        if closing.fee.rate_kvb is None:
            wallet.sync()
        fee_sats = -(-choose_rate(wallet, closing.fee) * CLOSE_VSIZE // 1000)
        is_higher = (
            closing.fee.rate_kvb is not None and fee_sats > close_progress(status, channel_id).paid_sats
        )
        raised_sats = fee_sats if is_higher and info.closing_txid is not None else 0
        wallet.progress(ClosingPlanned(info, _our_fee_sats(status, channel_id, fee_sats)))
        status = _request(link, info, closing, fee_sats)
    follower = Follower(
        link, channel_id, status, wallet.progress, frozenset({ChannelPhase.OPEN, ChannelPhase.PENDING})
    )
    deadline = time.monotonic() + closing.wait_s
    answer_s = step_s(FIRST_ANSWER_S, closing.wait_s, deadline)
    info = CloseWatch(follower, closing.force, raised_sats).follow(answer_s, deadline)
    if link.stand_in is None:  # another coordinator may be behind
        store_accounts(wallet.ledger, follower.status)
    return info


def _with_risk(info: Channel, status: Status) -> Channel:
    """Let a sign that our state is old replace the trouble, which may be the refusal of the last request."""
    causes = (it.facts.cause for it in status.channels if it.facts and it.channel.hex() == info.id)
    if (cause := next(causes, None)) is None or cause.tag not in AGAINST_FORCE:
        return info
    return structs.replace(info, trouble=one_line(cause.reason), trouble_code=cause.tag)


def _our_fee_sats(status: Status, channel_id: bytes, fee_sats: int) -> int:
    """Return what we pay after a request for this fee. A higher one that is signed cannot be taken back."""
    channel = status.state.channel(channel_id)
    if (
        channel is not None
        and channel.ours
        and (is_quiet(channel) or is_at_rest(channel))
        and is_left_to_peer(channel, fee_sats)
    ):
        return 0
    return max(fee_sats, close_progress(status, channel_id).paid_sats)


def _request(link: HostLink, info: Channel, closing: Closing, fee_sats: int) -> Status:
    if closing.confirm is not None:
        closing.confirm()
    request = Request(CloseChannel(bytes.fromhex(info.id), False, fee_sats))
    return link.demand(request, NOT_CLOSED, os.urandom(32), _REQUEST_LIFE_MS)


def _force(link: HostLink, wallet: SyncedWallet, info: Channel, closing: Closing) -> Status:
    """Ask every coordinator to close by force, since the host may only pretend to, or to have done so."""
    wallet.progress(ClosingPlanned(info, None))
    if closing.confirm is not None:
        closing.confirm()
    request, request_id = Request(CloseChannel(bytes.fromhex(info.id), True, 0)), os.urandom(32)
    try:
        if is_ending(info) or info.phase is ChannelPhase.FAILED:  # an honest host may then refuse
            return link.ask(request, request_id, _REQUEST_LIFE_MS)
        return link.demand(request, NOT_CLOSED, request_id, _REQUEST_LIFE_MS)
    finally:
        accepted = []
        for entry in _other_coordinators(link):
            with suppress(ClusterError):
                other = replace(link, stand_in=entry, answer_s=_OTHERS_ANSWER_S)
                other.demand(request, NOT_CLOSED, request_id, _REQUEST_LIFE_MS)
                accepted.append(entry.name)
        wallet.progress(ClosingUncertified(short_id(info), tuple(accepted), link.wallet.charter.t))


def _is_certified_over(status: Status, info: Channel) -> bool:
    """Return True if the members confirm the end. A missing channel proves nothing, since the state may be old."""
    channel = status.state.channel(bytes.fromhex(info.id))
    if channel is None:
        return False
    is_given_up = (
        channel.stage is Stage.ABANDONED and info.phase is ChannelPhase.FAILED and not info.confirmations
    )
    return channel.stage is Stage.CLOSED or is_given_up


def _is_unfunded(wallet: SyncedWallet, info: Channel) -> bool:
    """Return True unless a funding transaction is known to be signed."""
    if info.phase not in UNFUNDED or info.confirmations:
        return False
    found = funding_of(wallet, bytes.fromhex(info.id))
    if found is None:
        return info.we_fund or not info.has_exit
    state, payment = found
    return not (state.confirmations(payment) or state.standing(payment) or state.exposed(payment))


def _cancel(link: HostLink, wallet: SyncedWallet, info: Channel, closing: Closing) -> Channel:
    channel_id = bytes.fromhex(info.id)
    wallet.progress(CancellingPlanned(info))
    if closing.confirm is not None:
        closing.confirm()
    if not _free_coins(wallet, channel_id):
        raise _is_pending(info)
    status = link.demand(Request(CancelChannel(channel_id)), "the channel was not cancelled")
    follower = Follower(link, channel_id, status, wallet.progress, frozenset(ChannelPhase))
    answer_s = step_s(FIRST_ANSWER_S, closing.wait_s, time.monotonic() + closing.wait_s)
    info = follower.until(lambda info: info.phase not in UNFUNDED, time.monotonic() + answer_s)
    if info.phase in UNFUNDED:
        raise Waiting(
            f"the members have not given up channel {short_id(info)} yet ({info.trouble or 'no answer'}); "
            f"`assent channel show {short_id(info)}` shows it",
            code="channel-waiting",
        )
    if info.phase is ChannelPhase.OPEN:
        raise UsageError(
            f"channel {short_id(info)} was funded meanwhile, so it was not cancelled; run this again to close it",
            code="channel-pending",
        )
    return info


def _free_coins(wallet: SyncedWallet, channel_id: bytes) -> bool:
    """Withdraw this client's funding of a channel, if it has one. Return False if that is too late."""
    found = funding_of(wallet, channel_id)
    return found is None or withdraw(wallet, found[1].id)


def _withdraw_held(wallet: SyncedWallet, prefix: str) -> str:
    """Withdraw the one funding with this id that no node was asked to sign. Return its short id, or ""."""
    held = [payment for payment in wallet.ledger.state().holders() if payment.is_held]
    named = [
        p for p in held if prefix and channel_of(wallet, p.id, p.record.reference).hex().startswith(prefix)
    ]
    return named[0].short_id if len(named) == 1 and withdraw(wallet, named[0].id) else ""


def _is_pending(info: Channel) -> UsageError:
    return UsageError(
        f"channel {short_id(info)} is being funded, so it can be neither cancelled nor closed by agreement yet; "
        f"wait until it is open, after 6 confirmations, or add --force, {UNLESS_RESTORED}"
        + (
            f"; if it is never mined, `assent cancel {short_id(info)}` frees the coins after 2,016 blocks"
            if info.we_fund and not info.confirmations
            else ""
        ),
        code="channel-pending",
    )
