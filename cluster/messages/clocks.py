"""Messages with which nodes confirm each other's clocks after a restart or a clock jump."""

from __future__ import annotations

from msgspec import Struct

from cluster.messages.types import Bytes16, Bytes32, Count, Millis, SignedMessage


class ClockAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's request for the other nodes' time. A reply must repeat this message's boot id and `attempt`."""

    attempt: Count


class ClockReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's wall time, in reply to the ClockAsk with this sender (identity key), boot id and attempt."""

    asker: Bytes32
    asker_boot_id: Bytes16
    attempt: Count
    clock_ms: Millis


class ClockRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A clock request or reply, relayed unchanged by a coordinator. `kind` is the kind of the inner message."""

    kind: Count
    letter: SignedMessage
