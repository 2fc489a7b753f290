"""Finds the channel wallet for a command that names no wallet, since a channel wallet is never the default."""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.channel_overview import channel_wallet_ids
from assent._client.payment_state.channel_history import Capacity, read_capacity
from assent._client.payment_state.ledger import Ledger
from assent._client.records import wallet_of, wallets_of_client
from assent._client.state import KnownWallet, open_wallet
from assent.cli.call import Call
from assent.events import ignore
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import ConfigError
from cluster.process.config import read_config
from cluster.process.party import Party, opened

__all__ = ["capacities", "only_payer", "wallet_with_payment", "wallets_with_payments"]


def only_payer(call: Call) -> str:
    """Return the name of the only channel wallet if the client has no default wallet, and otherwise ""."""
    for _, book in _client(call):
        names = list(channel_wallet_ids(book))
        if book.default is None and len(names) == 1:
            return names[0]
    return ""


def capacities(call: Call, wallet: str) -> dict[str, Capacity | None]:
    """Return the stored figures of the channel wallet `wallet`, or of all if that is empty."""
    return {name: read_capacity(ledger, name) for name, ledger in _ledgers(call, wallet)}


def wallets_with_payments(call: Call) -> list[str]:
    """Return the names of the wallets that have payments through channels."""
    query = "SELECT 1 FROM channel_payment LIMIT 1"
    return [name for name, ledger in _ledgers(call) if ledger.book.rows(query)]


def wallet_with_payment(call: Call, wallet: str, name: str) -> str:
    """Return `wallet` or, if it is empty and only a channel wallet has the payment `name`, that wallet's name.

    Without a `name`, raise ConfigError if the user has a payment open in a channel wallet, which may be the one meant.
    """
    if wallet:
        return wallet
    having = [each for each, ledger in _ledgers(call) if (_has(ledger, name) if name else _has_open(ledger))]
    if having and not name:
        raise ConfigError(
            f"wallet {having[0]} has an open payment through a channel; give a payment's id",
            code="ambiguous-wallet",
        )
    return having[0] if len(having) == 1 and not _default_has(call, name) else ""


def _has(ledger: Ledger, name: str) -> bool:
    return bool((name.isprintable() and ledger.index.with_key(name)) or ledger.index.named(name))


def _has_open(ledger: Ledger) -> bool:
    channels = ledger.index.channels
    return bool(channels.waiting(b"", 1)) or any(
        not (row.token or row.is_paid) for row in channels.requested()
    )


def _default_has(call: Call, name: str) -> bool:
    has = False
    for party, book in _client(call):
        if book.default is not None:
            with open_wallet(ignore, party.datadir, KnownWallet.of(book.default), party) as wallet:
                has = _has(wallet.ledger, name)
    return has


def _ledgers(call: Call, only: str = "") -> Iterator[tuple[str, Ledger]]:
    for party, book in _client(call):
        for name in (name for name in channel_wallet_ids(book) if only in ("", name)):
            with open_wallet(ignore, party.datadir, KnownWallet.of(wallet_of(book, name)), party) as wallet:
                yield name, wallet.ledger


def _client(call: Call) -> Iterator[tuple[Party, ClientWallets]]:
    """Yield the opened client once, or nothing on a device that is no client."""
    datadir = call.locate("client")
    if read_config(datadir).role == "client":
        with opened(datadir, "client") as party:
            yield party, wallets_of_client(party)
