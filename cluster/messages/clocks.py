"""Messages with which nodes confirm each other's clocks after a restart or a clock jump."""

from __future__ import annotations

from msgspec import Struct

from cluster.messages.types import Bytes16, Bytes32, Count, Millis, SignedMessage


class ClockAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's request for its peers' time. Replies must echo `attempt` and the asker's boot id (new at each start)."""

    attempt: Count


class ClockReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's wall-clock time in reply to a ClockAsk. The other fields identify the ClockAsk being answered."""

    asker: Bytes32
    asker_boot_id: Bytes16
    attempt: Count
    clock_ms: Millis


class ClockRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A clock request or reply, relayed unchanged by a coordinator. `kind` is the kind of the inner message."""

    kind: Count
    letter: SignedMessage
