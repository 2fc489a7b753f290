"""Chooses between a channel and a swap for an invoice."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from enum import StrEnum

from msgspec import Struct

from assent._client.channel_money.events import SwapOffered
from assent._client.channel_overview import channel_wallet_ids
from assent._client.payments.channel_intake import (
    check_channel_wallet,
    check_not_expired,
    fee_cap_msat,
    invoice_of,
)
from assent._client.payments.command import PaymentCommand
from assent._client.payments.one_way import OtherWallets, live_payment
from assent._client.payments.order import Order
from assent._client.payments.wording import node_text
from assent._client.records import wallet_of, wallets_of_client
from assent._client.session import ClientSession
from assent._client.state import KnownWallet, SyncedWallet, open_wallet
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import ClusterError, ConfigError, Misbehaviour, NoQuorum, PeerError, Refused
from cluster.wallets.wallet import Wallet

__all__ = ["ChannelQuote", "Via", "has_channel_wallet", "on_wallet", "paying_wallet", "quote"]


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


def quote(command: PaymentCommand, order: Order) -> ChannelQuote:
    """Ask the host what an order of `channel_order` would cost. Raise ClusterError if channels cannot pay it now."""
    check_channel_wallet(command.wallet)
    return _quote(command.unlock(), command.wallet.known.wallet, order)


def has_channel_wallet(wallet: SyncedWallet) -> bool:
    """Return True if this wallet's client has any channel wallet."""
    return bool(channel_wallet_ids(_wallets(wallet)))


def paying_wallet(command: PaymentCommand, order: Order, *, is_named: bool, via: Via | None) -> str | None:
    """Return the name of the channel wallet that pays an invoice, or None if `command.wallet` pays it by a swap.

    `is_named` means that the user has chosen that wallet, so that no other may pay. Without `via`, a repeat goes the
    way of its payment, and a new payment through channels if their host has a route. If it has none, the reason is
    reported and a swap is chosen; or it is raised, if the wallet has no swap provider or the order caps the fee.
    """
    if via is Via.SWAP:
        return None
    wallet, own = command.wallet, command.wallet.known.wallet.charter.name
    book = _wallets(wallet)
    names = [name for name in channel_wallet_ids(book) if name == own or not is_named]
    must_use_channel = via is Via.CHANNEL or order.max_fee_msat is not None
    if not names and must_use_channel:
        raise _no_channel_wallet(own if is_named else "")
    if not names:
        return None
    earlier, is_by_channel = _earlier_payment(wallet, order, names)
    if earlier and (is_by_channel or not must_use_channel):
        return earlier if is_by_channel else None
    if must_use_channel and len(names) == 1:
        return names[0]
    able, reason = _first_able(
        command, order, [KnownWallet.of(wallet_of(book, name)).wallet for name in names]
    )
    if reason is not None and (must_use_channel or not wallet.swaps.last_provider()):
        raise reason
    if reason is not None:
        wallet.progress(SwapOffered(str(reason)))
    return able


@contextmanager
def on_wallet(command: PaymentCommand, name: str, *, key: str | None = None) -> Iterator[PaymentCommand]:
    """Yield a command for the wallet `name`, with the same user and keys. Errors get `payment` and `outcome`."""
    wallet, party = command.wallet, command.wallet.ledger.party
    assert party is not None  # only a client pays
    if name == wallet.known.wallet.charter.name:
        yield command
        return
    known = KnownWallet.of(wallet_of(_wallets(wallet), name))
    with open_wallet(wallet.progress, party.datadir, known, party) as other:
        moved = PaymentCommand(other, command.unlock, command.confirm, command.wait_s)
        with moved.reporting_outcome(key=key):
            yield moved


def _wallets(wallet: SyncedWallet) -> ClientWallets:
    assert wallet.ledger.party is not None  # only a client pays
    with wallet.ledger.locked():
        return wallets_of_client(wallet.ledger.party)


def _earlier_payment(wallet: SyncedWallet, order: Order, names: list[str]) -> tuple[str, bool]:
    """Return the wallet of the payment that an order repeats, or ""; and True if that goes through channels."""
    with wallet.ledger.locked(), closing(OtherWallets(wallet.ledger, only_channels=True)) as others:
        ledgers = {wallet.known.wallet.charter.name: wallet.ledger} | {
            n: lg for n, lg in others if n in names
        }
        for name, ledger in ledgers.items():
            if order.key is not None and (keyed := ledger.index.with_key(order.key)) is not None:
                return _way(wallet, name, is_by_channel=ledger.index.channels.load(keyed) is not None)
        for name, ledger in ledgers.items():
            if (live := live_payment(ledger, order.reference)) is not None:
                return _way(wallet, name, is_by_channel=live[1].channel is not None)
    return "", False


def _way(wallet: SyncedWallet, name: str, *, is_by_channel: bool) -> tuple[str, bool]:
    # A swap of another wallet cannot be resumed from here. That wallet then says why it starts no payment.
    return name, is_by_channel or name != wallet.known.wallet.charter.name


def _first_able(
    command: PaymentCommand, order: Order, wallets: list[Wallet]
) -> tuple[str | None, ClusterError | None]:
    """Return the first wallet whose host can pay the invoice, or else the first one's reason."""
    reasons = list[ClusterError]()
    for wallet in wallets:
        try:
            return _quote(command.unlock(), wallet, order).wallet, None
        except (Refused, PeerError, NoQuorum, Misbehaviour) as error:
            reasons.append(error)
    return None, reasons[0]


def _quote(client: ClientSession, wallet: Wallet, order: Order) -> ChannelQuote:
    from assent._client.channels.news_line import news_line
    from assent._client.channels.paying import ask_quote

    invoice, cap_msat, payee = invoice_of(order), fee_cap_msat(order), node_text(order.outputs[0].script)
    check_not_expired(invoice)
    with news_line(client, wallet) as line:
        quoted = ask_quote(line, invoice, cap_msat)
    name = wallet.charter.name
    return ChannelQuote(
        name, payee, invoice.words, invoice.amount_msat, quoted.fee_msat, cap_msat, quoted.parts
    )


def _no_channel_wallet(named: str) -> ConfigError:
    problem = f"wallet {named} is not a channel wallet" if named else "this client has no channel wallet"
    return ConfigError(f"{problem}; `assent channel setup` makes one", code="no-channel-wallet")
