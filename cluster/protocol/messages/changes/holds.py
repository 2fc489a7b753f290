"""The body of a hold: a decision of a node's owner, which that node applies again after a restore."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from cluster.protocol.messages.types import Bytes32


class HoldKind(StrEnum):
    """What an owner has decided. The subject is a wallet id, a member's key, a grant's id, or a policy's wallet id."""

    FREEZE = "freeze"
    SUSPENSION = "suspension"
    REVOKED_GRANT = "revoked-grant"
    POLICY = "policy"


class HoldBody(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Only the hold of a policy has a `digest`, which is None if the wallet id has no policy of its own."""

    kind: HoldKind
    digest: Bytes32 | None = None
