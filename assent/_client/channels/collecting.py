"""Moves a channel wallet's earnings to the savings: its coins beyond the reserve, and on request a channel's balance.

The move is an ordinary payment of all funds, so the wallet service finishes it, and a repeated command finds it.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial

from assent._client.channels.closing.closing import Closing, close_channel
from assent._client.channels.closing.collected import Collected
from assent._client.channels.dealing.sizes import BookSize
from assent._client.channels.events import ChannelEmptied
from assent._client.channels.listing import find_channel
from assent._client.channels.opening.book_copies import BookCopies
from assent._client.channels.opening.opening import Opening
from assent._client.channels.payments.intake import check_channel_wallet
from assent._client.channels.renewal.renewing import Renewal, renew_channel
from assent._client.channels.status.showing import list_channels
from assent._client.channels.successors.plans import PlanFile
from assent._client.payees.knowing import wallets_of
from assent._client.payment_state.channel_accounts import held_in_channels_sats
from assent._client.payment_state.rules.model import FINAL_DEPTH, OPEN
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import wallet_beside
from assent._client.payments.commands.own_wallets import OwnWallets
from assent._client.payments.drafting.coins import classify
from assent._client.payments.drafting.exit_reserve import least_reserve_sats
from assent._client.payments.driving import waiting
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.results.results import PaymentInfo
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError, Waiting
from cluster.features.channels.protocol.savings import savings_among
from cluster.io.presence import exists
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id
from policy.profile.named_wallets import WALLET
from taproot.build import DUST_SATS

__all__ = ["Collecting", "Way", "collect"]


class Way(StrEnum):
    """How a channel's balance returns to the wallet."""

    RENEW = "renew"
    CLOSE = "close"


@dataclass(frozen=True, slots=True)
class Collecting:
    """A requested move. An empty `to` means the savings. `renew` and `close` have the first digits of channels' ids.

    If they name none, `choose` is asked about each channel with a balance, and given what the others can receive.
    """

    to: str = ""
    renew: Sequence[str] = ()
    close: Sequence[str] = ()
    fee: Fee = field(default_factory=Fee)
    choose: Callable[[Channel, int], Way | None] | None = None
    front_end: str = ""


def collect(command: PaymentCommand, asked: Collecting) -> Collected:
    """Empty the chosen channels, and then move all but the reserve. Raise Waiting if that must be repeated."""
    wallet = command.wallet
    check_channel_wallet(wallet)
    to = asked.to or _savings_name(wallet)
    command.sync()
    _order(wallet, to, asked)  # no channel closes for a wallet that cannot be paid
    channels = _channels(command)
    ways = _ways(channels, asked)
    _check_no_other_renewal(wallet, channels, ways)
    if ways:
        for channel_id, way in ways.items():
            _empty(command, channel_id, way, to, asked.fee)
        command.confirm = None  # the user has agreed to the move, and need not stay for the blocks
        channels = _wait_until_final(command, list(ways))
    order, is_open = _order(wallet, to, asked)
    payment = _move(command, order) if is_open or _has_free_coins(wallet) else None
    if ways and is_open and _has_free_coins(wallet):
        raise Waiting(
            "this has only followed an earlier move, and the other coins move once that has confirmed; "
            "run this command again to continue",
            code="channel-waiting",
        )
    reserve = classify(wallet, wallet.ledger.state()).exit_reserve_sats, least_reserve_sats(wallet)
    return Collected(to, payment, *reserve, held_in_channels_sats(wallet.ledger), _with_balance(channels))


def _has_free_coins(wallet: SyncedWallet) -> bool:
    available = classify(wallet, wallet.ledger.state()).available.values()
    return sum(held.coin.amount_sats for held in available) > 2 * DUST_SATS


def _savings_name(wallet: SyncedWallet) -> str:
    entries = wallet.ledger.client_wallets().wallets.values()
    in_use = {entry.charter.wallet_id for entry in entries if not entry.refuses_deposits}
    savings = savings_among(ours for ours in wallets_of(wallet.ledger) if ours.wallet_id in in_use)
    if savings is None:
        raise UsageError(
            "this client has no wallet in use called savings, and not just one other; name one from "
            "`assent wallet list` with --to",
            code="unknown-payee",
        )
    return savings.charter.name


def _order(wallet: SyncedWallet, to: str, asked: Collecting) -> tuple[Order, bool]:
    """Return the order, and whether it repeats an unconfirmed move. It keeps the last address until that is paid."""

    def order_with(key: str | None) -> Order:
        script = OwnWallets(wallet, key).script(to, 0)
        return Order(
            PaymentKind.SWEEP, (output_of(script, 0, WALLET + to),), asked.fee, front_end=asked.front_end
        )

    order = order_with(None)
    for payment_id in wallet.ledger.index.equal(order.fingerprint):
        state = wallet.ledger.state(payment_id)
        if state.confirmations(state.payments[payment_id]):
            with wallet_beside(wallet, to) as savings:
                savings.sync()  # or it may not know that this address is used
            return order_with(os.urandom(16).hex()), False
        if state.status(state.payments[payment_id]) in OPEN:
            return order, True
    order_with(os.urandom(16).hex())  # raises if the wallet was moved since a stopped payment got its address
    return order, False


def _channels(command: PaymentCommand) -> Sequence[Channel]:
    """Ask the host for the channels. That also updates the reserve."""
    return list_channels(command.unlocked(), command.wallet.known).channels


def _ways(channels: Sequence[Channel], asked: Collecting) -> dict[str, Way]:
    """Return what the user wants done with channels, by their ids."""
    ways = {find_channel(channels, prefix).id: Way.RENEW for prefix in asked.renew}
    for channel in (find_channel(channels, prefix) for prefix in asked.close):
        if ways.setdefault(channel.id, Way.CLOSE) is Way.RENEW:
            raise UsageError(
                f"either renew or close channel {short_id(channel)}, not both", code="conflicting-options"
            )
    if not ways and asked.choose is not None:
        for channel in _with_balance(channels):
            if way := asked.choose(channel, _others_sats(channels, {channel.id, *ways})):
                ways[channel.id] = way
    return ways


def _check_no_other_renewal(wallet: SyncedWallet, channels: Sequence[Channel], ways: dict[str, Way]) -> None:
    """Raise UsageError for an unfinished renewal, since the reserve does not cover a successor before it exists."""
    assert wallet.ledger.party is not None  # only a client pays
    directory = BookCopies(wallet.ledger.party.datadir, wallet.ledger.wallet_id).directory
    for channel in channels:
        if channel.renewal and channel.id not in ways and exists(PlanFile(directory, channel).path):
            name = short_id(channel)
            raise UsageError(
                f"nothing was moved, since the renewal of channel {name} may need the coins; add `--renew {name}`, "
                f"or give that up with `assent channel renew {name} --cancel`",
                code="channel-pending",
            )


def _with_balance(channels: Sequence[Channel]) -> tuple[Channel, ...]:
    return tuple(channel for channel in channels if channel.phase is ChannelPhase.OPEN and channel.ours_sats)


def _others_sats(channels: Sequence[Channel], without: set[str]) -> int:
    return sum(channel.receivable_msat for channel in channels if channel.id not in without) // 1000


def _empty(command: PaymentCommand, channel_id: str, way: Way, to: str, fee: Fee) -> None:
    channels = _channels(command)
    channel = find_channel(channels, channel_id)
    if channel.phase is ChannelPhase.OPEN:
        left_sats = _others_sats(channels, {channel_id}) if way is Way.CLOSE else None
        command.wallet.progress(ChannelEmptied(short_id(channel), to, left_sats))
    elif channel.closing_confirmations or channel.phase is ChannelPhase.CLOSED:
        return
    if way is Way.RENEW:
        # A successor that we fund would take the earnings back in, and could receive nothing.
        we_fund = None if channel.renewal or channel.phase is not ChannelPhase.OPEN else False
        renew_channel(
            command, Renewal(channel_id, None, we_fund, BookSize(None), fee, partial(Opening, fee=fee))
        )
    else:
        wait_s = max(0.0, command.deadline - time.monotonic())
        closing = Closing(channel_id, False, fee, wait_s, command.ask_to_confirm)
        close_channel(command.unlock(), command.wallet, closing)


def _wait_until_final(command: PaymentCommand, channel_ids: Sequence[str]) -> Sequence[Channel]:
    """Return all channels once these need no reserve. Until then, the coin with their balance may serve as one."""
    while True:
        channels = _channels(command)
        closing = [
            channel
            for channel in channels
            if channel.id in channel_ids
            and channel.phase not in {ChannelPhase.CLOSED, ChannelPhase.FAILED}
            and channel.closing_confirmations < FINAL_DEPTH
        ]
        command.wallet.sync()
        if not closing:
            return channels
        if (left_s := command.deadline - time.monotonic()) <= 0:
            name = short_id(closing[0])
            raise Waiting(
                f"nothing was moved yet: the close of channel {name} has {closing[0].closing_confirmations} of "
                f"{FINAL_DEPTH} confirmations; run this command again to continue",
                code="channel-waiting",
            )
        time.sleep(min(left_s, waiting.LOOK_EVERY_S))


def _move(command: PaymentCommand, order: Order) -> PaymentInfo:
    planner = PaymentPlanner(command.wallet, order)
    command.prepare(planner)
    return command.settle(command.instruct(planner)).payment
