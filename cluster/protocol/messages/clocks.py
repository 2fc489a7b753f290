"""Messages with which nodes confirm each other's clocks after a restart or a clock jump."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.messages.types import Bytes16, Bytes32, Count, Millis, SignedMessage


class ClockAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's request for its peers' current time. Replies repeat `attempt`, so that old replies can be ignored.

    If the header has a request id, it names a change, and the request is for that change's age instead.
    """

    attempt: Count


class ClockReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's wall-clock time, or the age of the change in the header. The other fields identify the ClockAsk."""

    asker: Bytes32
    asker_boot_id: Bytes16
    attempt: Count
    clock_ms: Millis


class ClockRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A coordinator's envelope for forwarding a ClockAsk or ClockReply unchanged. `kind` says which is inside."""

    kind: Count
    letter: SignedMessage
