"""What the wallet service tells other devices about a wallet's coins and its payees' names."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from assent._client.addresses.payee_names import learn_from_own_node
from assent._client.books import holdings
from assent._client.syncing.state import SyncedWallet
from assent.phone.reports import short
from cluster.protocol.requests.service.bounds import MAX_LISTED
from cluster.protocol.requests.service.list_payloads import (
    COINS_PER_PAGE,
    CoinsShown,
    GetCoins,
    ListResult,
    ListWish,
    NameShown,
    NamesShown,
)
from taproot import address_to_script, script_to_address

__all__ = ["listed", "payee_names"]

_MAX_NAME_BYTES = 800
"""With this limit, the longest list fits into one relayed answer."""


def listed(wallet: SyncedWallet, wish: ListWish) -> ListResult:
    """Return a page of the coins, or the names. Raise ChainError if the coins are unknown."""
    wallet.sync()  # it also derives the wallet's own addresses, whose labels name no payee
    return _coins(wallet, wish.skip) if isinstance(wish, GetCoins) else payee_names(wallet)


def payee_names(wallet: SyncedWallet) -> NamesShown:
    """Return the labels of the addresses outside a wallet that has been synced."""
    if wallet.ledger.party is not None:
        learn_from_own_node(wallet.ledger.party.datadir, wallet.known.wallet.charter, wallet.labels)
    names = sorted(_names(wallet), key=lambda payee: (payee.name.casefold(), payee.address))
    return NamesShown(tuple(names[:MAX_LISTED]), len(names[MAX_LISTED:]))


def _coins(wallet: SyncedWallet, skip: int) -> CoinsShown:
    holdings.require_known(wallet)
    unspent = sorted(wallet.book.coins(), key=lambda held: (-held.coin.amount_sats, str(held.coin.outpoint)))
    page = holdings.utxos(wallet, unspent[skip : skip + COINS_PER_PAGE])
    coins = tuple(replace(coin, label=short(coin.label)) for coin in page)
    return CoinsShown(
        coins, len(unspent), sum(held.coin.amount_sats for held in unspent), short(wallet.trouble)
    )


def _names(wallet: SyncedWallet) -> Iterator[NameShown]:
    own, network = set(wallet.book.scripts()), wallet.book.wallet.network
    for ref, label in wallet.labels.of("addr").items():
        try:
            script = address_to_script(ref, network)
        except ValueError:  # an import takes any text as an address
            continue
        if (
            label
            and script not in own
            and (address := script_to_address(script, network))
            and not wallet.labels.is_removed(address)
        ):
            yield NameShown(address, short(label).encode()[:_MAX_NAME_BYTES].decode(errors="ignore"))
