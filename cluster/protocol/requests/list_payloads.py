"""The wallet service's lists of coins and of payees' names. Both requests only read."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta

from cluster.protocol.messages.types import Count
from cluster.protocol.requests.wallet_payloads import MAX_LISTED, HexText, LeafTime, Payload, Sats, ShortText
from cluster.protocol.wallets.charter import MAX_RECOVERY_LEAVES

COINS_PER_PAGE = 100

Address = Annotated[str, Meta(pattern=r"^[0-9A-Za-z]{1,100}\Z")]


class GetCoins(Payload, frozen=True, tag="get-coins"):
    """A request for one page of the wallet's coins, largest first, after the first `skip`."""

    skip: Count = 0


class GetNames(Payload, frozen=True, tag="get-names"):
    """A request for the names that `assent pay NAME` knows at the first device."""


class LeafOpeningShown(Payload, frozen=True):
    """A `LeafOpening`: when a timelocked recovery leaf opens for a coin."""

    leaf: ShortText
    is_open: bool
    opens_time: LeafTime


class CoinShown(Payload, frozen=True):
    """One UTXO. `use` says under which sum of the balance it counts."""

    txid: HexText
    vout: Count
    sats: Sats
    address: Address
    label: ShortText
    confirmations: Count
    use: Literal["available", "reserved", "frozen", "unconfirmed"]
    leaves: Annotated[tuple[LeafOpeningShown, ...], Meta(max_length=MAX_RECOVERY_LEAVES)] = ()


class CoinsShown(Payload, frozen=True, tag="coins"):
    """A page of coins, with the number and the sum of all. `trouble` says why a sync failed."""

    coins: Annotated[tuple[CoinShown, ...], Meta(max_length=COINS_PER_PAGE)]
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
