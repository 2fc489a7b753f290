"""Messages with which a node or approver freezes a wallet at every node, and each node reports the result."""

from __future__ import annotations

from msgspec import Struct

from cluster.messages.types import Bytes32, Code, Count, Millis, SignedMessage

FREEZE_LIFE_MS = 3_600_000
"""The lifetime of a freeze message, and thus the longest that a coordinator can delay its effect."""


class FreezeRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A request to freeze the wallet in the header for `wanted_ms`, counted from when a node receives it.

    `freeze_id` stays the same when the request is resent to nodes that were unreachable.
    """

    freeze_id: Bytes32
    wanted_ms: Millis


class FreezeReceipt(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's reply to a freeze request. `code` is `frozen` or the reason for refusal, and `left_ms` is how
    much longer the freeze by `issuer` lasts at this node.
    """

    freeze_id: Bytes32
    issuer: Bytes32
    code: Code
    left_ms: Millis


class FreezeRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A freeze or its receipt, relayed unchanged by a coordinator. `kind` is the kind of the inner message."""

    kind: Count
    letter: SignedMessage
