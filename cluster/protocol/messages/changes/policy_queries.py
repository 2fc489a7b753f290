"""Messages with which an approver reads a node's active policy."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.changes.policies import MAX_TEXT_BYTES
from cluster.protocol.messages.types import Bytes32, Bytes33, SignedMessage

MAX_SEALED_BYTES = 2 * MAX_TEXT_BYTES + 1024


class PolicyQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An approver's request for the policy that `node` applies to a wallet. `key` is a new public key."""

    node: Bytes32
    key: Bytes33


class PolicyAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's answer to `person`, encrypted under the ECDH secret of `key` and the query's key."""

    person: Bytes32
    key: Bytes33
    sealed: Annotated[bytes, Meta(max_length=MAX_SEALED_BYTES)]


class PolicyQueryRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query for `node` or its answer, relayed unchanged. With neither, the coordinator cannot ask that node."""

    node: Bytes32
    letter: SignedMessage | None
