"""What is known about one request while the log is read."""

from __future__ import annotations

from msgspec import Struct

from assent._device.node_log.entries import Outcome, PolicyUsed
from cluster.protocol.messages.kinds import Decision
from taproot import Spend

__all__ = ["Trail"]


class Trail(Struct, omit_defaults=True):
    """A request, with the node's last verdict on it.

    Attributes:
        number: that of the request's record.
        spend: None if this release no longer reads the request.
        replaced: the txid and the payees of an earlier signed transaction with one of its coins.
        share_epoch: the id of the wallet's share epoch when the request arrived.
        at_ms: the date of its entry.
    """

    number: int
    request_id: bytes
    wallet_id: bytes
    client: bytes
    requested_ms: int
    expires_ms: int
    psbt_id: bytes
    note: str
    spend: Spend | None
    is_verified: bool
    replaced: tuple[bytes, bytes] | None
    share_epoch: bytes
    at_ms: int
    spend_id: bytes = b""
    outcome: Outcome = Outcome.OPEN
    decision: Decision | None = None
    codes: tuple[str, ...] = ()
    policy: PolicyUsed | None = None
    grant: bytes = b""
    funds_channel: bool = False
