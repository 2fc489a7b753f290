"""A client's records of the tokens with which programs use its wallet service."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Bytes16, Bytes32, Count, SignedMessage
from cluster.protocol.records.log import Body


class Scope(StrEnum):
    """What a token may do. No scope includes another."""

    READ = "read"
    RECEIVE = "receive"
    PAY = "pay"
    METRICS = "metrics"


class TokenRecord(Body, frozen=True):
    """A token was created. Only the hash of its secret is stored.

    `wallet_id` is empty if the token is for all wallets. `max_unsigned` limits its payments that wait for a signature,
    and `max_queued` those that wait to be drafted. `instruction` is the client key's signature of this record.

    `max_unpaid` limits its unpaid addresses: 0 derives the limit from the wallet's gap limit, and None sets none.
    `app` makes it an NWC connection: the app's public key, its daily sum and its fee cap, both in satoshis.
    """

    id: Bytes16
    name: Annotated[str, Meta(min_length=1, max_length=64)]
    secret_hash: Bytes32
    scopes: tuple[Scope, ...]
    wallet_id: bytes
    max_unsigned: Count
    max_queued: Count
    instruction: SignedMessage | None
    expires_ms: int | None = None
    max_unpaid: int | None = None
    app: tuple[bytes, int, int] | None = None


class TokenRevokedRecord(Body, frozen=True):
    """A token was revoked for good. This needs no signature, because it can only prevent payments."""

    id: Bytes16


TOKEN_KINDS: dict[str, type[Body]] = {"token": TokenRecord, "token-revoked": TokenRevokedRecord}
"""The stored name of each kind of record above. They belong to no wallet."""
