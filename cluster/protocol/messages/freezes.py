"""Messages with which a node or approver freezes a wallet at every node, and each node reports the result."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.tails import Extensible
from cluster.protocol.messages.types import Bytes32, Code, Count, Millis, SignedMessage

FREEZE_LIFE_MS = 3_600_000
"""The lifetime of a freeze message, and thus the longest that a coordinator can delay its effect."""

MAX_PASSED = 256
"""The most freezes that one message passes on."""


class FreezeRequest(Extensible, frozen=True):
    """A request to freeze the wallet in the header for `wanted_ms`, counted from when a node receives it.

    `freeze_id` stays the same when the request is resent to nodes that were unreachable.
    """

    freeze_id: Bytes32
    wanted_ms: Millis


class FreezeReceipt(Extensible, frozen=True):
    """A node's reply to a freeze request. `code` is `frozen` on success, and otherwise the reason for refusal.

    `left_ms` is the time until this freeze, requested by `issuer`, expires at the node.
    """

    freeze_id: Bytes32
    issuer: Bytes32
    code: Code
    left_ms: Millis


class FreezeRelay(Extensible, frozen=True):
    """A coordinator's envelope for forwarding a freeze request or reply unchanged. `kind` says which is inside."""

    kind: Count
    letter: SignedMessage


class RunningFreezes(Extensible, frozen=True):
    """The signed freezes that still run at a node, or from a coordinator, at any node."""

    freezes: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_PASSED)]
