"""The bodies of the messages about payees that only old records contain. `assent_migrations.payees` reads them."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.changes.payees import (
    Addresses,
    ChangedParts,
    Consents,
    Date,
    Demands,
    Name,
    Words,
)
from cluster.protocol.messages.types import Bytes32, Code


class StoredAddition(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A proposal of a payee."""

    addresses: Addresses
    name: Name
    nonce: Bytes32
    made_at_ms: Date
    expires_at_ms: Date


class StoredRemoval(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A removal of a payee."""

    addresses: Addresses
    name: Name
    ends: Annotated[tuple[Bytes32, ...], Meta(max_length=16)]
    nonce: Bytes32
    made_at_ms: Date
    expires_at_ms: Date


class StoredAmounts(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A proposal of other amounts."""

    parts: ChangedParts
    nonce: Bytes32
    made_at_ms: Date
    expires_at_ms: Date


class StoredReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A consent to a proposal, or its cancellation."""

    yes: bool


class StoredReport(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The end of a proposal at a node."""

    state: Code
    why: Code = "none"
    by: Bytes32 | None = None
    serial: Annotated[int, Meta(ge=0, le=2**53)] = 0
    due_ms: Date = 0
    needs_owner: bool = False
    demands: Demands = ()
    cancel: Words = ()
    tiers: Words = ()
    consents: Consents = ()
