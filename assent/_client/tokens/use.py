"""Describe a client's tokens for display."""

from __future__ import annotations

import sqlite3
from contextlib import suppress

from msgspec import Struct

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.ledger import Ledger
from assent._client.settings.service_config import read_service_config
from assent._client.tokens.daily_sum import left_today_msat, renewal_trouble
from assent._client.tokens.tokens import StoredToken, has_expired, read_tokens
from assent.events import ignore
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import Party, opened
from cluster.process.settings.config import read_config
from cluster.protocol.records.client.tokens import Scope, TokenRecord

__all__ = ["PayingTokens", "TokenInfo", "list_tokens", "paying_tokens", "token_info"]


class TokenInfo(Struct, frozen=True):
    """A token without its secret. `wallet` is None if it is for all wallets, and `revoked_ms` until it is revoked.

    `expires_ms` is None if it never expires, and `max_unpaid` unless its owner has chosen that limit. Only a
    connection that may pay has the last four; `left_today_sats` is None if it has ended or its wallet is unreadable.
    """

    id: str
    name: str
    scopes: tuple[Scope, ...]
    wallet: str | None
    max_unsigned: int
    max_queued: int
    created_ms: int
    revoked_ms: int | None
    expires_ms: int | None = None
    is_expired: bool = False
    max_unpaid: int | None = None
    is_nwc: bool = False
    daily_sats: int | None = None
    max_fee_sats: int | None = None
    left_today_sats: int | None = None
    renewal_trouble: str = ""


class PayingTokens(Struct, frozen=True):
    """The names of a client's valid tokens with the scope `pay`, and the name and roles under which it requests.

    Connections are not in `names`, but in `daily_sats` with their daily sums.
    """

    client: str
    roles: tuple[str, ...]
    names: tuple[str, ...]
    daily_sats: dict[str, int]


def token_info(token: StoredToken, wallets: ClientWallets, party: Party | None = None) -> TokenInfo:
    """Describe a token of the client that has these wallets."""
    record = token.record
    names = {entry.charter.wallet_id: name for name, entry in wallets.wallets.items()}
    app, left_sats, trouble = record.app, None, ""
    _, daily_sats, max_fee_sats = app if app and Scope.PAY in record.scopes else (b"", None, None)
    if party and daily_sats and token.revoked_ms is None and not has_expired(record):
        left_sats, trouble = _daily_sum(party, wallets, record)
    return TokenInfo(
        record.id.hex(),
        record.name,
        record.scopes,
        names.get(record.wallet_id, record.wallet_id.hex()) if record.wallet_id else None,
        record.max_unsigned,
        record.max_queued,
        record.at_ms,
        token.revoked_ms,
        record.expires_ms,
        has_expired(record),
        record.max_unpaid or None,
        app is not None,
        daily_sats,
        max_fee_sats,
        left_sats,
        trouble,
    )


def _daily_sum(party: Party, wallets: ClientWallets, record: TokenRecord) -> tuple[int | None, str]:
    for entry in wallets.wallets.values():
        if entry.wallet is not None and entry.wallet.wallet_id == record.wallet_id:
            # The list must still work when a token has to be revoked.
            with suppress(StateError, sqlite3.Error), WalletDb.opened(party.datadir, entry.wallet) as book:
                ledger = Ledger(book, record.wallet_id, party, ignore)
                ledger.catch_up()
                return left_today_msat(ledger, record) // 1000, renewal_trouble(ledger)
    return None, ""


def list_tokens(datadir: DataDir) -> list[TokenInfo]:
    """Return the client's tokens, revoked ones included, oldest first."""
    with opened(datadir, "client") as party:
        wallets = wallets_of_client(party)
        return [token_info(token, wallets, party) for token in read_tokens(party)]


def paying_tokens(datadir: DataDir) -> PayingTokens | None:
    """Return the tokens that can pay, or None unless this is a client with such tokens or a public listener."""
    if not exists(datadir.config_file) or not read_config(datadir).is_client_or_viewer:
        return None
    with opened(datadir, "client") as party:
        valid = (
            token.record
            for token in read_tokens(party)
            if token.revoked_ms is None and not has_expired(token.record)
        )
        paying = {record.name: record.app for record in valid if Scope.PAY in record.scopes}
        if not paying and read_service_config(datadir).public is None:
            return None
        roster, identity = party.need_roster(), party.part.identity
    owner = roster.person_of(identity)
    daily_sats = {name: app[1] for name, app in paying.items() if app}
    names = tuple(name for name in paying if name not in daily_sats)
    return PayingTokens(roster.name_of(identity), owner.roles if owner else (), names, daily_sats)
