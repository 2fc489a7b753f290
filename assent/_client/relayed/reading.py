"""Fetches a wallet's balance, history, payments and new addresses from the first device."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Protocol

from msgspec.structs import replace

from assent._client.addresses.addresses import NewAddress, process_address, process_gap_end
from assent._client.relayed.connection import ServiceConnection
from cluster.errors import ClusterError, PeerError, UsageError
from cluster.protocol.requests.service.bounds import MAX_LISTED
from cluster.protocol.requests.service.list_payloads import COINS_PER_PAGE, CoinsShown, GetCoins
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.phone_requests import Result, Wish
from cluster.protocol.requests.service.received import checked_balance, checked_coin
from cluster.protocol.requests.service.wallet_payloads import (
    AddressTaken,
    GetOverview,
    GetPayments,
    GetToken,
    Overview,
    PaymentList,
    ReceiptsShown,
    TakeAddress,
    Token,
)
from cluster.protocol.requests.service.wallet_results import Utxo
from cluster.protocol.wallets.wallet import Wallet

__all__ = [
    "Reader",
    "fetch_coins",
    "fetch_payments",
    "fetch_report",
    "newest_signed",
    "take_address",
    "withdrawal_receipts",
]

_RECEIPTS_S = 2.0


_MAX_COINS = 200_000


class Reader(Protocol):
    """A node owner's or an approver's way to read one wallet at the wallet service."""

    @property
    def wallet(self) -> Wallet:
        """The wallet as this device itself knows it."""

    def ask[Wanted: Result](self, wish: Wish, kind: type[Wanted]) -> Wanted:
        """Send a request, and return the answer. Raise the service's error, or PeerError."""


def fetch_report(service: Reader, *, with_history: bool) -> Overview:
    """Return the wallet's balance and, if wanted, its history. Raise ChainError if the balance is unknown."""
    said = service.ask(GetOverview(MAX_LISTED if with_history else 0), Overview)
    return replace(said, balance=checked_balance(said.balance, service.wallet.charter))


def fetch_coins(service: Reader) -> tuple[Utxo, ...]:
    """Return the wallet's UTXOs, largest first. Raise PeerError if the pages do not add up."""
    first = service.ask(GetCoins(), CoinsShown)
    coins = list(first.coins)
    for skip in range(COINS_PER_PAGE, min(first.count, _MAX_COINS), COINS_PER_PAGE):
        coins += service.ask(GetCoins(skip), CoinsShown).coins
    listed = (checked_coin(coin, service.wallet.charter) for coin in coins)
    utxos = tuple({utxo.coin: utxo for utxo in listed}.values())
    if len(utxos) != first.count or sum(utxo.sats for utxo in utxos) != first.total_sats:
        raise PeerError(
            "the coins changed while they were fetched, or are too many; try again, or list them on the client",
            code="malformed-reply",
        )
    return utxos


def fetch_payments(service: ServiceConnection, name: str, most: int) -> tuple[list[PaymentInfo], str]:
    """Return the payment `name`, or else the newest `most` and the open ones; and the chain backend's fault, or ""."""
    said = service.ask(GetPayments(name, min(most, MAX_LISTED), sync=True), PaymentList)
    if name and len(said.payments) != 1:
        raise PeerError("the first device did not answer with one payment", code="malformed-reply")
    return list(said.payments), said.trouble


def withdrawal_receipts(service: ServiceConnection, payment: PaymentInfo) -> ReceiptsShown | None:
    """Wait briefly for the nodes to confirm a withdrawal, and return the first device's report of that, if any."""
    receipts, deadline = None, time.monotonic() + _RECEIPTS_S
    with suppress(ClusterError):  # the payment is withdrawn all the same
        while payment.status == "withdrawn":
            receipts = service.ask(GetPayments(payment.id, 0, sync=False), PaymentList).withdrawal
            if receipts is None or not receipts.unconfirmed or time.monotonic() >= deadline:
                break
            time.sleep(_RECEIPTS_S / 4)
    return receipts


def newest_signed(service: ServiceConnection) -> str:
    """Return the id of the newest signed, unconfirmed payment that this device started, or raise UsageError."""
    name = service.node.status().name
    for payment in reversed(fetch_payments(service, "", 0)[0]):
        if payment.status in ("signed", "broadcast") and (payment.origin, payment.device) == ("device", name):
            return payment.id
    raise UsageError(
        "this device has no signed payment that is unconfirmed; see `assent payments`",
        code="no-unconfirmed-payment",
    )


def take_address(service: ServiceConnection, label: str) -> NewAddress:
    """Have the first device hand out an index, and return the address that this device's node derives for it."""
    token = service.ask(GetToken(), Token).token
    datadir, name = service.node.datadir, service.wallet.charter.name
    taken = service.ask(TakeAddress(token, label, process_gap_end(datadir, name)), AddressTaken)
    address, index = process_address(datadir, name, taken.index)
    return NewAddress(address, index, taken.warning, is_old_copy=taken.is_old_copy, is_reused=taken.is_reused)
