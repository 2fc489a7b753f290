"""Chooses between a channel and a swap for an invoice, and between the two halves of a link."""

from __future__ import annotations

import math
import time
from collections.abc import Iterable
from enum import StrEnum

from msgspec import Struct

from assent._client.channels.overview import channel_wallet_ids
from assent._client.channels.payments.events import AddressChosen, SwapOffered
from assent._client.channels.payments.fallback import check_may_turn, guarding_fallback, refusal_of
from assent._client.channels.payments.intake import (
    check_channel_wallet,
    check_not_expired,
    fee_cap_msat,
    invoice_of,
    repeated_payment,
)
from assent._client.channels.payments.orders import channel_order
from assent._client.datadir.records import wallet_of
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import synced_earlier
from assent._client.payments.commands.remembered import ask_members
from assent._client.payments.order import Order
from assent._client.payments.planning.once import check_unpaid
from assent._client.payments.repeats.bills import Earlier, Match
from assent._client.payments.wording import node_text
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet
from cluster.errors import ClusterError, ConfigError, Misbehaviour, NoQuorum, PeerError, Refused
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.wallets.wallet import Wallet

__all__ = [
    "ChannelQuote",
    "Via",
    "channel_wallets",
    "first_able",
    "has_channel_wallet",
    "paying_wallet",
    "prefers_invoice",
    "quote",
    "way_taken",
]


class Via(StrEnum):
    """How an invoice is paid. The values appear in output that scripts parse."""

    CHANNEL = "channel"
    SWAP = "swap"


class ChannelQuote(Struct, frozen=True):
    """What a payment through channels would cost now. The host estimates `fee_msat`; members enforce the cap."""

    wallet: str
    payee: str
    description: str
    amount_msat: int
    fee_msat: int
    max_fee_msat: int
    parts: int
    source: str | None = None


def quote(command: PaymentCommand, order: Order) -> ChannelQuote:
    """Ask the host what an order of `channel_order` would cost. Raise ClusterError if channels cannot pay it now."""
    check_channel_wallet(command.wallet)
    with all_wallets(command.wallet.ledger) as wallets:
        if (repeated := repeated_payment(wallets, order)) is not None:
            command.payment_id = repeated.payment.id
        check_unpaid(wallets, order)
    with guarding_fallback(command, order, is_quote=True):
        return _quote(command.unlock(), command.wallet.known.wallet, order)


def has_channel_wallet(wallet: SyncedWallet) -> bool:
    """Return True if this wallet's client has any channel wallet."""
    return bool(channel_wallet_ids(wallet.ledger.client_wallets()))


def channel_wallets(wallet: SyncedWallet, *, is_named: bool, is_needed: bool = False) -> dict[str, Wallet]:
    """Return the channel wallets that may pay for `wallet`, by name. Raise ConfigError if one is needed in vain."""
    book, own = wallet.ledger.client_wallets(), wallet.known.wallet.charter.name
    names = [name for name in channel_wallet_ids(book) if name == own or not is_named]
    if is_needed and not names:
        raise _no_channel_wallet(own if is_named else "")
    return {name: KnownWallet.of(wallet_of(book, name)).wallet for name in names}


def paying_wallet(command: PaymentCommand, order: Order, *, is_named: bool, via: Via | None) -> str | None:
    """Return the name of the channel wallet that pays an invoice, or None if `command.wallet` pays it by a swap.

    `is_named` means that the user has chosen that wallet, so that no other may pay. Without `via`, a repeat goes the
    way of its payment, and a new payment through channels if their host has a route. If it has none, the reason is
    reported and a swap is chosen; or it is raised, if the wallet has no swap provider or the order caps the fee.
    A bill that was refused goes the same way again.
    """
    if via is Via.SWAP:
        return None
    wallet = command.wallet
    has_no_swap = invoice_of(order).is_blinded or invoice_of(order).is_amount_chosen
    must_use_channel = via is Via.CHANNEL or order.max_fee_msat is not None or has_no_swap
    names = channel_wallets(wallet, is_named=is_named, is_needed=must_use_channel)
    if not names:
        return None
    earlier = synced_earlier(wallet, order)
    if earlier is not None and earlier.payment.channel is not None:
        if earlier.wallet in names or earlier.match is Match.KEY:
            return earlier.wallet
    elif earlier is not None and not must_use_channel:
        return None
    if earlier is not None or invoice_of(order).expires_s <= time.time():
        with all_wallets(wallet.ledger) as wallets:  # what is known of an invoice comes before its expiry
            check_unpaid(wallets, order)
    with guarding_fallback(command, order):
        return _new_payer(command, order, names, must_use_channel=must_use_channel)


def _new_payer(
    command: PaymentCommand, order: Order, names: dict[str, Wallet], *, must_use_channel: bool
) -> str | None:
    wallet = command.wallet
    if (refused := refusal_of(wallet, order)) is not None:
        if way_taken(refused) is Via.CHANNEL and refused.wallet in names:
            return refused.wallet
        if way_taken(refused) is Via.SWAP and not must_use_channel:
            return None
    if must_use_channel and len(names) == 1:
        return next(iter(names))
    is_only_way = must_use_channel or refused is not None or not wallet.swaps.last_provider()
    able, reason = first_able(command, order, names.values(), is_only_way=is_only_way)
    if reason is not None and is_only_way:
        raise reason
    if reason is not None:
        invoice = invoice_of(order)
        check_may_turn(command, invoice, ask_members(command, invoice), str(reason), "--via swap")
        wallet.progress(SwapOffered(str(reason)))
    return able


def way_taken(earlier: Earlier) -> Via | None:
    """Return how a payment went over Lightning, or None if it went to an address."""
    if earlier.payment.channel is not None:
        return Via.CHANNEL
    return Via.SWAP if earlier.payment.record.kind is PaymentKind.INVOICE else None


def prefers_invoice(command: PaymentCommand, order: Order, *, is_named: bool) -> Via | None:
    """Return the way to pay the invoice of the one link that an order pays, or None to pay its address.

    A repeat goes the way of its payment. A new payment goes through channels if they can pay the same amount, have
    not failed at it before, and if the order has no option for a transaction. Without one, a bill that was
    refused goes the same way again.
    """
    if order.kind is not PaymentKind.PAY or len(order.outputs) != 1 or not order.links:
        return None
    wallet, [link] = command.wallet, order.links
    if not order.is_plain or link.sats != link.invoice.amount_sats:
        return None
    by_channel = channel_order(order, link.invoice.text, wallet.book.wallet.network)
    names = channel_wallets(wallet, is_named=is_named)
    earlier = synced_earlier(wallet, by_channel)
    is_new = earlier is None or not (earlier.stands or earlier.match is Match.KEY)
    if is_new and not order.fee.rate_kvb and (refused := refusal_of(wallet, by_channel)) is not None:
        return way_taken(refused)
    if earlier is not None and not (order.again or order.replaces):
        if earlier.payment.channel is not None:
            return Via.CHANNEL if earlier.wallet in names else None
        is_swap = earlier.payment.record.kind is PaymentKind.INVOICE
        return Via.SWAP if is_swap and earlier.stands else None
    if earlier is not None or not names or order.fee.rate_kvb:
        return None
    return _way_of_new_link(command, by_channel, names)


def _way_of_new_link(command: PaymentCommand, order: Order, names: dict[str, Wallet]) -> Via | None:
    [link] = order.links
    known = ask_members(command, link.invoice, link.script)
    if known.is_unknown:
        obstacle = "nothing was started"
    elif known.is_address_refused:
        obstacle = "a payment to the link's address was refused"
    elif not (obstacle := _obstacle(command, order, names)):
        return Via.CHANNEL
    check_may_turn(command, link.invoice, known, obstacle, "--fee or --via")
    command.wallet.progress(AddressChosen(obstacle))
    return None


def _obstacle(command: PaymentCommand, order: Order, names: dict[str, Wallet]) -> str:
    """Return why a link's invoice does not go through channels, or "" if it does."""
    if order.again or order.replaces:
        return "--again and --replaces are for a transaction"
    if invoice_of(order).expires_s <= time.time():
        return "the invoice has expired"
    with all_wallets(command.wallet.ledger) as wallets:
        if any(any(wallets[name].index.stopped(order.fingerprint)) for name in names):
            return "an earlier payment of this invoice has failed (--via channel tries again)"
    return str(first_able(command, order, names.values())[1] or "")


def first_able(
    command: PaymentCommand, order: Order, wallets: Iterable[Wallet], *, is_only_way: bool = False
) -> tuple[str | None, ClusterError | None]:
    """Return the first wallet whose host can pay the invoice, or else the first one's reason."""
    reasons = list[ClusterError]()
    for wallet in wallets:
        try:
            client = command.unlocked()
            # A short wait must not send the payment a costlier way.
            timeout_s = command.channel_wait_s() if is_only_way else math.inf
            return _quote(client, wallet, order, timeout_s).wallet, None
        except (Refused, PeerError, NoQuorum, Misbehaviour) as error:
            reasons.append(error)
    return None, reasons[0]


def _quote(client: ClientSession, wallet: Wallet, order: Order, timeout_s: float = math.inf) -> ChannelQuote:
    from assent._client.channels.news_line import news_line
    from assent._client.channels.payments.settling import ask_quote

    invoice, cap_msat, payee = invoice_of(order), fee_cap_msat(order), node_text(order.outputs[0].script)
    check_not_expired(invoice)
    with news_line(client, wallet) as line:
        quoted = ask_quote(line, invoice, cap_msat, timeout_s)
    name = wallet.charter.name
    return ChannelQuote(
        name,
        payee,
        order.description,
        invoice.amount_msat,
        quoted.fee_msat,
        cap_msat,
        quoted.parts,
        order.source_name or None,
    )


def _no_channel_wallet(named: str) -> ConfigError:
    problem = f"wallet {named} is not a channel wallet" if named else "this client has no channel wallet"
    return ConfigError(f"{problem}; `assent channel setup` makes one", code="no-channel-wallet")
