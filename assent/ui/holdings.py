"""The balance and the payments that the dashboard shows, and its alarms about refused payments that were signed."""

from __future__ import annotations

import asyncio
import hashlib
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from msgspec.structs import asdict, replace

from assent.phone.reports import HERE
from assent.ui.notes import Notes
from assent.ui.seats import Facts
from assent.ui.services import Service, ask
from cluster.admin.draft_facts import payment_options
from cluster.admin.overruled import reported
from cluster.admin.refusals import OwnView
from cluster.errors import ClusterError, PeerError
from cluster.features.phone.device.first_device import (
    OverviewRecord,
    leaf_facts,
    overview_facts,
    payment_facts,
    withdrawal_facts,
)
from cluster.features.phone.device.known_channels import KnownChannels
from cluster.features.phone.device.stored_alarms import StoredAlarms
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.channel_payloads import (
    AbilitiesShown,
    GetAbilities,
)
from cluster.protocol.requests.leaves_shown import openings_in
from cluster.protocol.requests.list_payloads import COINS_PER_PAGE, CoinsShown, GetCoins
from cluster.protocol.requests.phone_requests import MAX_HISTORY
from cluster.protocol.requests.wallet_payloads import (
    GetOverview,
    GetPayments,
    GetPrice,
    Overview,
    PaymentList,
    PaymentShown,
    PriceQuote,
    PriceShown,
)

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
    _paid: dict[str, tuple[frozenset[str], Sequence[PaymentShown]]] = field(default_factory=dict)
    _price: PriceQuote | None = None
    _channels: KnownChannels = field(default_factory=KnownChannels)
    _alarming: threading.Lock = field(default_factory=threading.Lock)

    def overview(self, name: str, *, fresh: bool) -> Facts:
        """Return a wallet's balance and newest payments, or {} if they were never fetched. With `fresh`, fetch them."""
        if fresh:
            said = ask(self.service, name, GetOverview(MAX_HISTORY), Overview)
            self._overviews[name] = OverviewRecord(time.time_ns() // 1_000_000, said)
            with suppress(ClusterError):  # the node is not running, or the first device has just gone
                self._compare(name, said)
        known = self._overviews.get(name)
        if known is None:
            return {}
        warnings = leaf_facts(known, self.service.wallet(name)) if known.said.funds.leaf_warnings else {}
        return {**overview_facts(known), **warnings, "stamp": self.stamp(name)}

    def stamp(self, name: str) -> str:
        """Return a text that changes with a wallet's payments, as far as they have been fetched."""
        if name not in self._overviews:
            self.overview(name, fresh=True)
        said = replace(self._overviews[name].said, height=0, tip_s=0, synced_s=0, trouble="")
        said = replace(said, funds=replace(said.funds, leaf_warnings=()))
        return hashlib.sha256(encode(said)).hexdigest()[:16]

    def payment(self, name: str, payment_id: str) -> Facts:
        """Fetch one payment. The owner of the client may change any of its payments, and others only their own."""
        found = ask(self.service, name, GetPayments(payment_id), PaymentList)
        if [payment.id for payment in found.payments] != [payment_id]:
            raise PeerError("the first device answered about another payment", code="malformed-reply")
        payment = found.payments[0]
        is_own = self.device == HERE or (payment.origin, payment.device) == ("device", self.device)
        wallet = self.service.wallet(name)
        return (
            payment_facts(payment) | payment_options(payment, wallet, is_own=is_own) | withdrawal_facts(found)
        )

    def coins(self, name: str, skip: int) -> Facts:
        """Fetch one page of the coins, largest first."""
        found = ask(self.service, name, GetCoins(skip), CoinsShown)
        charter = self.service.wallet(name).charter
        coins = [
            {**asdict(coin), "leaves": [asdict(opens) for opens in openings_in(coin, charter)]}
            for coin in found.coins
        ]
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
            self._channels.note(ask(self.service, name, GetAbilities(), AbilitiesShown), now_ms)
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

    def _compare(self, name: str, said: Overview) -> None:
        """Raise the alarms that a history shows. It names no payees, so the payments are fetched if it has changed."""
        own = self.refusals()
        if not any(transfer.wallet == name for transfer in own.transfers):
            return
        txids = frozenset(entry.txid for entry in said.history if entry.sats < 0)
        if name not in self._paid or txids != self._paid[name][0]:
            self._paid[name] = (
                txids,
                ask(self.service, name, GetPayments("", MAX_HISTORY), PaymentList).payments,
            )
        with self._alarming:
            signed = reported(own, name, self._paid[name][1], said.history)
            asyncio.run(StoredAlarms(self.notes).raise_new(own, signed))
