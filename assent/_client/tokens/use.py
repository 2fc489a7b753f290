"""Describe a client's tokens for display."""

from __future__ import annotations

from msgspec import Struct

from assent._client.records import wallets_of_client
from assent._client.tokens.tokens import StoredToken, has_expired, read_tokens
from cluster.devices.client_wallets import ClientWallets
from cluster.io.storage.datadir import DataDir
from cluster.process.config import read_config
from cluster.process.party import opened
from cluster.protocol.messages.tails import TOKEN_EXPIRES, TOKEN_MAX_UNPAID
from cluster.protocol.records.tokens import Scope

__all__ = ["PayingTokens", "TokenInfo", "list_tokens", "paying_tokens", "token_info"]


class TokenInfo(Struct, frozen=True):
    """A token without its secret. `wallet` is None if it is for all wallets, and `revoked_ms` until it is revoked.

    `expires_ms` is None if it never expires, and `max_unpaid` unless its owner has chosen that limit.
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


class PayingTokens(Struct, frozen=True):
    """The names of a client's valid tokens with the scope `pay`, and the name and roles under which it requests."""

    client: str
    roles: tuple[str, ...]
    names: tuple[str, ...]


def token_info(token: StoredToken, wallets: ClientWallets) -> TokenInfo:
    """Describe a token of the client that has these wallets."""
    record = token.record
    names = {entry.charter.wallet_id: name for name, entry in wallets.wallets.items()}
    return TokenInfo(
        record.id.hex(),
        record.name,
        record.scopes,
        names.get(record.wallet_id, record.wallet_id.hex()) if record.wallet_id else None,
        record.max_unsigned,
        record.max_queued,
        record.at_ms,
        token.revoked_ms,
        TOKEN_EXPIRES.get(record),
        has_expired(record),
        TOKEN_MAX_UNPAID.get(record) or None,
    )


def list_tokens(datadir: DataDir) -> list[TokenInfo]:
    """Return the client's tokens, revoked ones included, oldest first."""
    with opened(datadir, "client") as party:
        wallets = wallets_of_client(party)
        return [token_info(token, wallets) for token in read_tokens(party)]


def paying_tokens(datadir: DataDir) -> PayingTokens | None:
    """Return the tokens that can pay, or None if there are none or the directory is not a client's."""
    if not datadir.config_file.exists() or not read_config(datadir).is_client_or_viewer:
        return None
    with opened(datadir, "client") as party:
        valid = (
            token.record
            for token in read_tokens(party)
            if token.revoked_ms is None and not has_expired(token.record)
        )
        if not (names := tuple(record.name for record in valid if Scope.PAY in record.scopes)):
            return None
        roster, identity = party.need_roster(), party.part.identity
    owner = roster.person_of(identity)
    return PayingTokens(roster.name_of(identity), owner.roles if owner else (), names)
