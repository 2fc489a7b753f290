"""What is known about one request while the log is read."""

from __future__ import annotations

from msgspec import Struct

from assent._device.node_log.entries import Outcome, PolicyUsed
from cluster.protocol.messages.kinds import Decision
from taproot import Spend

__all__ = ["Overlap", "Trail"]


class Overlap(Struct, frozen=True, omit_defaults=True):
    """How a transaction relates to the signed ones before it.

    Attributes:
        repeats: the id of an earlier request by which this very transaction was signed.
        replaces: the txids of those with one of its coins.
        is_bump: it replaces one, and pays its payees no more.
    """

    repeats: bytes = b""
    replaces: tuple[bytes, ...] = ()
    is_bump: bool = False


class Trail(Struct, omit_defaults=True):
    """A request, with the node's last verdict on it.

    Attributes:
        number: that of the request's record.
        spend: None if this release no longer reads the request.
        share_epoch: the id of the wallet's share epoch when the request arrived.
        at_ms: the date of its entry.
        asked_under: the last policy under which a verdict asked the owner.
    """

    number: int
    request_id: bytes
    wallet_id: bytes
    client: bytes
    requested_ms: int
    expires_ms: int
    psbt_id: bytes
    note: str
    names: dict[int, str]
    spend: Spend | None
    is_verified: bool
    overlap: Overlap
    share_epoch: bytes
    at_ms: int
    spend_id: bytes = b""
    outcome: Outcome = Outcome.OPEN
    decision: Decision | None = None
    codes: tuple[str, ...] = ()
    policy: PolicyUsed | None = None
    asked_under: PolicyUsed | None = None
    grant: bytes = b""
    funds_channel: bool = False
