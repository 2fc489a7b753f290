"""Messages with which a node or approver freezes wallets at every node, and each node reports the result.

Machines of different releases exchange them, so their encoding never changes.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Code, Count, Millis, SignedMessage

FREEZE_LIFE_MS = 3_600_000
"""The lifetime of a freeze message, and thus the longest that a coordinator can delay its effect."""

MAX_PASSED = 256
"""The most freezes that one message passes on."""

MAX_EXCEPTIONS = 32
"""The most wallets for which one receipt states a result of their own."""


class FreezeRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A request to freeze the wallet in the header, or with zeros there all wallets, for `wanted_ms`.

    The time counts from when a node receives it. `freeze_id` stays the same when the request is resent.
    """

    freeze_id: Bytes32
    wanted_ms: Millis


class FreezeReceipt(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's reply to a freeze request. `code` is `frozen` on success, and otherwise the reason for refusal.

    `left_ms` is how long the node stays frozen for `issuer`. For a freeze of all wallets, `exceptions` has the
    id, the code and the time of each wallet with another result.
    """

    freeze_id: Bytes32
    issuer: Bytes32
    code: Code
    left_ms: Millis
    exceptions: Annotated[tuple[tuple[Bytes32, Code, Millis], ...], Meta(max_length=MAX_EXCEPTIONS)] = ()

    def about(self, wallet_id: bytes) -> FreezeReceipt:
        """Return the receipt for one of the wallets that the freeze covers."""
        results = ((code, left_ms) for key, code, left_ms in self.exceptions if key == wallet_id)
        return FreezeReceipt(self.freeze_id, self.issuer, *next(results, (self.code, self.left_ms)))


class FreezeRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's envelope for forwarding a freeze request or reply unchanged. `kind` says which is inside."""

    kind: Count
    letter: SignedMessage


class RunningFreezes(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The signed freezes that still run at a node, or from a coordinator, at any node."""

    freezes: Annotated[tuple[SignedMessage, ...], Meta(max_length=MAX_PASSED)]
