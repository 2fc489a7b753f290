"""The balance and the payments that the dashboard shows, and its alarms about refused payments that were signed."""

from __future__ import annotations

import asyncio
import hashlib
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from msgspec import to_builtins
from msgspec.structs import asdict, replace

from assent.phone.reports import HERE
from assent.ui.notes import Notes
from assent.ui.seats import Facts
from assent.ui.services import Service, ask
from cluster.admin.control.refusals import OwnView
from cluster.admin.signing.overruled import reported
from cluster.errors import ClusterError
from cluster.features.phone.device.wallet.first_device import OverviewRecord
from cluster.features.phone.device.wallet.known_channels import KnownChannels
from cluster.features.phone.device.wallet.own_payments import OwnPayments
from cluster.features.phone.device.wallet.payment_facts import named_payment, overview_facts, payment_details
from cluster.features.phone.device.wallet.stored_alarms import StoredAlarms
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.service.channel_payloads import ChannelsShown, GetChannels
from cluster.protocol.requests.service.list_payloads import COINS_PER_PAGE, CoinsShown, GetCoins
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.phone_requests import MAX_HISTORY
from cluster.protocol.requests.service.received import checked_coin
from cluster.protocol.requests.service.wallet_payloads import (
    GetOverview,
    GetPayments,
    GetPrice,
    Overview,
    PaymentList,
    PriceQuote,
    PriceShown,
)
from cluster.protocol.requests.service.wallet_results import HistoryEntry
from cluster.protocol.wallets.charter import Charter

__all__ = ["Holdings"]


@dataclass(slots=True)
class Holdings:
    """Keeps the last answers of the wallet service, so that no view has to wait for a sync.

    `device` is the name under which this device's payments are stored, or None if it makes none. `refusals` returns
    what this device has refused.
    """

    service: Service
    device: str | None
    notes: Notes
    refusals: Callable[[], OwnView]
    _overviews: dict[str, OverviewRecord] = field(default_factory=dict)
    _charters: dict[str, Charter] = field(default_factory=dict)
    _price: PriceQuote | None = None
    _channels: KnownChannels = field(default_factory=KnownChannels)
    _alarming: threading.Lock = field(default_factory=threading.Lock)

    def overview(self, name: str, *, fresh: bool) -> Facts:
        """Return a wallet's balance and newest payments, or {} if they were never fetched. With `fresh`, fetch them."""
        if fresh:
            said = ask(self.service, name, GetOverview(MAX_HISTORY), Overview)
            self._overviews[name] = OverviewRecord(time.time_ns() // 1_000_000, said)
            self._note_signed(name, (*said.payments, *said.earlier), said.history)
            with suppress(ClusterError):  # the node is not running, or the first device has just gone
                self._compare(name, said)
        known = self._overviews.get(name)
        if known is None:
            return {}
        facts = overview_facts(known.said, known.at_ms, self._charter(name))
        return {**facts, "stamp": self.stamp(name)}

    def stamp(self, name: str) -> str:
        """Return a text that changes with a wallet's payments, as far as they have been fetched."""
        if name not in self._overviews:
            self.overview(name, fresh=True)
        said = self._overviews[name].said
        balance = replace(said.balance, leaf_warnings=(), in_channels=None)
        return hashlib.sha256(
            encode((balance, said.payments, said.history, said.unfinished, said.left_out))
        ).hexdigest()[:16]

    def payment(self, name: str, payment_id: str) -> Facts:
        """Fetch one payment. The owner of the client may change any of its payments, and others only their own."""
        found = ask(self.service, name, GetPayments(payment_id), PaymentList)
        payment = named_payment(found, payment_id)
        self._note_signed(name, [payment], ())
        is_own = self.device == HERE or (payment.origin, payment.device) == ("device", self.device)
        history = self._overviews[name].said.history if name in self._overviews else ()
        return payment_details(found, self.service.wallet(name), history, is_own=is_own)

    def coins(self, name: str, skip: int) -> Facts:
        """Fetch one page of the coins, largest first."""
        found = ask(self.service, name, GetCoins(skip), CoinsShown)
        coins = to_builtins([checked_coin(coin, self._charter(name)) for coin in found.coins])
        return {**asdict(found), "coins": coins, "page_size": COINS_PER_PAGE}

    def price(self, *, fresh: bool) -> Facts:
        """Return the last price of a bitcoin, or {} if the first device has no source. With `fresh`, fetch it."""
        if fresh:
            self._price = ask(self.service, next(iter(self._overviews), ""), GetPrice(), PriceShown).price
        if (price := self._price) is None:
            return {}
        return {"currency": price.currency, "per_btc": price.per_btc, "at_ms": price.at_s * 1000}

    def channels(self, name: str, *, fresh: bool) -> Facts:
        """Return the Lightning channels that were last fetched. With `fresh`, fetch them, naming any known wallet."""
        if fresh:
            now_ms = time.time_ns() // 1_000_000
            self._channels.note(ask(self.service, name, GetChannels(), ChannelsShown), now_ms)
        return self._channels.facts()

    def alarms(self) -> Facts:
        """Return the alarms that are not dismissed, newest first."""
        with suppress(ClusterError):
            own = self.refusals()
            with self._alarming:
                asyncio.run(StoredAlarms(self.notes).raise_new(own, ()))
        return StoredAlarms(self.notes).shown()

    def dismiss(self, alarm_id: str) -> Facts:
        """Stop showing an alarm."""
        with self._alarming:
            asyncio.run(StoredAlarms(self.notes).dismiss(alarm_id))
        return {}

    def _charter(self, name: str) -> Charter:
        """Return a wallet's charter. It is kept, so that the last balance is shown while the node is stopped."""
        if name not in self._charters:
            self._charters[name] = self.service.wallet(name).charter
        return self._charters[name]

    def _note_signed(
        self, name: str, payments: Sequence[PaymentInfo], history: Sequence[HistoryEntry]
    ) -> None:
        if self.device is not None:
            asyncio.run(OwnPayments(self.notes, self._charter(name).wallet_id).note_signed(payments, history))

    def _compare(self, name: str, said: Overview) -> None:
        """Raise the alarms that a history and its payments show."""
        own = self.refusals()
        if any(transfer.wallet == name for transfer in own.transfers):
            with self._alarming:
                asyncio.run(StoredAlarms(self.notes).raise_new(own, reported(own, name, said)))
