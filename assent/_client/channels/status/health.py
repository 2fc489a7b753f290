"""Works out a channel wallet's figures and findings on a client.

The state is certified. The tip, the members and the views of the chain are the host's unverified account.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from msgspec.structs import replace

from assent._client.channels.host_link import HostLink
from assent._client.channels.opening.funding import exit_coins_sats
from assent._client.channels.opening.reserve import exit_rate_of
from assent._client.channels.sales import configured_sales
from assent._client.payments.drafting.coins import classify
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, stored_wallet
from cluster.admin.control.channel_replies import (
    ChannelDeadline,
    ChannelFinding,
    ChannelHealth,
    LateDuty,
    MemberHeard,
)
from cluster.devices.client_wallets import Proposed
from cluster.errors import NoQuorum, PeerError, Refused, StateError, one_line
from cluster.features.channels.admin.figures import (
    books_of,
    exit_height,
    late_duty,
    missing_sats,
    nearest,
    spare,
    spare_for_updates,
)
from cluster.features.channels.admin.findings import UNKNOWN, with_findings
from cluster.features.channels.admin.sales import with_sales
from cluster.features.channels.admin.stuck import with_abilities
from cluster.features.channels.protocol.clients.abilities import abilities_of, from_strangers
from cluster.features.channels.protocol.clients.receivable import Receivable, Sale
from cluster.features.channels.protocol.clients.requests import AGAINST_FORCE, EXIT_HELD, Status
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.addresses import newer_addresses, standing
from cluster.features.channels.protocol.unstored import route_field
from cluster.process.device_connection import ClientConnection
from cluster.protocol.messages.types import Concern
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from lightning.duties import our_commitment
from lightning.group import Group
from lightning.htlc_deadlines import without_payments
from lightning.log.capacity import is_small
from lightning.log.state import Channel, Stage
from lightning.views import ChannelView, Ending

__all__ = ["ask_health", "free_coins_sats", "health_of", "receiver_health", "without_host"]


_ANSWER_S = 5.0
_HOST_AWAY = Receivable(why="the host does not answer", do="run `assent run` on its machine")


def ask_health(client: ClientSession, connection: ClientConnection, entry: Proposed) -> ChannelHealth:
    """Ask a wallet's host, and return the figures. Raise Misbehaviour if its answer is invalid."""
    known, coins_sats = KnownWallet.of(entry), None
    link = HostLink(connection, known.wallet, _ANSWER_S)
    sales = configured_sales(client.party.datadir, entry.charter.name)
    try:
        status = link.demand()
    except (PeerError, NoQuorum, Refused):
        status = None
    if client.party.receiver:
        return receiver_health(known.wallet, status, sales)
    if status is None:
        return without_host(known.wallet, None, sales)
    with suppress(StateError), stored_wallet(client.party.datadir, known) as stored:
        coins_sats = free_coins_sats(stored, status.tip)
    return health_of(known.wallet, link.roster, status, coins_sats, sales)


def free_coins_sats(wallet: SyncedWallet, tip: int) -> list[int] | None:
    """Return the amounts of the confirmed coins that no payment reserves, or None unless synced up to `tip`."""
    if wallet.ledger.synced_s is None or not 0 < tip <= wallet.book.height:
        return None
    state = wallet.ledger.state()
    with wallet.book.reading():
        return exit_coins_sats(classify(wallet, state))


def without_host(wallet: Wallet, last: ChannelHealth | None, sales: Sequence[Sale] = ()) -> ChannelHealth:
    """Return the figures while the host is silent. Without a `last` answer, the wallet may have any channels."""
    group, channels = group_of(wallet), 1 if last is None else last.channels
    needs_host = "" if last is None else last.needs_host
    health = with_findings(
        ChannelHealth(wallet.charter.name, group.t, group.w, channels, has_host=False, needs_host=needs_host),
        also=[UNKNOWN] if last is not None and UNKNOWN in last.findings else [],
    )
    return with_sales(health, _HOST_AWAY, sales)


def health_of(
    wallet: Wallet,
    roster: Roster,
    status: Status,
    coins_sats: Sequence[int] | None,
    sales: Sequence[Sale] = (),
) -> ChannelHealth:
    """Return the figures and findings of a status whose certificate is verified. `sales` are this client's own."""
    state = status.state
    group = group_of(wallet, roster).of_epoch(state.epoch)
    views = {hosted.channel: hosted.view for hosted in status.channels if hosted.view is not None}
    seen = [(channel, views.get(channel.id) or ChannelView(channel.id)) for channel in state.channels]
    exits = [channel for channel, view in seen if channel.stage is Stage.FUNDED and not view.closing_height]
    members = _members(group, roster, status)
    timed = seen if status.tip else []
    health = ChannelHealth(
        wallet.charter.name,
        group.t,
        group.w,
        sum(_holds_coins(*pair) for pair in seen),
        members=members,
        spare_for_updates=spare_for_updates(members, group, state, exits),
        spare_for_exits=spare(members, group.t),
        deadlines=nearest(each for pair in timed for each in _deadlines(status, *pair)),
        late=tuple(each for pair in timed for each in _late(status, *pair)),
        exit_coins_missing_sats=None
        if coins_sats is None
        else missing_sats(state, exits, coins_sats, exit_rate_of(status)),
        is_estimate=True,
        warnings=_against_force(status),
        books=books_of(
            exits, status.tip, {it.channel: it.facts.locks_a_day for it in status.channels if it.facts}
        ),
        is_handing_over=state.retiring is not None,
        forwards_msat=tuple(held.forward.msat for held in state.forwards),
        has_host=True,
        needs_host=_needs_host(group, roster, status),
        has_view=bool(status.tip) if len(status.awake) > group.f else None,
    )
    health = with_abilities(_with_findings(health, group, status, coins_sats), status)
    week_msat = 0 if status.receivable is None else status.receivable.week_msat
    receivable = replace(from_strangers(abilities_of(status, group.w).values()), week_msat=week_msat)
    return with_sales(health, receivable, _all_sales(sales, status.sales))


def receiver_health(wallet: Wallet, status: Status | None, sales: Sequence[Sale]) -> ChannelHealth:
    """Return what a receiver can find, which is whether its `sales` can be paid. `status` is None without a host."""
    receivable = status.receivable if status is not None and status.receivable else _HOST_AWAY
    health = with_sales(
        ChannelHealth(wallet.charter.name, 0, 0, 0, has_host=status is not None), receivable, sales
    )
    return replace(health, findings=_for_receiver(health.findings), recent=_for_receiver(health.recent))


def _for_receiver(findings: Sequence[ChannelFinding]) -> tuple[ChannelFinding, ...]:
    return tuple(
        replace(it, do=f"on an owner's client, {it.do}") if "`assent channel " in it.do else it
        for it in findings
    )


def _all_sales(own: Sequence[Sale], asked: Sequence[Sale]) -> list[Sale]:
    """Add the routes that only the host knows of to those in this client's settings."""
    known = {route_field(sale.route).decode(errors="replace") for sale in own}
    return [*own, *(sale for sale in asked if sale.route not in known)]


def _members(group: Group, roster: Roster, status: Status) -> tuple[MemberHeard, ...]:
    # A member with a full disk still takes part in exits, and has a finding of its own.
    troubles = {i: "" if i in status.full_disks else text for i, text in status.troubles}
    return tuple(
        MemberHeard(
            roster.name_of(key), i in status.awake or i in troubles, trouble=one_line(troubles.get(i, ""))
        )
        for i, key in enumerate(group.members)
    )


def _against_force(status: Status) -> tuple[Concern, ...]:
    return tuple(
        Concern(
            f"channel {hosted.channel.hex()[:16]}: {one_line(hosted.trouble.why)}",
            one_line(hosted.trouble.advice),
        )
        for hosted in status.channels
        if hosted.trouble is not None and hosted.trouble.tag in AGAINST_FORCE
    )


def _with_findings(
    health: ChannelHealth, group: Group, status: Status, coins_sats: Sequence[int] | None
) -> ChannelHealth:
    lost = len(set(status.lost_records))
    lacks_log = status.certificate is None and lost > group.n - group.t
    # A wallet with a channel keeps coins for its exit, and paying out is how an owner gives up a wallet.
    is_empty = coins_sats is not None and is_small(1_000 * sum(coins_sats))
    return with_findings(health, lacks_log=lacks_log, also=[UNKNOWN] if lacks_log and not is_empty else [])


def _holds_coins(channel: Channel, view: ChannelView) -> bool:
    if view.closing_height:
        return view.waiting_sats > 0 or _is_unplaced(channel, view)
    # The count must last while the host is away, and a funding confirms without it.
    is_coming = bool(channel.ours) and (channel.proposal.we_fund or view.funding_height > 0)
    return channel.stage is Stage.FUNDED or (channel.stage is Stage.FUNDING and is_coming)


def _is_unplaced(channel: Channel, view: ChannelView) -> bool:
    """Return True if the members may not know the mined commitment, and so see nothing to sweep."""
    if view.ending is not Ending.OURS or view.returned_sats or channel.terms is None:
        return False
    return our_commitment(channel, view.closing_txid or b"") is None


def _needs_host(group: Group, roster: Roster, status: Status) -> str | None:
    if not status.addresses:  # the members have yet to state any
        return None
    signed = newer_addresses(group.wallet_id, group.members, {}, status.addresses)
    return standing(group, {key: each.address for key, each in signed.items()}).advice(roster.name_of)


def _exit_height(status: Status, channel: Channel) -> int | None:
    tags = (it.trouble.tag for it in status.channels if it.channel == channel.id and it.trouble)
    return exit_height(without_payments(status.state) if EXIT_HELD in tags else status.state, channel)


def _deadlines(status: Status, channel: Channel, view: ChannelView) -> Iterator[ChannelDeadline]:
    if not view.closing_height and (height := _exit_height(status, channel)) is not None:
        yield ChannelDeadline(channel.id.hex(), "exit", height - status.tip)
    if view.ending is Ending.REVOKED and view.closing_height and view.waiting_sats:
        yield ChannelDeadline(
            channel.id.hex(), "justice", view.closing_height + channel.proposal.limits.delay - status.tip
        )


def _late(status: Status, channel: Channel, view: ChannelView) -> Iterator[LateDuty]:
    if view.sweep_height and not is_small(1_000 * view.waiting_sats):
        yield from late_duty(channel, "sweep", status.tip + 1 - view.sweep_height, is_signed=True)
    elif not view.closing_height and (height := _exit_height(status, channel)) is not None:
        yield from late_duty(channel, "exit", status.tip - height, is_signed=view.ending is Ending.OURS)
