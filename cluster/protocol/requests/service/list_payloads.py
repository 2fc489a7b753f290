"""The wallet service's lists of coins and of payees' names. Both requests only read."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Count
from cluster.protocol.requests.service.bounds import MAX_LISTED, Address, Sats, ShortText
from cluster.protocol.requests.service.wallet_payloads import Payload
from cluster.protocol.requests.service.wallet_results import Utxo

COINS_PER_PAGE = 100


class GetCoins(Payload, frozen=True, tag="get-coins"):
    """A request for one page of the wallet's coins, largest first, after the first `skip`."""

    skip: Count = 0


class GetNames(Payload, frozen=True, tag="get-names"):
    """A request for the names that `assent pay NAME` knows at the first device."""


class CoinsShown(Payload, frozen=True, tag="coins"):
    """A page of coins, with the number and the sum of all. `trouble` says why a sync failed."""

    coins: Annotated[tuple[Utxo, ...], Meta(max_length=COINS_PER_PAGE)]
    count: Count
    total_sats: Sats
    trouble: ShortText


class NameShown(Payload, frozen=True):
    """An address outside the wallet, and its label."""

    address: Address
    name: ShortText


class NamesShown(Payload, frozen=True, tag="names"):
    """Payees in the order of their names, and how many more there are."""

    names: Annotated[tuple[NameShown, ...], Meta(max_length=MAX_LISTED)]
    left_out: Count


ListWish = GetCoins | GetNames
ListResult = CoinsShown | NamesShown
