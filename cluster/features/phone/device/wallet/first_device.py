"""A phone's requests to the wallet service on the first device, and its cache of the answers."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import asdict

from cluster.errors import PeerError
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.wallet.payment_facts import overview_facts
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.phone_requests import (
    MAX_HISTORY,
    PhoneRequest,
    Result,
    Wish,
    expect,
    read_result,
    verified_result,
    write_phone_request,
)
from cluster.protocol.requests.service.received import escaped
from cluster.protocol.requests.service.wallet_payloads import GetOverview, GetPrice, Overview, PriceShown
from cluster.protocol.requests.service.wallet_results import HistoryEntry
from cluster.protocol.roster.roster import Roster
from cluster.protocol.roster.serving_client import clients_called, default_client
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:  # the dashboard imports this module, and runs neither
    from cluster.features.phone.device.approver.person import PhonePerson
    from cluster.features.phone.device.node import PhoneNode

__all__ = [
    "CLIENT",
    "Facts",
    "FirstDevice",
    "OverviewRecord",
    "client_of",
    "fields_of",
]

OVERVIEW = "overview/"
"""The storage key prefix for an `OverviewRecord`. The wallet id follows."""

PRICE = "price"
"""The storage key of the first device's last `PriceShown`."""

CLIENT = "client"
"""The storage key of the name of the client that the owner has chosen."""

Facts = dict[str, object]


class OverviewRecord(Struct, array_like=True, frozen=True):
    """A wallet's cached overview (`said`), with the phone's time (`at_ms`) when it was fetched."""

    at_ms: int
    said: Overview


@dataclass(slots=True)
class FirstDevice:
    """The wallet service as a phone sees it. `carry` delivers a signed request and returns the signed answer."""

    running: PhoneNode | PhonePerson
    journal: Journal
    world: PhoneHost
    carry: Callable[[bytes], Awaitable[bytes]]

    async def ask[Wanted: Result](
        self, wallet: Wallet, wish: Wish, kind: type[Wanted]
    ) -> tuple[bytes, Wanted]:
        """Send a request, and return the answering client's identity key and its verified answer."""
        question = self._question(wallet, wish)
        answer = await self.carry(question)
        return read_result(answer, question, self.running.roster, kind)

    async def refresh(self, wallet: Wallet) -> Overview:
        """Fetch and store the wallet's balance and history."""
        question = self._question(wallet, GetOverview(MAX_HISTORY))
        _, unescaped = verified_result(await self.carry(question), question, self.running.roster)
        overview = expect(escaped(unescaped), Overview)
        record = OverviewRecord(self.world.now().wall_ms, expect(unescaped, Overview))
        await self.journal.commit(things={OVERVIEW + wallet.wallet_id.hex(): encode(record)})
        return overview

    def cached(self, wallet: Wallet) -> Facts:
        """Return the stored balance and history for the page, or {} if there are none."""
        stored = self._stored(wallet)
        return {} if stored is None else overview_facts(stored.said, stored.at_ms, wallet.charter)

    def history(self, wallet: Wallet) -> tuple[HistoryEntry, ...]:
        """Return the stored transactions that are signed, newest first."""
        stored = self._stored(wallet)
        return () if stored is None else stored.said.history

    async def refresh_price(self, wallet: Wallet) -> None:
        """Fetch and store the price."""
        raw = encode((await self.ask(wallet, GetPrice(), PriceShown))[1])
        if raw != self.journal.things.get(PRICE, b""):
            await self.journal.commit(things={PRICE: raw})

    def cached_price(self) -> Facts:
        """Return the stored price for the page, or {} if there is none."""
        raw = self.journal.things.get(PRICE)
        price = decode(raw, PriceShown).price if raw else None
        if price is None:
            return {}
        return {"currency": price.currency, "per_btc": price.per_btc, "at_ms": price.at_s * 1000}

    def _stored(self, wallet: Wallet) -> OverviewRecord | None:
        with suppress(KeyError, ValueError):
            stored = decode(self.journal.things[OVERVIEW + wallet.wallet_id.hex()], OverviewRecord)
            return OverviewRecord(stored.at_ms, escaped(stored.said))
        from assent_migrations.phone_overview import stored_overview

        migrated = stored_overview(self.journal.things, wallet.charter)
        return None if migrated is None else OverviewRecord(*migrated)

    def _question(self, wallet: Wallet, wish: Wish) -> bytes:
        roster = self.running.roster
        client = client_of(self.journal, roster)
        if not clients_called(roster, client):
            raise PeerError(
                "this phone does not know which computer keeps the payments; name it under Devices",
                code="no-serving-client",
            )
        request = PhoneRequest(wallet.wallet_id, self.world.random(16), wish, client)
        return write_phone_request(request, self.running.identity, roster)


def client_of(journal: Journal, roster: Roster) -> str:
    """Return the name of the one client whose answers this phone accepts, or "" if its owner must name one."""
    return journal.things.get(CLIENT, b"").decode() or default_client(roster)


def fields_of(payload: Struct) -> Facts:
    """Return a payload as nested dicts. `to_builtins` would give lists, because payloads encode as arrays."""

    def plain(value: object) -> object:
        if isinstance(value, tuple):
            return [plain(item) for item in value]
        return fields_of(value) if isinstance(value, Struct) else value

    return {name: plain(value) for name, value in asdict(payload).items()}
