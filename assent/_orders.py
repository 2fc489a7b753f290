"""Turn the arguments of `Wallet`'s paying methods into an order. Wrong types raise before anything is opened."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from assent._calls import check_type
from assent._client.channels.payments.choosing import Via
from assent._client.parsing.link_texts import link_note, link_warnings
from assent._client.parsing.payees import listed_payees, with_new_addresses
from assent._client.parsing.values import rate_kvb
from assent._client.payments.commands.intents import decode_intent
from assent._client.payments.commands.own_wallets import OwnWallets
from assent._client.payments.events import TextNotStored
from assent._client.payments.fees import Fee
from assent._client.payments.order import Intending, Order
from assent._client.payments.planning.unstored import reading_bill
from assent._client.payments.repeats.repeats import exact_id
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.records.client.payments import PaymentKind

__all__ = [
    "Payees",
    "check_payees",
    "completed",
    "fee_of",
    "intending_of",
    "names_of",
    "order_of",
    "unused_texts",
    "way_of",
    "with_link_texts",
]

Payees = str | Sequence[tuple[str, int] | tuple[str, int, str]]
"""One address, `bitcoin:` link or `wallet:NAME`, or a list of `(address, sats)` or `(address, sats, name)`."""

_Listed = list[tuple[str, int | None, str]]

_MAX_WITHIN = 1008


def check_payees(to: Payees, sats: int | None) -> _Listed:
    """Return each payee's address, amount and name. Only their types are checked."""
    if isinstance(to, str):
        check_type(int, optional=True, sats=sats)
        return [(to, sats, "")]
    check_type((str, list, tuple), to=to)
    if sats is not None:
        raise TypeError("with a list of payees, each has its own amount; leave out sats")
    listed: _Listed = []
    for payee in to:
        check_type((tuple, list), payee=payee)
        if len(payee) not in (2, 3):
            raise TypeError("a payee must be (address, sats) or (address, sats, name)")
        address, amount_sats, name = payee if len(payee) == 3 else (payee[0], payee[1], "")
        check_type(str, address=address, name=name)
        check_type(int, sats=amount_sats)
        listed.append((address, amount_sats, name))
    return listed


def names_of(new_address: str | Sequence[str]) -> Sequence[str]:
    """Return one or several payees' names as a list. Only their types are checked."""
    check_type((str, list, tuple), new_address=new_address)
    names = [new_address] if isinstance(new_address, str) else new_address
    for name in names:
        check_type(str, new_address=name)
    return names


def fee_of(fee: str, within: int) -> Fee:
    """Return the fee for a rate with its unit or, if `fee` is empty, for a target in blocks."""
    check_type(str, fee=fee)
    check_type(int, within=within)
    if not 1 <= within <= _MAX_WITHIN:
        raise ValueError(f"within must be between 1 and {_MAX_WITHIN} blocks")
    return Fee(rate_kvb(fee, "fee") if fee else None, within)


def intending_of(intent: str | None, *, signs: bool = False) -> Intending:
    """Return where an intent comes from: the text of its file, or this call's own signature."""
    check_type(str, optional=True, intent=intent)
    check_type(bool, sign_intent=signs)
    return Intending(None if intent is None else decode_intent(intent, "`intent`"), signs)


def order_of(
    key: str, note: str, fee: str, within: int, replaces: str | None, expires_s: int | None = None
) -> Order:
    """Return an order that has no outputs yet. Unlike a command's, it always has a key."""
    check_type(str, key=key, note=note)
    check_type(str, optional=True, replaces=replaces)
    check_type(int, optional=True, expires_s=expires_s)
    if expires_s is not None and expires_s <= 0:
        raise ValueError("expires_s must be positive")
    order = Order(PaymentKind.PAY, fee=fee_of(fee, within), key=key, note=note, replaces=replaces)
    return replace(order, life_ms=expires_s and 1000 * expires_s, front_end="python")


def way_of(via: Via | None, provider: str, max_fee_msat: int | None) -> Via | None:
    """Return the only way to pay an invoice that the arguments allow, or None if they allow both."""
    ways = set() if via is None else {Via(via)}
    ways |= {Via.SWAP} if provider else set()
    ways |= set() if max_fee_msat is None else {Via.CHANNEL}
    if len(ways) > 1:
        raise ValueError("provider is for a swap, and max_fee_msat for channels; via must agree with them")
    return next(iter(ways), None)


def completed(order: Order, wallet: SyncedWallet, listed: _Listed, new_address: Sequence[str]) -> Order:
    """Return the order with its outputs, and with the id of the payment that it replaces."""
    with reading_bill(order, (to for to, _, _ in listed)):
        payees = listed_payees(
            listed, wallet.book.wallet.network, wallet.labels, OwnWallets(wallet, order.key)
        )
        payees = with_new_addresses(payees, new_address)
        replaces = None if order.replaces is None else exact_id(wallet.ledger, order.replaces)
        order = with_link_texts(order, wallet, [(to, name) for to, _, name in listed])
        return replace(order.paying(payees), replaces=replaces)


def with_link_texts(order: Order, wallet: SyncedWallet, payees: Sequence[tuple[str, str]]) -> Order:
    """Return the order with the note that its link gives it, and warn of what is lost of these texts and names."""
    order = replace(order, note=link_note([to for to, _ in payees], order.note))
    for warning in unused_texts(order, wallet, payees):
        wallet.progress(TextNotStored(warning))
    return order


def unused_texts(order: Order, wallet: SyncedWallet, payees: Sequence[tuple[str, str]]) -> tuple[str, ...]:
    """Return a warning for each part of these texts and names that the order neither uses nor stores."""
    network, by_lightning = wallet.book.wallet.network, order.kind is PaymentKind.INVOICE
    return tuple(link_warnings(payees, order.note, network, by_lightning=by_lightning))
