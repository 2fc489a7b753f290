"""Create and look up connections: the tokens with which apps use Nostr Wallet Connect (NIP-47)."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import quote

from assent._client.tokens.tokens import (
    NewToken,
    StoredToken,
    TokenOrder,
    TokenStore,
    create_token,
    has_expired,
)
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.tokens import TokenRecord
from curve import SecretScalar, tagged_hash

__all__ = ["AppLimits", "Connection", "Connections", "create_connection"]


@dataclass(frozen=True, slots=True)
class AppLimits:
    """What a connection may spend in 24 hours with fees, and on one payment's fee. None means the default."""

    daily_sats: int | None = None
    max_fee_sats: int | None = None


@dataclass(frozen=True, slots=True)
class Connection:
    """A connection with its keys. Public keys are x-only, and `ticket` is the secret end of its relay's URL."""

    record: TokenRecord
    app_key: bytes
    wallet_key: SecretScalar = field(repr=False)
    wallet_public: bytes
    ticket: str = field(repr=False)


def create_connection(
    party: Party, keys: ConnectionKeys, order: TokenOrder, limits: AppLimits, relay_url: str
) -> NewToken:
    """Store a connection that `check_app` has accepted, and return it with its link as the text."""
    secret, daily_sats = os.urandom(32), 10_000 if limits.daily_sats is None else limits.daily_sats
    max_fee_sats = max(5, daily_sats // 100) if limits.max_fee_sats is None else limits.max_fee_sats
    app_key = SecretScalar.from_bytes(secret).point().xonly()
    new = _connection(
        keys, create_token(party, keys, order, (app_key, daily_sats, max_fee_sats)).record, app_key
    )
    query = f"relay={quote(f'{relay_url}/{new.ticket}', safe='')}&secret={secret.hex()}"
    return NewToken(new.record, f"nostr+walletconnect://{new.wallet_public.hex()}?{query}")


class Connections(TokenStore):
    """Looks up the connections that are neither revoked nor expired. Safe to use from several threads."""

    def __init__(self, datadir: DataDir, keys: ConnectionKeys) -> None:
        super().__init__(datadir, keys)
        self._keys = keys
        self._derived: tuple[object, list[Connection]] = (None, [])

    def live(self) -> Mapping[str, Connection]:
        """Return them by ticket. This waits for the client's lock, or raises StateError, when `authenticate` would."""
        return self._live(self._tokens())

    def live_at_once(self) -> Mapping[str, Connection] | None:
        """Act as `live`, but return None if that would wait."""
        return self._live(self._loaded[1]) if self._is_current() else None

    def _live(self, tokens: dict[bytes, StoredToken]) -> dict[str, Connection]:
        source, connections = self._derived
        if source is not tokens:
            records = (token.record for token in tokens.values() if token.revoked_ms is None)
            connections = [_connection(self._keys, r, app[0]) for r in records if (app := r.app)]
            self._derived = tokens, connections
        return {each.ticket: each for each in connections if not has_expired(each.record)}


def _connection(keys: ConnectionKeys, record: TokenRecord, app_key: bytes) -> Connection:
    # Ed25519 is deterministic, and a node signs no such message for an unlocked terminal.
    secret = keys.identity().sign(b"assent/nwc/keys\0" + record.id + app_key)
    key = SecretScalar.from_bytes(tagged_hash("assent/nwc/wallet-key", secret))
    return Connection(
        record, app_key, key, key.point().xonly(), tagged_hash("assent/nwc/ticket", secret)[:16].hex()
    )
