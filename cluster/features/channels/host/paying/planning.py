"""Finds routes over our channels as they are, and says why there are none: for now, or for good."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import lru_cache

from msgspec.structs import replace

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.opening.opening import unreachable
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.ability import (
    ability_of,
    condition_of,
    high_fee,
    sending_range_msat,
)
from cluster.features.channels.protocol.clients.payments import AskQuote, PayTrouble, Quote
from cluster.protocol.requests.service.channel_results import ChannelCondition
from lightning.invoices import Payable, read_payable
from lightning.log import fee_rates, queries
from lightning.log.state import Channel, State
from lightning.routing.blinded import located
from lightning.routing.finding import FirstHop, Lack, NoRoute, Wish, find_routes
from lightning.routing.learning import Failed
from lightning.routing.routes import Route
from lightning.values import MAX_CHANNELS, MAX_HTLCS, Refusal
from taproot.lightning.invoices import NotProven

QUOTED_BLOCKS = 2_016
"""For how long the routes of a quote may lock the money."""

_TROUBLES = {
    Lack.CAPACITY: PayTrouble.NO_CAPACITY,
    Lack.ROUTE: PayTrouble.NO_ROUTE,
    Lack.FEE: PayTrouble.FEE_CAP,
    Lack.TIME: PayTrouble.TOO_SLOW,
}


class Later(Refusal):
    """There are no routes now, but there may be when a peer returns or other HTLCs end."""

    def __init__(self, tag: str, reason: str, channel_ids: Sequence[bytes] = ()) -> None:
        super().__init__(tag, reason)
        self.channel_ids = channel_ids


def quote(wallet: WalletParts, asked: AskQuote, only: bytes | None = None) -> Quote:
    """Return what the routes cost that would be tried first. Raise Refusal if there are none."""
    wish, state = wish_of(wallet, asked), wallet.records.state
    channels = [channel for channel in state.channels if _takes_htlcs(wallet, channel)]
    hops = [first_hop(channel)._replace(slots=MAX_HTLCS) for channel in channels]
    routes = plan(wallet, state, wish, hops, Failed(), only)
    blocks = max(route.expiry for route in routes) - wish.tip
    return Quote(sum(route.fee_msat for route in routes), len(routes), blocks)


def wish_of(wallet: WalletParts, asked: AskQuote) -> Wish:
    """Return what routes must do for an invoice. Raise Refusal if it cannot be paid now, whatever the routes."""
    payable = payable_of(wallet, asked.invoice, asked.msat)
    check_unexpired(wallet, payable)
    if not wallet.log.is_working:
        raise wallet.log.obstacle()
    tip = known_tip(wallet)
    return Wish(payable, payable.msat, asked.max_fee_msat, tip, tip + QUOTED_BLOCKS, wallet.context.node_id)


def payable_of(wallet: WalletParts, invoice: str, msat: int | None) -> Payable:
    """Parse an invoice. Raise Refusal if no channel could ever pay it."""
    try:
        payable = read_payable(invoice, wallet.group.network, msat)
    except NotProven as fault:
        raise Refusal(PayTrouble.INVOICE, str(fault)) from None
    if payable.payee == wallet.context.node_id:
        raise Refusal(
            PayTrouble.INVOICE, "it is one of this wallet's own invoices", "give it to the payer instead"
        )
    if not payable.paths or (key := wallet.context.key) is None:
        return payable
    paths = (located(way, wallet.context.graph, key, wallet.peer_at) for way in payable.paths)
    return replace(payable, paths=tuple(paths))


def check_unexpired(wallet: WalletParts, payable: Payable) -> None:
    """Raise Refusal if the payee no longer takes the payment."""
    if wallet.context.turn.now.wall_ms // 1_000 >= payable.invoice.expires_s:
        raise Refusal(PayTrouble.INVOICE, "the invoice has expired", "ask the payee for a new one")


def known_tip(wallet: WalletParts) -> int:
    """Return the height of the chain. Raise Later if too few members see it."""
    if not (tip := wallet.members.tip()):
        raise Later(Trouble.MEMBERS_ASLEEP, "too few members see the chain; check their chain sources")
    return tip


@lru_cache(2 * MAX_CHANNELS)
def first_hop(channel: Channel) -> FirstHop:
    """Return what a channel can take now."""
    (least_msat, spendable_msat), slots = sending_range_msat(channel), queries.free_slots(channel)
    return FirstHop(channel.id, channel.proposal.peer, spendable_msat, least_msat, slots)


def plan(
    wallet: WalletParts,
    state: State,
    wish: Wish,
    hops: Sequence[FirstHop],
    failed: Failed,
    only: bytes | None = None,
) -> list[Route]:
    """Return routes over `hops`, or `only` that channel. Raise Later if there may be some soon, or else Refusal."""
    graph = wallet.context.graph
    if only is not None:
        hops = [hop for hop in hops if hop.channel_id == only]
        if all(channel.id != only for channel in open_channels(wallet, state)):
            raise Refusal(
                PayTrouble.NO_CHANNEL, f"channel {only.hex()[:16]} is not open", "see `assent channel list`"
            )
    if not any(hop.spendable_msat for hop in hops):
        _check_open(open_channels(wallet, state))
    try:
        return find_routes(graph, wish, hops, failed)
    except NoRoute as now:
        hoped = [hop for hop in hoped_for(wallet, state) if only in {None, hop.channel_id}]
        if {hop[:3] for hop in hoped} == {hop[:3] for hop in hops} and all(
            h.slots == MAX_HTLCS for h in hops
        ):
            raise Refusal(_TROUBLES[now.lack], str(now)) from None
    try:
        routes = find_routes(graph, wish, hoped, failed)
    except NoRoute as ever:
        raise Refusal(_TROUBLES[ever.lack], str(ever)) from None
    raise why_later(wallet, [route.channel_id for route in routes])


def _check_open(channels: Sequence[Channel]) -> None:
    if not channels:
        raise Refusal(PayTrouble.NO_CHANNEL, "the wallet has no open channel", "open one first")
    if all(map(fee_rates.is_high, channels)):
        raise Refusal(PayTrouble.NO_CAPACITY, high_fee(channels[0]).line)


def open_channels(wallet: WalletParts, state: State) -> list[Channel]:
    """Return the channels that take HTLCs whenever their peers are connected."""
    usable = (channel for channel in state.channels if queries.is_usable(channel))
    return [
        channel for channel in usable if channel.id in wallet.channels and _stays(wallet.channels[channel.id])
    ]


def why_later(wallet: WalletParts, channel_ids: Sequence[bytes]) -> Later:
    """Return why these open channels cannot carry a payment now."""
    for hosted in (wallet.channels[channel_id] for channel_id in channel_ids):
        if hosted.connection is None or hosted.is_peer_silent:
            return Later(PayTrouble.PEER_AWAY, unreachable(hosted).reason, channel_ids)
        if not hosted.takes_htlcs and (hindrances := ability_of(hosted.channel, hosted.facts).hindrances):
            return Later(PayTrouble.PEER_AWAY, f"{hindrances[0].why}; see `assent channel list`", channel_ids)
    return Later(PayTrouble.BUSY, "other payments in flight use the channels' capacity", channel_ids)


def _takes_htlcs(wallet: WalletParts, channel: Channel) -> bool:
    return channel.id in wallet.channels and wallet.channels[channel.id].takes_htlcs


def _stays(hosted: Hosted) -> bool:
    return condition_of(hosted.channel, hosted.facts) not in (
        ChannelCondition.CLOSING,
        ChannelCondition.ENDED,
    )


def hoped_for(wallet: WalletParts, state: State) -> list[FirstHop]:
    """Return what each open channel could take if all HTLCs of ours failed."""
    out_msat = Counter[bytes]()
    for part in (part for held in state.payments for part in held.parts):
        out_msat[part.channel] += part.msat
    return [
        hop._replace(spendable_msat=hop.spendable_msat + out_msat[hop.channel_id], slots=MAX_HTLCS)
        for hop in map(first_hop, open_channels(wallet, state))
    ]
